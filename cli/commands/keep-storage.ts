/** `tidemark keep-storage` is an internal command, started by applications that share a data directory. */
import type { Command } from 'commander';
import { Keeper } from '../../client/local-cluster/keeper.ts';
import { formatReadyLine } from '../../client/local-cluster/ready-line.ts';
import type { CliContext } from '../terminal/context.ts';
import { EXIT_FAILURE, errorBody } from '../terminal/exit.ts';

export function addKeepStorageCommand(program: Command, context: CliContext): void {
  program
    .command('keep-storage', { hidden: true })
    .requiredOption('--data <DIR>')
    .option('--storage-processes <N>')
    .action(async (flags: { readonly data: string; readonly storageProcesses?: string }) => {
      const { storageProcesses } = flags;
      // The keeper must outlive the process that started it, and that process's terminal.
      for (const signal of ['SIGINT', 'SIGHUP'] as const) process.on(signal, () => undefined);
      let keeper: Keeper;
      try {
        keeper = await Keeper.start({
          directory: flags.data,
          storageProcesses: storageProcesses === undefined ? undefined : Number(storageProcesses),
          commandPath: context.commandPath,
          env: context.env,
          onEvent: () => {},
        });
      } catch (error) {
        context.stdout.write(
          formatReadyLine({ ready: false, kind: 'storage-keeper', error: errorBody(error) }),
        );
        context.setExitCode(EXIT_FAILURE);
        return;
      }
      process.on('SIGTERM', () => void keeper.stop());
      process.stdout.on('error', () => undefined);
      context.stdout.write(formatReadyLine({ ready: true, kind: 'storage-keeper' }));
      await keeper.ended;
      process.exit();
    });
}
