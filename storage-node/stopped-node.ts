/**
 * Opens the data directory of a stopped storage node for `tidemark salvage`. The node starts as always, but on a mirror of
 * the directory, and without a network, ticks or background jobs.
 */
import { BUILD_VERSION } from '../src/adapters/build-info.ts';
import { nodeClock } from '../src/adapters/clock.ts';
import { nodeCrc32 } from '../src/adapters/crc32.ts';
import type { MasterKeys } from '../src/adapters/encryption/master-keys.ts';
import { fileError } from '../src/adapters/file-errors.ts';
import { freeSpaceOf } from '../src/adapters/free-space.ts';
import { silentLogger } from '../src/adapters/logger.ts';
import { nodeRandom } from '../src/adapters/random.ts';
import { nodeSnappy } from '../src/adapters/snappy.ts';
import { nodeTimers } from '../src/adapters/timers.ts';
import { isTidemarkError, TidemarkError } from '../src/base/errors.ts';
import { DEFAULT_LEASE_TERM_MS, MIB } from '../src/base/limits.ts';
import type { SalvageReply, SalvageRequest } from '../src/messages/salvage.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { ClusterNode } from '../src/register/values.ts';
import { type DataDirectory, openDataDirectory, readOwner } from './adapters/data-directory.ts';
import { mirrorDirectory } from './directory-mirror.ts';
import { FileExtentDisk } from './adapters/extents/extent-disk.ts';
import { FileJournalDisk } from './adapters/journal-disk.ts';
import { StoreLock } from './adapters/store-lock.ts';
import { assembleNode } from './driver/assemble.ts';
import type { DriverOptions } from './driver/driver.ts';
import { StoreFiles } from './store-files.ts';

export interface StoppedNode {
  ask(request: SalvageRequest): Promise<SalvageReply>;
  close(): Promise<void>;
}

interface StoppedNodeOptions {
  readonly path: string;
  /** A path for the mirror, which the caller removes after `close`. */
  readonly mirror: string;
  readonly keys: MasterKeys | null;
  readonly onProgress: (checkedBytes: number, totalBytes: number) => void;
}

type Closers = (() => Promise<void>)[];

/** The size of the ring that replaces a missing one. */
const NEW_JOURNAL_BYTES = 8 * MIB;
const NO_GAUGES: DriverOptions['gauges'] = {
  diskBytes: 0,
  memoryBytes: 0,
  journalWrites: { count: 0, micros: 0 },
  disk: null,
  freeSpace: 'enough',
  noteWritten: () => undefined,
};

/** Rejects with IN_USE, WRONG_KEY, WRONG_FORMAT, CORRUPT or IO_ERROR. */
export async function openStoppedNode(options: StoppedNodeOptions): Promise<StoppedNode> {
  const { path, mirror, keys } = options;
  const closers: Closers = [];
  const close = async (): Promise<void> => {
    for (const closer of closers.splice(0).reverse()) await closer().catch(() => undefined);
  };
  try {
    const nodeId = await readOwner(path);
    await mirrorDirectory(path, mirror);
    const directory = await openDataDirectory(mirror, nodeId, { keys });
    const lock = await StoreLock.take(directory.lockPath).catch((error: unknown) => {
      if (!isTidemarkError(error, 'IN_USE')) throw error;
      throw new TidemarkError('IN_USE', `a storage node is running on ${path}`, {
        nextStep: 'Stop it, or read it with --nodes.',
      });
    });
    closers.push(() => lock.release());
    return { ask: await start(directory, options, closers), close };
  } catch (error) {
    await close();
    const { syscall, path: failed = mirror } = error as NodeJS.ErrnoException;
    if (syscall !== undefined)
      throw fileError(
        `cannot open ${path}`,
        failed,
        error,
        'set TMPDIR if the temporary folder is the cause',
      );
    if (!isTidemarkError(error)) throw error;
    const { code, message, nextStep } = error;
    throw new TidemarkError(code, message.replaceAll(mirror, path), { cause: error, nextStep });
  }
}

/** The addresses on the disk may lead to a running cluster, which must not hear from this node. */
function unreachable({ nodeId }: ClusterNode): StorageNodeClient {
  return {
    nodeId,
    call: () => Promise.reject(new TidemarkError('UNAVAILABLE', 'a stopped node has no network')),
    openStream: () => ({ isUp: false, send: () => false, close: () => undefined }),
    close: () => undefined,
  };
}

async function start(
  directory: DataDirectory,
  { onProgress }: StoppedNodeOptions,
  closers: Closers,
): Promise<StoppedNode['ask']> {
  const { nodeId, vault: encryptor } = directory;
  const journalDisk = await FileJournalDisk.open(directory.journalPath, NEW_JOURNAL_BYTES);
  closers.push(() => journalDisk.close());
  const extentDisk = new FileExtentDisk(directory.extentsPath);
  closers.push(() => extentDisk.close());
  const common = {
    encryptor,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: freeSpaceOf(directory.path),
  };
  const files = await StoreFiles.open({
    ...{ ...common, directory, onProgress },
    isExpected: !journalDisk.isNew,
  });
  closers.push(() => files.close());

  const waiting = new Map<number, { resolve(reply: SalvageReply): void; reject(why: Error): void }>();
  let failure: Error | null = null;
  let lastId = 0;
  const fail = (cause: Error): void => {
    failure ??= new TidemarkError('UNAVAILABLE', `the directory cannot be read: ${cause.message}`, { cause });
    for (const { reject } of waiting.values()) reject(failure);
  };
  const { driver, jobs, journal, recovery } = await assembleNode({
    ...{ ...common, journalDisk, extentDisk },
    node: {
      ...{ nodeId, az: '', peers: [], leaseTermMs: DEFAULT_LEASE_TERM_MS },
      ...{ crc32: nodeCrc32, snappy: nodeSnappy, buildVersion: BUILD_VERSION },
    },
    store: files.store,
    storeFaults: files.faults,
    gauges: NO_GAUGES,
    connect: unreachable,
    random: nodeRandom,
    crc32: nodeCrc32,
    timers: { ...nodeTimers, every: () => ({ cancel: () => undefined }) },
    onFatal: fail,
  });
  closers.push(async () => {
    fail(new Error('it was closed'));
    driver.stop();
    journal.abandon();
    await jobs.ended(true);
  });
  driver.serve({
    reply: (id, { body }) => waiting.get(id)?.resolve(body as SalvageReply),
    pauseAppends: () => undefined,
    resumeAppends: () => undefined,
  });
  driver.start(recovery, nodeRandom.id(12));
  jobs.stop();
  return (body) => {
    if (failure !== null) return Promise.reject(failure);
    const id = ++lastId;
    const reply = new Promise<SalvageReply>((resolve, reject) => waiting.set(id, { resolve, reject }));
    driver.onRequest(id, { method: 'salvage', body });
    return reply.finally(() => waiting.delete(id));
  };
}
