/** `tidemark deploy` migrates a copy of a live volume, keeps it current, and switches clients over to it. */
import type { Command } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { locate } from '../../../client/remote/locate.ts';
import { isPattern } from '../../../client/remote/select-volumes.ts';
import type { Target } from '../../../client/remote/target.ts';
import { endedBefore } from '../../../client/remote/unreachable.ts';
import type { FollowPlan, ListedDeployment, Progress } from '../../../compute-node/features/deploy/api.ts';
import { matchesVolume } from '../../../src/access/roles.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import {
  finishedText,
  listText,
  planText,
  progressText,
  statusText,
  switchedText,
  verificationText,
} from './deploy-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { printableFields, printableJson } from '../../terminal/width.ts';
import { addFollowOptions, type FollowFlags, followRequestOf } from './follow-options.ts';
import {
  addVolumesOptions,
  onVolumes,
  type Outcome,
  PATTERN_HELP,
  unchanged,
  type VolumesFlags,
} from '../../commands/on-volumes.ts';
import { collect } from '../../commands/repeated-option.ts';
import {
  addTargetOptions,
  targetAndVolumes,
  targetCommand,
  type TargetFlags,
  targetOf,
  VOLUME_DEFAULT_HELP,
} from '../../commands/target-options.ts';

export interface DeployFlags extends TargetFlags, VolumesFlags, FollowFlags {
  readonly migration?: string;
  readonly seeded?: readonly string[];
  readonly discardWrites?: boolean;
  readonly force?: boolean;
  readonly spareNames?: boolean;
}

/** One volume's part of a command. */
export interface Call {
  readonly target: Target;
  readonly admin: AdminClient;
  readonly name: string;
  readonly flags: DeployFlags;
  readonly style: CliContext['style'];
  readonly onActivity: (activity: string) => void;
}

interface Step {
  readonly word: string;
  readonly description: string;
  readonly question?: (volumes: string) => string;
  /** Says why a pattern leaves a volume alone, or returns null. Its argument is undefined if there is no deployment. */
  readonly skip: (deployment: ListedDeployment | undefined, flags: DeployFlags) => string | null;
  /** Throws if the command must not run on the deployments of a pattern. */
  readonly check?: (deployments: readonly ListedDeployment[], flags: DeployFlags) => void;
  readonly run: (call: Call) => Promise<Outcome>;
}

const NO_TIMEOUT = 0;
const NONE = 'has no deployment';

export const VERIFY: Step = {
  word: 'verify',
  description: 'Compare every row of both sides, without blocking either.',
  skip: (one) => (one === undefined ? NONE : null),
  run: verify,
};

export function addDeployCommand(program: Command, context: CliContext): void {
  const deploy = program
    .command('deploy')
    .description('Migrate a copy of a live volume, verify it, and switch clients to it (blue/green).');
  const add = (step: Step): Command => {
    const command = addVolumesOptions(addTargetOptions(deploy.command(step.word)))
      .description(step.description)
      .argument('[VOLUME]', `volume that clients use, ${PATTERN_HELP}; ${VOLUME_DEFAULT_HELP}`)
      .action((given: string | undefined, flags: DeployFlags) => runStep(context, step, given, flags));
    return command.option('-y, --yes', 'do not ask for confirmation');
  };

  add({
    word: 'create',
    description: 'Clone the volume as VOLUME-green, which you can then migrate.',
    skip: (one) =>
      one?.live === 'blue' && one.stage !== 'rolled-back' && one.migration === undefined
        ? `already has ${one.standby}`
        : null,
    run: create,
  }).option('--spare-names', 'use another name if a volume has VOLUME-green or VOLUME-old');

  addFollowOptions(
    add({
      word: 'follow',
      description: 'Make green read-only, and apply all changes of the volume to it.',
      skip: unlessSwitched,
      run: follow,
    }).option(
      '--seeded <TABLE>',
      'table that follows, and keeps the rows that the migration added; repeatable',
      collect,
    ),
  );

  targetCommand(deploy, 'status')
    .description('Show the state, lag and verification of a deployment, or list the unfinished ones.')
    .argument('[VOLUME]', `volume that clients use, ${PATTERN_HELP}; default all`)
    .option('--json', 'print JSON')
    .action((given: string | undefined, flags: DeployFlags) => showStatus(context, given ?? '*', flags));

  add(VERIFY);

  add({
    word: 'switch',
    description: 'Give the name to green; blue becomes VOLUME-old.',
    question: (volumes) => `Switch all clients of ${volumes} to green?`,
    skip: unlessSwitched,
    check: requireOneMigration,
    run: async ({ admin, name, onActivity }) =>
      shown(
        await resultOf(admin.lines('POST /-/deployments/NAME/switch', { names: [name] }), onActivity),
        switchedText,
      ),
  }).option(
    '--migration <NAME>',
    'of a pattern, switch only the volumes whose online migration ends with this one',
  );

  add({
    word: 'rollback',
    description: 'Give the name back to blue.',
    question: (volumes) => `Switch all clients of ${volumes} back to blue?`,
    skip: (one) => (one === undefined ? NONE : one.live === 'blue' ? 'is blue already' : null),
    check: requireOneMigration,
    run: async ({ admin, name, flags, onActivity }) => {
      const body = { discardWrites: flags.discardWrites === true };
      return shown(
        await resultOf(admin.lines('POST /-/deployments/NAME/rollback', { names: [name], body }), onActivity),
        switchedText,
      );
    },
  })
    .option('--discard-writes', 'roll back even if blue could not follow; green is kept, with the writes')
    .option(
      '--migration <NAME>',
      'of a pattern, roll back only the volumes whose online migration ends with this one',
    );

  add({
    word: 'finish',
    description: 'End the deployment, and remove the side that clients do not use. The history stays.',
    question: (volumes) => `End the deployment of ${volumes}, and remove the side that clients do not use?`,
    skip: (one) => (one === undefined ? NONE : null),
    run: async ({ admin, name, flags }) => {
      const body = { force: flags.force === true };
      return shown(
        await admin.call('POST /-/deployments/NAME/finish', { names: [name], body }, NO_TIMEOUT),
        finishedText,
      );
    },
  }).option('--force', 'drop green even if it has snapshots, or writes that a rollback has left in it');
}

export async function runStep(
  context: CliContext,
  step: Step,
  given: string | undefined,
  flags: DeployFlags,
): Promise<void> {
  const [target, wanted] = await targetAndVolumes(flags, context, given);
  const admin = new AdminClient(target);
  const { migration } = flags;
  if (migration !== undefined && !isPattern(wanted))
    throw badRequest('--migration selects among the volumes of a pattern', { nextStep: 'Leave it out.' });
  const listed = isPattern(wanted) ? await deploymentsOf(admin, wanted) : null;
  if (listed !== null) step.check?.(listed, flags);
  const byName = new Map(listed?.map((one) => [one.name, one]));
  const work = async (name: string, onActivity: Call['onActivity']): Promise<Outcome> => {
    const one = byName.get(name);
    const isOther = migration !== undefined && one !== undefined && one.migration !== migration;
    const why = isOther ? 'has a deployment of another migration' : listed && step.skip(one, flags);
    if (why !== null) return unchanged(name, why);
    const outcome = await step.run({ target, admin, name, flags, style: context.style, onActivity });
    return listed === null || outcome.text.includes(name)
      ? outcome
      : { ...outcome, text: `${name}: ${outcome.text}` };
  };
  await onVolumes(context, flags, {
    target,
    wanted,
    work,
    ...(step.question && { question: step.question }),
  });
}

async function deploymentsOf(admin: AdminClient, pattern: string) {
  return (await admin.call('GET /-/deployments')).deployments.filter(({ name }) =>
    matchesVolume(pattern, name),
  );
}

/** A volume that the last migration has not reached still has the deployment of the one before, which must stay. */
function requireOneMigration(deployments: readonly ListedDeployment[], { migration }: DeployFlags): void {
  const names = [...new Set(deployments.map((one) => one.migration))];
  if (migration === undefined ? names.length === 1 : names.includes(migration)) return;
  const found = names.map((name) => name ?? 'a migration by hand').join(', ');
  if (names.length === 0) {
    throw new TidemarkError('DEPLOYMENT_NOT_FOUND', 'none of these volumes has a deployment', {
      nextStep: '`tidemark deploy status` lists the deployments.',
    });
  }
  throw new TidemarkError('DEPLOYMENT_NOT_READY', `the deployments of these volumes are for ${found}`, {
    nextStep: 'Nothing was changed. Choose one of those with --migration NAME, or name a volume.',
  });
}

async function showStatus(context: CliContext, wanted: string, flags: DeployFlags): Promise<void> {
  const admin = new AdminClient(await locate(targetOf(flags, context)));
  const { style, stdout } = context;
  const { result, text } = isPattern(wanted)
    ? shown({ deployments: await deploymentsOf(admin, wanted) }, ({ deployments }) =>
        listText(deployments, style),
      )
    : shown(await admin.call('GET /-/deployments/NAME', { names: [wanted] }), (status) =>
        statusText(status, style),
      );
  stdout.write(flags.json === true ? `${printableJson(result)}\n` : text);
}

async function create({ admin, name, flags }: Call): Promise<Outcome> {
  const body = { spareNames: flags.spareNames === true };
  return shown(
    await admin.call('POST /-/deployments/NAME', { names: [name], body }),
    ({ standby }) =>
      `Created ${standby}. Migrate it with any tool, then run \`tidemark deploy follow ${name}\`.\n`,
  );
}

async function follow({ admin, name, flags, style, onActivity }: Call): Promise<Outcome> {
  const body = {
    ...followRequestOf(flags),
    ...(flags.seeded !== undefined && { seeded: [...flags.seeded] }),
  };
  let plan = null as FollowPlan | null;
  const status = await resultOf(
    admin.lines('POST /-/deployments/NAME/follow', { names: [name], body }),
    onActivity,
    (given) => {
      plan = given;
    },
  );
  return shown(
    { ...status, plan },
    (result) => `${result.plan === null ? '' : planText(result.plan, style)}\n${statusText(result, style)}`,
    status.state !== 'halted',
  );
}

async function verify({ admin, name, style, onActivity }: Call): Promise<Outcome> {
  const result = await resultOf(
    admin.lines('POST /-/deployments/NAME/verify', { names: [name] }),
    onActivity,
  );
  return shown(result, (one) => verificationText(one, style), result.hasPassed);
}

export function unlessSwitched(one: ListedDeployment | undefined): string | null {
  return one === undefined ? NONE : one.live === 'green' ? 'has been switched' : null;
}

export function shown<Result extends object>(
  result: Result,
  text: (result: Result) => string,
  hasPassed = true,
): Outcome {
  return { state: hasPassed ? 'done' : 'failed', result, text: text(printableFields(result)) };
}

/** Reports a long step's progress, and returns its result. */
async function resultOf<End extends { readonly kind: 'end' }>(
  lines: AsyncIterable<Progress | End>,
  onActivity: Call['onActivity'],
  onPlan: (plan: FollowPlan) => void = () => {},
): Promise<Omit<End, 'kind'>> {
  for await (const line of lines) {
    if (line.kind === 'end') {
      const { kind: _, ...result } = line;
      return result;
    }
    if (line.kind === 'plan') onPlan(line.plan);
    else onActivity(progressText(line));
  }
  throw endedBefore('its result', 'OUTCOME_UNKNOWN', 'Run `tidemark deploy status` before you retry.');
}
