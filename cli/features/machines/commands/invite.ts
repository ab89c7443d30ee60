/** `tidemark invite` prints an invitation for a new machine. */
import type { Command } from 'commander';
import { badRequest } from '../../../../src/base/errors.ts';
import { selfOf } from '../directory.ts';
import { MAX_INVITATION_MS } from '../agent/gate.ts';
import { OwnAgent } from '../tasks/own-agent.ts';
import { ZONES, zonesOf } from '../roster.ts';
import { type DataFlags, isService, MACHINE_DATA_OPTION, requireMachine } from '../this-machine.ts';
import { wholeNumber } from '../../../process/settings.ts';
import { invitationText } from './texts.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { durationMs } from '../../../terminal/points-in-time.ts';
import { printResult } from '../../../commands/target-options.ts';

/** A cluster has at most 60 storage nodes. */
const MAX_MACHINES = 27;

interface InviteFlags extends DataFlags {
  readonly machines?: string;
  readonly expires: string;
  readonly json?: boolean;
}

export function addInviteCommand(program: Command, context: CliContext): void {
  program
    .command('invite')
    .description('Print an invitation for a replacement or a spare. Run it on any machine of the cluster.')
    .option('--machines <N>', 'how many machines it admits; default 1, or as many as a new cluster lacks')
    .option('--expires <DURATION>', 'how long it is valid, at most 1h', '1h')
    .option(...MACHINE_DATA_OPTION)
    .option('--json', 'print JSON')
    .action(async (flags: InviteFlags) => {
      const lifetimeMs = durationMs(flags.expires);
      if (lifetimeMs > MAX_INVITATION_MS) throw badRequest('an invitation is valid for at most an hour');
      const machines =
        flags.machines === undefined ? undefined : wholeNumber(1, MAX_MACHINES)(flags.machines);
      const own = requireMachine(flags, context);
      const agent = new OwnAgent(own);
      const invited = await agent.invite({ machines, lifetimeMs });
      const isComplete = zonesOf(own.file.cluster.roster).length === ZONES;
      const gone = (await agent.report()).machines.find(({ state }) => state === null);
      const role = gone === undefined ? '--zone ZONE' : `--replace ${gone.name}`;
      const like = {
        port: selfOf(own.file).port,
        service: isService(own),
        role: isComplete ? role : undefined,
      };
      printResult(context, flags, invited, invitationText(invited, like));
    });
}
