/**
 * The package's entry point: `import { open } from 'tidemark'`. The first call loads the implementation, so
 * that an old Node.js gets a clear error about its version.
 */
import type { OpenConfig } from './config.ts';
import type { Client } from './types.ts';
import { checkNodeVersion } from './node-version.ts';

export { LibsqlBatchError, LibsqlError } from './errors.ts';
export * from './features/exports.ts';
export { concurrentTransaction, isConflict, retryOnConflict } from './retry.ts';
export type { ConcurrentOptions, RetryOptions } from './retry.ts';
export type { OpenConfig, OpenTls, StorageNodeAddress } from './config.ts';
export type {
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
  const [{ openInProcess }, { CLIENT_FEATURES }] = await Promise.all([
    import('./in-process.ts'),
    import('./features/list.ts'),
  ]);
  return openInProcess(config, CLIENT_FEATURES);
}
