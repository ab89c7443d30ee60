/** Opens the disks of a salvage: running storage nodes, or the directories of stopped ones. */
import { readdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isStoragePlain } from '../../../compute-node/cluster/io/status/storage-encryption.ts';
import { makeTempFolder, removeAbandonedFolders } from '../../../compute-node/engine/scratch/temp-folder.ts';
import type { MasterKeys } from '../../../src/adapters/encryption/master-keys.ts';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { startProgressOf } from '../../../src/adapters/grpc/starting-server.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { SalvageReply, SalvageRequest } from '../../../src/messages/salvage.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { isDataDirectory } from '../../../storage-node/adapters/data-directory.ts';
import { openStoppedNode } from '../../../storage-node/stopped-node.ts';
import type { Disk, UnreadDisk } from './disk.ts';
import type { SalvageProgress } from './salvage.ts';

interface OpeningOptions {
  readonly keys: MasterKeys | null;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: SalvageProgress) => void;
}

const MIRRORS_PREFIX = 'tidemark-salvage-';
/** A node that does not report its status within this time, in any attempt, is left out. */
const STATUS_TIMEOUT_MS = 5_000;
/** A request may have to scan a segment's pages. */
const READ_TIMEOUT_MS = 120_000;
/** A node gets this many attempts in a row, so that a lost connection or a restart in place does not exclude it. */
const ATTEMPTS = 3;
const RETRY_MS = 500;
/** The operator can correct these, and would otherwise get less than the disks have. */
const MISTAKES: readonly string[] = ['IN_USE', 'WRONG_KEY', 'WRONG_FORMAT', 'DISK_FULL'];

export class OpenDisks {
  readonly disks: Disk[] = [];
  readonly unread: UnreadDisk[] = [];
  readonly #options: OpeningOptions;
  readonly #closers: (() => Promise<void> | void)[] = [];

  /** The caller must call `close`, also after a failure. */
  constructor(options: OpeningOptions) {
    this.#options = options;
  }

  /** Rejects with WRONG_KEY if the nodes are encrypted and the store would not be. */
  async addNodes(nodes: readonly ClusterNode[], tls: Tls | null): Promise<void> {
    // Each client has a level of its own. A shared one would carry one node's level to the others, which would store it.
    const clients = nodes.map((node) => new GrpcStorageNodeClient(node, undefined, tls));
    for (const client of clients) this.#closers.push(() => client.close());
    const status = { clusterId: '', onlyVolume: NO_VOLUME };
    const failures = await Promise.all(
      clients.map((client) =>
        this.#patiently(client.nodeId, () =>
          client.call('status', status, { timeoutMs: STATUS_TIMEOUT_MS }),
        ).then(
          () => null,
          (error: unknown) => (isTidemarkError(error) ? error : Promise.reject(error)),
        ),
      ),
    );
    const responding = clients.filter((client, at) => {
      const failure = failures[at] ?? null;
      if (failure === null) this.disks.push({ name: client.nodeId, ask: this.#askerOf(client) });
      else this.unread.push({ name: client.nodeId, why: failure.message });
      return failure === null;
    });
    if (this.#options.keys !== null || responding.length === 0) return;
    if (await isStoragePlain(new Map(responding.map((client) => [client.nodeId, client])))) return;
    throw new TidemarkError(
      'WRONG_KEY',
      'the storage nodes are encrypted, but there is no master key for the store',
      {
        nextStep: 'Provide one with --encryption-key-file or TIDEMARK_ENCRYPTION_KEY_FILE.',
      },
    );
  }

  /** Each path is the directory of a storage node, of a process with several, or of a local cluster. */
  async addDirectories(paths: readonly string[]): Promise<void> {
    const { keys, signal, onProgress } = this.#options;
    const directories = new Map<string, string>();
    for (const path of paths) {
      const found = nodeDirectoriesIn(path);
      if (found.length === 0) this.unread.push({ name: path, why: "it has no storage node's data" });
      for (const each of found) directories.set(realpathSync(each), each);
    }
    await removeAbandonedFolders(MIRRORS_PREFIX);
    const mirrors = await makeTempFolder(MIRRORS_PREFIX);
    this.#closers.push(() => mirrors.remove());
    for (const [at, path] of [...directories.values()].entries()) {
      signal.throwIfAborted();
      try {
        const node = await openStoppedNode({
          ...{ path, keys, mirror: join(mirrors.path, String(at)) },
          onProgress: (done, total) => onProgress({ what: `Checking ${path}`, unit: 'bytes', done, total }),
        });
        this.#closers.push(() => node.close());
        const ask = async (request: SalvageRequest): Promise<SalvageReply> => {
          signal.throwIfAborted();
          return node.ask(request);
        };
        this.disks.push({ name: path, ask });
      } catch (error) {
        if (!isTidemarkError(error) || MISTAKES.includes(error.code)) throw error;
        this.unread.push({ name: path, why: error.message });
      }
    }
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }

  /** A node that has failed all its attempts is not asked again. */
  #askerOf(client: GrpcStorageNodeClient): Disk['ask'] {
    let failure: TidemarkError | null = null;
    return async (request) => {
      if (failure !== null) throw failure;
      try {
        return await this.#patiently(client.nodeId, () =>
          client.call('salvage', request, { timeoutMs: READ_TIMEOUT_MS }),
        );
      } catch (error) {
        if (isTidemarkError(error, 'UNAVAILABLE') || isTidemarkError(error, 'TIMEOUT')) failure = error;
        throw error;
      }
    };
  }

  /** Also waits for a node that is still reading its store. */
  async #patiently<Reply>(name: string, call: () => Promise<Reply>): Promise<Reply> {
    const { signal, onProgress } = this.#options;
    for (let attempt = 1; ; await sleep(RETRY_MS)) {
      signal.throwIfAborted();
      try {
        return await call();
      } catch (error) {
        const starting = startProgressOf(error);
        const mayPass = isTidemarkError(error, 'UNAVAILABLE') || isTidemarkError(error, 'TIMEOUT');
        if (starting !== null)
          onProgress({
            what: `Waiting for ${name} to start`,
            unit: 'bytes',
            done: starting.doneBytes,
            total: starting.totalBytes,
          });
        else if (!mayPass || attempt++ === ATTEMPTS) throw error;
      }
    }
  }
}

function nodeDirectoriesIn(path: string): readonly string[] {
  if (isDataDirectory(path)) return [path];
  try {
    const names = readdirSync(path).sort();
    const own = names.map((name) => join(path, name)).filter(isDataDirectory);
    return own.length === 0 && names.includes('nodes') ? nodeDirectoriesIn(join(path, 'nodes')) : own;
  } catch (cause) {
    throw fileError('cannot read the data directory', path, cause, 'correct --data');
  }
}
