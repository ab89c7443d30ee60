/** What one storage node process must be told. The command line fills it from flags, environment and file. */
import type { KeySource } from '../src/adapters/encryption/key-source.ts';
import type { StartProgress } from '../src/adapters/grpc/starting-server.ts';
import type { Logger } from '../src/adapters/logger.ts';
import { TidemarkError } from '../src/base/errors.ts';
import { DEFAULT_LEASE_TERM_MS, MIB } from '../src/base/limits.ts';
import { parseAz, parseHostPort, parseNodeId } from '../src/register/node-list.ts';
import type { NodeId } from '../src/log/lsn.ts';
import type { DiskSpace } from '../src/messages/status.ts';
import type { ClusterNode } from '../src/register/values.ts';
import { DEFAULT_JOURNAL_BYTES } from './adapters/journal.ts';
import type { CoreLimits } from './core/seam/limits.ts';
import type { Tls } from '../src/adapters/tls/tls.ts';

export interface StorageNodeConfig {
  readonly nodeId: NodeId | string;
  readonly az: string;
  /** host:port to listen on; port 0 picks a free one. */
  readonly listen: string;
  /** host:port at which others reach it, when that is not where it listens (containers). */
  readonly advertise?: string;
  readonly dataDir: string;
  /** Of the master keys: a new data directory is encrypted, an encrypted one needs them. Absent: there are none. */
  readonly keySource?: KeySource | null;
  /** Mutual, with whoever connects and with its peers. Absent: plain. */
  readonly tls?: Tls | null;
  /** The bootstrap nodes of the cluster, this one included. */
  readonly nodes: readonly ClusterNode[];
  readonly journalBytes?: number;
  /** Storage nodes that share this process, this one included: its memory is told in equal parts. Default 1. */
  readonly processNodes?: number;
  readonly leaseTermMs?: number;
  /** Smaller bounds for tests. */
  readonly coreLimits?: Partial<CoreLimits>;
  readonly logger: Logger;
  /** How far the start has come, now and then: it reads the whole store. */
  readonly onProgress?: (progress: StartProgress) => void;
  /** The disk has too little left for writes to begin, each time it was read; null: it has enough again. */
  readonly onShortage?: (shortage: DiskSpace | null) => void;
  /**
   * The node can no longer be trusted: it has stopped answering and must go. Without it the node takes the
   * process for its own: it keeps the heap small, and ends the process with exit code 1 once the reason is
   * logged.
   */
  readonly onFatal?: (error: Error) => void;
}

/** One entry must hold the largest message: a quarter of it is enough for that (journal.ts). */
const MIN_JOURNAL_BYTES = 8 * MIB;

export type CheckedConfig = Required<
  Omit<StorageNodeConfig, 'advertise' | 'nodeId' | 'onFatal' | 'coreLimits'>
> & {
  readonly nodeId: NodeId;
  readonly advertise: string | null;
  readonly coreLimits: Partial<CoreLimits>;
};

/** Throws BAD_REQUEST naming the setting. */
export function checkConfig(config: StorageNodeConfig): CheckedConfig {
  const nodeId = parseNodeId(config.nodeId);
  const az = parseAz(config.az);
  parseHostPort(config.listen, { allowPortZero: true });
  if (config.advertise !== undefined) parseHostPort(config.advertise);
  const journalBytes = config.journalBytes ?? DEFAULT_JOURNAL_BYTES;
  if (!Number.isSafeInteger(journalBytes) || journalBytes < MIN_JOURNAL_BYTES) {
    throw bad(`journalBytes is ${journalBytes}`, `Give at least ${MIN_JOURNAL_BYTES} bytes.`);
  }
  const leaseTermMs = config.leaseTermMs ?? DEFAULT_LEASE_TERM_MS;
  if (!(leaseTermMs > 0))
    throw bad(`leaseTermMs is ${leaseTermMs}`, 'Give a positive number of milliseconds.');
  if (config.dataDir === '') throw bad('dataDir is empty', 'Name the data directory (--data DIR).');
  const self = config.nodes.find((node) => node.nodeId === nodeId);
  if (self === undefined) {
    throw bad(
      `storage node ${nodeId} is not in its own list of nodes`,
      'Give every storage node the same list, itself included.',
    );
  }
  if (self.az !== az) {
    throw bad(
      `storage node ${nodeId} stands in the list with AZ ${self.az}, not ${az}`,
      'Give both the same AZ.',
    );
  }
  return {
    nodeId,
    az,
    listen: config.listen,
    advertise: config.advertise ?? null,
    dataDir: config.dataDir,
    keySource: config.keySource ?? null,
    tls: config.tls ?? null,
    nodes: config.nodes,
    journalBytes,
    processNodes: config.processNodes ?? 1,
    leaseTermMs,
    coreLimits: config.coreLimits ?? {},
    logger: config.logger,
    onProgress: config.onProgress ?? (() => undefined),
    onShortage: config.onShortage ?? (() => undefined),
  };
}

function bad(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('BAD_REQUEST', message, { nextStep });
}
