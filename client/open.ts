/**
 * `import { open } from 'tidemark'`: the face of this package. What is behind it is loaded by the first call,
 * so that an older Node.js is named as the reason for what it cannot do.
 */
import { nodeTooOld } from '../src/adapters/node-version.js';
import { LibsqlError } from './errors.ts';
import type { OpenConfig } from './config.ts';
import type { Client } from './types.ts';

export { LibsqlBatchError, LibsqlError } from './errors.ts';
export type { OpenBackup, OpenConfig, OpenTls, StorageNodeAddress } from './config.ts';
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
 * Ready when it resolves: the volume is taken over and open. Rejects with a LibsqlError: VOLUME_HELD,
 * NO_QUORUM, IN_USE …
 */
export async function open(config: OpenConfig = {}): Promise<Client> {
  const problem = nodeTooOld(process.versions.node);
  if (problem !== null) throw new LibsqlError(problem.trimEnd(), 'UNSUPPORTED');
  const { openInProcess } = await import('./in-process.ts');
  return openInProcess(config);
}
