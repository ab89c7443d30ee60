/** `tidemark join` makes this machine part of the cluster that has invited it. */
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { readWholeText } from '../../../../client/text/text-file.ts';
import { pinOf } from '../../../../src/adapters/tls/pin.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { createMachine } from '../tasks/create.ts';
import { readMachine, selfOf } from '../directory.ts';
import { type Invitation, parseInvitation } from '../invitation.ts';
import { acceptedKeys } from '../key-sets.ts';
import { askToJoin } from '../tasks/newcomer.ts';
import { requireServiceable } from '../tasks/service.ts';
import { machineDirectory, type ThisMachine } from '../this-machine.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { launch } from './launch.ts';
import {
  addSetupOptions,
  checkSecurity,
  givenSettings,
  requireSameMachine,
  type SetupFlags,
  wantedPlace,
} from './setup-options.ts';

interface JoinFlags extends SetupFlags {
  readonly replace?: string;
  readonly invitationFile?: string;
}

export function addJoinCommand(program: Command, context: CliContext): void {
  const command = program
    .command('join')
    .summary('Add this machine to a cluster, or let it replace one that is gone.')
    .description(
      'Add this machine to the cluster that has printed the invitation. A fourth machine is a spare of its --zone. ' +
        'The command can be repeated.',
    )
    .argument('[INVITATION]', 'the invitation of `tidemark init` or `invite`, or - to read it from stdin')
    .option('--invitation-file <FILE>', 'read the invitation from this file')
    .option('--replace <NAME>', 'take the place of this machine, which is gone for good');
  addSetupOptions(command).action((given: string | undefined, flags: JoinFlags) =>
    join(given, flags, context),
  );
}

async function join(given: string | undefined, flags: JoinFlags, context: CliContext): Promise<void> {
  // Other users can list the arguments of a process.
  process.title = 'tidemark join';
  const invitation = parseInvitation(await invitationTextOf(given, flags, context));
  const directory = machineDirectory(flags, context);
  const wish = { ...wantedPlace(flags), replace: flags.replace };
  const own = givenSettings(flags, context, false);
  if (flags.service === true) await requireServiceable(directory, context);

  let file = readMachine(directory);
  if (file === null) {
    file = await createMachine(directory, async () => {
      await checkSecurity(own, wish.host);
      context.stdout.write(`Asking ${invitation.inviter.host} to admit this machine.\n`);
      const admitted = await askToJoin(invitation, wish);
      const settings = { ...admitted.settings, ...own };
      // The inviter's files may be missing here. A repetition does not need the invitation once more.
      await checkSecurity(settings, wish.host);
      return { ...admitted, settings };
    });
  } else {
    requireSameCluster({ directory, file }, invitation, flags);
    requireSameMachine({ directory, file }, flags, own);
  }
  context.stdout.write(
    `This machine is ${selfOf(file).name} of the cluster ${file.cluster.name}, in ${directory}.\n`,
  );
  await launch({ directory, file }, context, { isService: flags.service === true, isSetUp: true });
}

async function invitationTextOf(
  given: string | undefined,
  { invitationFile }: JoinFlags,
  { stdin }: CliContext,
): Promise<string> {
  if (invitationFile !== undefined && given === undefined) return readWholeText(invitationFile);
  if (invitationFile === undefined && given !== undefined) return given === '-' ? text(stdin) : given;
  throw badRequest('join needs exactly one invitation', {
    nextStep:
      'Give the one that `tidemark init` or `tidemark invite` has printed, or --invitation-file FILE.',
  });
}

function requireSameCluster(
  { directory, file }: ThisMachine,
  { pin }: Invitation,
  { replace }: JoinFlags,
): void {
  const { name, keySets } = file.cluster;
  if (!acceptedKeys(keySets).some(({ authority }) => pinOf(authority.cert) === pin)) {
    throw new TidemarkError(
      'WRONG_CLUSTER',
      `${directory} belongs to the cluster ${name}, but the invitation does not`,
      {
        nextStep: 'Check the invitation, or choose an empty directory with --data DIR.',
      },
    );
  }
  const self = selfOf(file);
  if (replace === undefined || (self.generation > 1 && [self.name, self.zone].includes(replace))) return;
  throw badRequest(`${directory} is already the machine ${self.name}, and cannot replace ${replace}`, {
    nextStep: 'Run `tidemark serve` to start it. A replacement needs an empty directory.',
  });
}
