/**
 * The package's entry point: `import { migrate, open } from 'tidemark'`. The first call loads the implementation, so
 * that an old Node.js gets a clear error about its version.
 */
import { nodeTooOld } from '../src/adapters/node-version.js';
import { LibsqlError } from './errors.ts';
import type { OpenConfig } from './config.ts';
import type { MigrateOptions, MigrateResult } from './features/migrate/api.ts';
import type { Client } from './types.ts';

export { LibsqlBatchError, LibsqlError } from './errors.ts';
export type { MigrateOptions, MigrateProgress, MigrateResult, VolumeResult } from './features/migrate/api.ts';
export { concurrentTransaction, isConflict, retryOnConflict } from './retry.ts';
export type { ConcurrentOptions, RetryOptions } from './retry.ts';
export type { OpenBackup, OpenConfig, OpenModel, OpenTls, StorageNodeAddress } from './config.ts';
export type {
  ChangeEvent,
  ChangeRow,
  ChangeValue,
  CommitEvent,
  RowEvent,
  SchemaEvent,
} from '../compute-node/features/changes/format/events.ts';
export type {
  ChangesOptions,
  Client,
  InArgs,
  InStatement,
  IntMode,
  InValue,
  ResultSet,
  Row,
  Transaction,
  TransactionMode,
  Value,
  VolumeOptions,
} from './types.ts';

/**
 * Resolves with a client once the volume is open. Rejects with a LibsqlError such as VOLUME_HELD, NO_QUORUM
 * or IN_USE.
 */
export async function open(config: OpenConfig = {}): Promise<Client> {
  checkNodeVersion();
  const { openInProcess } = await import('./in-process.ts');
  return openInProcess(config);
}

/**
 * Applies a folder of migrations to the volumes that lack them, through a compute node. If a volume fails, it rejects
 * with a LibsqlError whose property `result` says what became of each volume.
 */
export async function migrate(options: MigrateOptions): Promise<MigrateResult> {
  checkNodeVersion();
  const { migrateVolumes } = await import('./features/migrate/migrate-volumes.ts');
  return migrateVolumes(options);
}

function checkNodeVersion(): void {
  const problem = nodeTooOld(process.versions.node);
  if (problem !== null) throw new LibsqlError(problem.trimEnd(), 'UNSUPPORTED');
}
