/**
 * Real storage cores and real compute nodes without SQL, on a clock that can skip hours. A timer that was due during
 * a skip runs once, so weeks take seconds.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { Agenda } from '../../../compute-node/cluster/io/listing/agenda.ts';
import type { Backups } from '../../../compute-node/features/backup/backups.ts';
import type { BackupHost } from '../../../compute-node/node-options.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { type Logger, silentLogger } from '../../../src/adapters/logger.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { Lsn, NodeId } from '../../../src/log/lsn.ts';
import { SeededRandom } from '../seeded-random.ts';
import { type ClientNetwork, clientOf } from '../storage/storage-client.ts';
import { type ClusterOptions, StorageCluster } from '../storage/storage-cluster.ts';
import { closeVolume } from './close-volume.ts';
import { startLeanNode, write } from './lean-node.ts';

export const HOUR_MS = 3_600_000;
const STEP_MS = 50;

export interface SkippingNode extends NodeParts {
  readonly backups: Backups | undefined;
  kill(): void;
  /** Fills one page with `byte`. */
  write(name: string, byte: number): Promise<Lsn>;
  close(name: string): Promise<void>;
}

export class SkippingCluster {
  readonly storage: StorageCluster;
  /** What the compute nodes have logged as warnings. */
  readonly warnings: string[] = [];
  /** The storage nodes that calls of compute nodes do not reach. */
  readonly unreachable = new Set<NodeId>();
  /** The method of each call by a compute node, with its register or volume. */
  readonly calls: string[] = [];
  readonly #timers = new Agenda<() => void>();
  readonly #random: SeededRandom;
  readonly #network: ClientNetwork = {
    unreachable: this.unreachable,
    onOpen: queueMicrotask,
    onCall: (send, method, request: { key?: string; volume?: string; onlyVolume?: string }) => {
      this.calls.push(`${method} ${request.key ?? request.volume ?? request.onlyVolume ?? ''}`);
      send();
    },
    onReply: queueMicrotask,
  };

  /** With `disks`, the cluster starts from images, and needs a `seed` of its own. */
  constructor(disks?: ClusterOptions['disks'], seed = 1) {
    this.storage = new StorageCluster(disks && { disks });
    this.#random = new SeededRandom(seed);
  }

  /** Lets time pass until `work` is done. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    for (await nextTurn(); !isDone;) await this.#step();
    return work;
  }

  /** After each skip, time passes normally for as long as `isBusy` returns true. */
  async pass(ms: number, skipMs: number, isBusy = (): boolean => false): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += skipMs) {
      this.storage.nowMs += skipMs - STEP_MS;
      for (let calls = -1; calls !== this.calls.length || isBusy();) {
        calls = this.calls.length;
        await this.#step();
      }
    }
  }

  async startNode(url: string, startBackups?: (node: BackupHost) => Backups): Promise<SkippingNode> {
    let isAlive = true;
    const startedAtMs = this.storage.nowMs;
    const uptimeMs = (): number => this.storage.nowMs - startedAtMs;
    const clock: Clock = {
      uptimeMs,
      now: () => ({ monotonicMs: uptimeMs(), wallMicros: this.storage.nowMs * 1_000 }),
    };
    const timers = this.#timersWhile(() => isAlive);
    const logger: Logger = {
      ...silentLogger,
      log: (level, message) => void (level === 'warn' && this.warnings.push(message)),
    };
    const environment = { clock, timers, random: this.#random, crc32: nodeCrc32, logger };
    const parts = await this.finish(
      startLeanNode({
        settings: { advertiseUrl: url, maxOpenVolumes: 64, pgPages: 16, windowMs: 24 * HOUR_MS },
        environment,
        connect: ({ nodeId }) => clientOf(this.storage, nodeId, this.#network),
        startBackups,
      }),
    );
    // Every beat must reach all storage nodes. Otherwise, half of them would take a skip for the primary's silence.
    void parts.context.links.heartbeats.whileReopening('other' as never, () => new Promise(() => {}));
    return {
      ...parts,
      backups: parts.context.backups as Backups | undefined,
      kill: () => {
        isAlive = false;
      },
      write: (name, byte) => this.finish(parts.catalog.ensure(name).then(() => write(parts, name, byte))),
      close: (name) => this.finish(closeVolume(parts.volumes, name)),
    };
  }

  async #step(): Promise<void> {
    for (const run of this.#timers.takeDue(this.storage.nowMs)) {
      run();
      await nextTurn();
    }
    // After a skip, the heartbeats must arrive before the storage nodes miss them.
    this.storage.advance(STEP_MS);
    await nextTurn();
  }

  #timersWhile(isAlive: () => boolean): Timers {
    const start = (delayMs: number, run: () => void, repeats = false) => {
      const fire = (): void => {
        if (!isAlive()) return;
        if (repeats) this.#timers.set(fire, this.storage.nowMs + delayMs);
        run();
      };
      this.#timers.set(fire, this.storage.nowMs + delayMs);
      return { cancel: () => this.#timers.delete(fire) };
    };
    return { after: start, every: (ms, run) => start(ms, run, true), soon: (run) => start(0, run) };
  }
}
