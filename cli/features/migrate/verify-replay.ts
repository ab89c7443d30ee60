/** `tidemark deploy verify --migrations` compares green with a clone of blue on which the migrations have run. */
import type { Command } from 'commander';
import type { ApplyOptions, FolderOptions } from '../../../client/features/migrate/api.ts';
import { withVolume } from '../../../client/remote/target.ts';
import { commandAt } from '../../commands/extend.ts';
import type { Outcome } from '../../commands/on-volumes.ts';
import type { CliContext } from '../../terminal/context.ts';
import { verificationText } from '../deploy/deploy-report.ts';
import { type Call, type DeployFlags, runStep, shown, unlessSwitched, VERIFY } from '../deploy/deploy.ts';
import { addFolderOptions } from './folder-options.ts';
import { uncomparedLines } from './online-report.ts';

interface ReplayFlags extends DeployFlags, FolderOptions, ApplyOptions {
  readonly migrations?: string;
}

export function extendDeployVerify(program: Command, context: CliContext): void {
  const command = commandAt(program, 'deploy verify').option(
    '--migrations <FOLDER>',
    'also run the pending migrations on a clone of blue, and compare green with it',
  );
  addFolderOptions(command).action((given: string | undefined, flags: ReplayFlags) => {
    const { migrations } = flags;
    if (migrations === undefined) return runStep(context, VERIFY, given, flags);
    const run = (call: Call): Promise<Outcome> => replay(call, migrations, flags);
    return runStep(context, { ...VERIFY, skip: unlessSwitched, run }, given, flags);
  });
}

async function replay(
  { target, name, style, onActivity }: Call,
  folder: string,
  flags: ReplayFlags,
): Promise<Outcome> {
  const { verifyFolder } = await import('../../../client/features/migrate/online/replay.ts');
  const result = await verifyFolder(withVolume(target, name), folder, flags, onActivity);
  const text = (one: typeof result): string =>
    [
      `Replayed ${one.migrations.join(', ')} on a clone of ${name}.`,
      ...uncomparedLines(one.uncompared),
      verificationText(one, style),
    ].join('\n');
  return shown(result, text, result.hasPassed);
}
