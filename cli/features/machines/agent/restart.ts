/** Decides whether a machine may restart: only if it will start again, and every other machine does its full share. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { withoutNodeFlags } from '../../../../src/adapters/node-flags.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { problemOf } from '../../../../src/messages/machines.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { installedCommand } from '../installed-command.ts';
import type { Health } from './health.ts';

/** Keeps a half-finished installation or a slip in the settings from stopping a machine that works. */
export async function requireStartable(
  name: string,
  directory: string,
  context: Pick<CliContext, 'env' | 'commandPath'>,
): Promise<void> {
  const [node, script] = installedCommand(context);
  try {
    const env = { ...withoutNodeFlags(context.env), NO_COLOR: '1' };
    await promisify(execFile)(node, [script, 'serve', '--check', '--data', directory], { env });
  } catch (cause) {
    const why =
      /^\w*Error\b.*/m.exec((cause as { readonly stderr?: string }).stderr ?? '')?.[0] ?? 'it failed';
    throw new TidemarkError(
      'UNAVAILABLE',
      `${name} was not restarted, because it would not start again: ${why}`,
      {
        cause,
        nextStep:
          'Correct its settings.env or its installation until `tidemark serve --check` succeeds there.',
      },
    );
  }
}

/** The machine says that it is leaving before it asks, so two that ask at once cannot both go. Rejects with NO_QUORUM. */
export async function beginToLeave(
  name: string,
  health: Pick<Health, 'isLeaving' | 'report'>,
): Promise<void> {
  if (health.isLeaving) throw new TidemarkError('IN_USE', `${name} is already stopping`);
  health.isLeaving = true;
  const { machines } = await health.report();
  const unwell = machines.find((machine) => machine.name !== name && problemOf(machine) !== null);
  if (unwell === undefined) return;
  health.isLeaving = false;
  throw new TidemarkError(
    'NO_QUORUM',
    `${name} was not restarted, because of ${unwell.name}: ${problemOf(unwell)}`,
    {
      nextStep: `Writes need two whole zones, so repair ${unwell.name} first. \`systemctl restart tidemark\` restarts a machine without this check.`,
    },
  );
}
