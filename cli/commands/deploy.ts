/** `tidemark deploy` migrates a copy of a live volume, keeps it current, and switches clients over to it. */
import type { Command } from 'commander';
import type { ApplyOptions, FolderOptions } from '../../client/migrate/api.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { withVolume } from '../../client/remote/target.ts';
import type { FollowPlan, Progress } from '../../compute-node/features/deploy/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import {
  planText,
  progressText,
  statusText,
  switchedText,
  verificationText,
} from '../reports/deploy-report.ts';
import { uncomparedLines } from '../reports/online-report.ts';
import { isConfirmed } from '../terminal/confirm.ts';
import type { CliContext } from '../terminal/context.ts';
import { EXIT_FAILURE } from '../terminal/exit.ts';
import { printableFields, printableJson, printableLine } from '../terminal/width.ts';
import { addFolderOptions } from './folder-options.ts';
import { addFollowOptions, type FollowFlags, followRequestOf } from './follow-options.ts';
import { collect } from './repeated-option.ts';
import {
  addTargetOptions,
  type TargetFlags,
  targetAndVolume,
  targetOf,
  VOLUME_DEFAULT_HELP,
} from './target-options.ts';
import { locate } from '../../client/remote/locate.ts';

interface DeployFlags extends TargetFlags, FollowFlags, FolderOptions, ApplyOptions {
  readonly json?: boolean;
  readonly yes?: boolean;
  readonly migrations?: string;
  readonly seeded?: readonly string[];
  readonly discardWrites?: boolean;
  readonly force?: boolean;
  readonly spareNames?: boolean;
}

type Action = (admin: AdminClient, name: string, flags: DeployFlags) => Promise<void>;

/** Outside a terminal, progress is printed this often. */
const LOGGED_PROGRESS_MS = 5_000;
const NO_TIMEOUT = 0;

export function addDeployCommand(program: Command, context: CliContext): void {
  const deploy = program
    .command('deploy')
    .description('Migrate a copy of a live volume, verify it, and switch clients to it (blue/green).');
  const sub = (word: string, description: string, action: Action): Command =>
    addTargetOptions(deploy.command(word))
      .description(description)
      .argument('[VOLUME]', `volume that clients use; ${VOLUME_DEFAULT_HELP}`)
      .option('--json', 'print JSON')
      .action(async (given: string | undefined, flags: DeployFlags) => {
        const [target, name] = await targetAndVolume(flags, context, given);
        context.finishWithoutReader();
        await action(new AdminClient(target), name, flags);
      });
  const confirmed = (
    word: string,
    description: string,
    question: (name: string) => string,
    action: Action,
  ): Command =>
    sub(word, description, async (admin, name, flags) => {
      if (flags.yes === true || (await isConfirmed(context, question(name))))
        await action(admin, name, flags);
      else context.stdout.write('Nothing was changed.\n');
    }).option('-y, --yes', 'do not ask for confirmation');
  const print = <Result>(flags: DeployFlags, result: Result, text: (result: Result) => string): void => {
    context.stdout.write(flags.json === true ? `${printableJson(result)}\n` : text(printableFields(result)));
  };
  const { style } = context;

  sub(
    'create',
    'Clone the volume as VOLUME-green, which you can then migrate.',
    async (admin, name, flags) => {
      const status = await admin.call('POST /-/deployments/NAME', {
        names: [name],
        body: { spareNames: flags.spareNames === true },
      });
      print(
        flags,
        status,
        ({ standby }) =>
          `Created ${standby}. Migrate it with any tool, then run \`tidemark deploy follow ${name}\`.\n`,
      );
    },
  ).option('--spare-names', 'use another name if a volume has VOLUME-green or VOLUME-old');

  const follow = sub(
    'follow',
    'Make green read-only, and apply all changes of the volume to it.',
    async (admin, name, flags) => {
      const body = {
        ...followRequestOf(flags),
        ...(flags.seeded !== undefined && { seeded: [...flags.seeded] }),
      };
      let plan: FollowPlan | null = null;
      const status = await resultOf(
        context,
        admin.lines('POST /-/deployments/NAME/follow', { names: [name], body }),
        (given) => {
          plan = given;
          if (flags.json !== true) context.stdout.write(planText(printableFields(given), style));
        },
      );
      print(flags, { ...status, plan }, (shown) => `\n${statusText(shown, style)}`);
      if (status.state === 'halted') context.setExitCode(EXIT_FAILURE);
    },
  ).option(
    '--seeded <TABLE>',
    'table that follows, and keeps the rows that the migration added; repeatable',
    collect,
  );
  addFollowOptions(follow);

  sub('status', 'Show the state, lag and verification of the deployment.', async (admin, name, flags) => {
    print(flags, await admin.call('GET /-/deployments/NAME', { names: [name] }), (status) =>
      statusText(status, style),
    );
  });

  const verify = sub(
    'verify',
    'Compare every row of both sides, without blocking either.',
    async (admin, name, flags) => {
      if (flags.migrations !== undefined) return replay(name, flags.migrations, flags);
      const result = await resultOf(
        context,
        admin.lines('POST /-/deployments/NAME/verify', { names: [name] }),
      );
      print(flags, result, (shown) => verificationText(shown, style));
      if (!result.hasPassed) context.setExitCode(EXIT_FAILURE);
    },
  ).option(
    '--migrations <FOLDER>',
    'also run the pending migrations on a clone of blue, and compare green with it',
  );
  addFolderOptions(verify);
  const replay = async (name: string, path: string, flags: DeployFlags): Promise<void> => {
    const { verifyFolder } = await import('../../client/migrate/online/replay.ts');
    const progress = new ProgressLine(context);
    const target = withVolume(await locate(targetOf(flags, context)), name);
    const result = await verifyFolder(target, path, flags, (text) => progress.show(text)).finally(() =>
      progress.end(),
    );
    print(flags, result, (shown) => {
      const lines = [
        `Replayed ${shown.migrations.join(', ')} on a clone of ${name}.`,
        ...uncomparedLines(shown.uncompared),
      ];
      return `${lines.join('\n')}\n${verificationText(shown, style)}`;
    });
    if (!result.hasPassed) context.setExitCode(EXIT_FAILURE);
  };

  confirmed(
    'switch',
    'Give the name to green; blue becomes VOLUME-old.',
    (name) => `Switch all clients of ${name} to green?`,
    async (admin, name, flags) => {
      print(
        flags,
        await resultOf(context, admin.lines('POST /-/deployments/NAME/switch', { names: [name] })),
        switchedText,
      );
    },
  );

  confirmed(
    'rollback',
    'Give the name back to blue.',
    (name) => `Switch all clients of ${name} back to blue?`,
    async (admin, name, flags) => {
      const body = { discardWrites: flags.discardWrites === true };
      print(
        flags,
        await resultOf(context, admin.lines('POST /-/deployments/NAME/rollback', { names: [name], body })),
        switchedText,
      );
    },
  ).option('--discard-writes', 'roll back even if blue could not follow; green is kept, with the writes');

  confirmed(
    'finish',
    'End the deployment, and drop the side that clients do not use.',
    (name) => `End the deployment of ${name}, and drop the side that clients do not use?`,
    async (admin, name, flags) => {
      const body = { force: flags.force === true };
      const finished = await admin.call(
        'POST /-/deployments/NAME/finish',
        { names: [name], body },
        NO_TIMEOUT,
      );
      print(
        flags,
        finished,
        ({ live, dropped }) => `Finished the deployment: ${name} is ${live}, and ${dropped} was dropped.\n`,
      );
    },
  ).option('--force', 'drop that side even if it has snapshots');
}

/** Shows on stderr what a long step is doing. */
class ProgressLine {
  readonly #stderr: CliContext['stderr'];
  readonly #clear: string;
  #shownAtMs: number | null = null;

  constructor({ stderr }: CliContext) {
    this.#stderr = stderr;
    this.#clear = stderr.isTTY === true ? '\r\u001b[2K' : '';
  }

  show(text: string): void {
    const isDue = this.#shownAtMs === null || performance.now() - this.#shownAtMs >= LOGGED_PROGRESS_MS;
    if (this.#clear === '' && !isDue) return;
    this.#stderr.write(`${this.#clear}${printableLine(text)}${this.#clear === '' ? '\n' : ''}`);
    this.#shownAtMs = performance.now();
  }

  end(): void {
    if (this.#shownAtMs !== null) this.#stderr.write(this.#clear);
  }
}

/** Shows a long step's progress, and returns its result. */
async function resultOf<End extends { readonly kind: 'end' }>(
  context: CliContext,
  lines: AsyncIterable<Progress | End>,
  onPlan: (plan: FollowPlan) => void = () => {},
): Promise<Omit<End, 'kind'>> {
  const progress = new ProgressLine(context);
  try {
    for await (const line of lines) {
      if (line.kind === 'end') {
        const { kind: _, ...result } = line;
        return result;
      }
      if (line.kind === 'plan') onPlan(line.plan);
      else progress.show(progressText(line));
    }
  } finally {
    progress.end();
  }
  throw new TidemarkError('OUTCOME_UNKNOWN', 'the response from the compute node ended before its result', {
    nextStep: 'Run `tidemark deploy status` before you retry.',
  });
}
