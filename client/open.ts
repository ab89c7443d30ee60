/**
 * The package's entry point: `import { open } from 'tidemark'`. The first call loads the implementation, so
 * that an old Node.js gets a clear error about its version.
 */
import { nodeTooOld } from '../src/adapters/node-version.js';
import { LibsqlError } from './errors.ts';
import type { OpenConfig } from './config.ts';
import type { Client } from './types.ts';

export { LibsqlBatchError, LibsqlError } from './errors.ts';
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
} from '../compute-node/changes/format/events.ts';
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
  const problem = nodeTooOld(process.versions.node);
  if (problem !== null) throw new LibsqlError(problem.trimEnd(), 'UNSUPPORTED');
  const { openInProcess } = await import('./in-process.ts');
  return openInProcess(config);
}
