/** Helpers for commands that read a backup directly: the master key, progress bars and cleanup on Ctrl-C. */
import type { Command } from 'commander';
import type { RestoreProgress } from '../../../compute-node/features/backup/restore/messages.ts';
import {
  type EncryptionSettings,
  keySourceIn,
  keySourceOf,
  readMasterKeys,
} from '../../../src/adapters/encryption/key-source.ts';
import type { MasterKeys } from '../../../src/adapters/encryption/master-keys.ts';
import type { CliContext } from '../../terminal/context.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import { addTargetOptions, type TargetFlags } from '../../commands/target-options.ts';

export interface BackupFlags extends TargetFlags, EncryptionSettings {}

const LABELS = { reading: 'Reading', checking: 'Checking', sending: 'Sending', writing: 'Writing' } as const;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export function addBackupOptions(command: Command): Command {
  return addTargetOptions(command)
    .option(
      '--encryption-key-file <FILE>',
      'file with the master key of an encrypted backup (TIDEMARK_ENCRYPTION_KEY_FILE)',
    )
    .option(
      '--encryption-key-command <CMD>',
      'command that prints the master key, as an alternative to a key file (TIDEMARK_ENCRYPTION_KEY_COMMAND)',
    )
    .option('--json', 'print JSON');
}

export async function mastersOf(flags: BackupFlags, context: CliContext): Promise<MasterKeys | null> {
  const ofMachine = context.ownCluster?.storeAccess() ?? null;
  const source = keySourceOf(flags) ?? keySourceIn(context.env) ?? ofMachine;
  return source === null ? null : readMasterKeys(source);
}

/** Runs `work` with one progress bar per phase, and clears the bars afterwards. */
export async function withProgress<T>(
  { stderr }: CliContext,
  what: string,
  work: (onProgress: (progress: RestoreProgress) => void) => Promise<T>,
): Promise<T> {
  const bars = new Map<string, ProgressBar>();
  try {
    return await work(({ phase, done, total }) => {
      const bar = bars.getOrInsertComputed(
        phase,
        () => new ProgressBar(stderr, `${LABELS[phase]} ${what}`, 'bytes'),
      );
      // SQLite reports no progress during its integrity check.
      if (phase === 'checking') bar.update(total, null);
      else bar.update(done, total);
    });
  } finally {
    for (const bar of bars.values()) bar.clear();
  }
}

/** Runs `work`. A signal aborts it so that it can delete its files, and is then raised again. */
export async function interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupt = new AbortController();
  const onSignal = (name: NodeJS.Signals): void => interrupt.abort(name);
  for (const name of SIGNALS) process.once(name, onSignal);
  try {
    return await work(interrupt.signal);
  } finally {
    for (const name of SIGNALS) process.off(name, onSignal);
    if (interrupt.signal.aborted) process.kill(process.pid, interrupt.signal.reason as NodeJS.Signals);
  }
}
