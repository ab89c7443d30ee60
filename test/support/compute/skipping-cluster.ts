/**
 * Real storage cores and real compute nodes without SQL, on a clock that can skip hours. A timer that was due during
 * a skip runs once, so weeks take seconds.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type AssemblyOptions, assembleNode, type NodeParts } from '../../../compute-node/assembly.ts';
import { openDirectory } from '../../../compute-node/cluster/io/directory.ts';
import { Agenda } from '../../../compute-node/cluster/io/listing/agenda.ts';
import { NodeClients } from '../../../compute-node/cluster/io/node-clients.ts';
import type { AdministeredLog } from '../../../compute-node/log/volume-log.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import { type Lsn, type NodeId, toPageNumber } from '../../../src/log/lsn.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { SeededRandom } from '../seeded-random.ts';
import { StorageCluster, TEST_NODES } from '../storage/storage-cluster.ts';
import { closeVolume } from './close-volume.ts';

export const HOUR_MS = 3_600_000;
const STEP_MS = 50;

export interface SkippingNode extends NodeParts {
  kill(): void;
  /** Fills one page with `byte`. */
  write(name: string, byte: number): Promise<Lsn>;
  close(name: string): Promise<void>;
}

export class SkippingCluster {
  readonly storage = new StorageCluster();
  /** The storage nodes that calls of compute nodes do not reach. */
  readonly unreachable = new Set<NodeId>();
  /** The method of each call by a compute node, with its register or volume. */
  readonly calls: string[] = [];
  readonly #timers = new Agenda<() => void>();
  readonly #random = new SeededRandom(1);

  /** Lets time pass until `work` is done. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    for (await nextTurn(); !isDone; ) await this.#step();
    return work;
  }

  /** After each skip, time passes normally for as long as `isBusy` returns true. */
  async pass(ms: number, skipMs: number, isBusy = (): boolean => false): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += skipMs) {
      this.storage.nowMs += skipMs - STEP_MS;
      for (let calls = -1; calls !== this.calls.length || isBusy(); ) {
        calls = this.calls.length;
        await this.#step();
      }
    }
  }

  async startNode(url: string, startBackups?: AssemblyOptions['startBackups']): Promise<SkippingNode> {
    let isAlive = true;
    const startedAtMs = this.storage.nowMs;
    const uptimeMs = (): number => this.storage.nowMs - startedAtMs;
    const clock: Clock = {
      uptimeMs,
      now: () => ({ monotonicMs: uptimeMs(), wallMicros: this.storage.nowMs * 1_000 }),
    };
    const timers = this.#timersWhile(() => isAlive);
    const environment = { clock, timers, random: this.#random, crc32: nodeCrc32, logger: silentLogger };
    const connect = ({ nodeId }: ClusterNode): StorageNodeClient => this.#clientOf(nodeId);
    const nodes = new NodeClients(connect, TEST_NODES);
    const parts = assembleNode({
      incarnation: this.#random.id(16),
      settings: {
        advertiseUrl: url,
        commitTimeoutMs: 4_000,
        maxOpenVolumes: 64,
        pgPages: 16,
        windowMs: 24 * HOUR_MS,
      },
      environment,
      directory: await this.finish(
        openDirectory({ ...environment, clients: nodes.clients, nodes: TEST_NODES }),
      ),
      transports: { nodes, connect, dial: {} } as unknown as AssemblyOptions['transports'],
      sql: {
        engines: NO_SQL,
        scratch: {},
        workerUrl: new URL('file:///none'),
      } as unknown as AssemblyOptions['sql'],
      startBackups,
    });
    const write = async (name: string, byte: number): Promise<Lsn> => {
      await parts.catalog.ensure(name);
      const { log } = await parts.volumes.get(name);
      const body = new Uint8Array(PAGE_SIZE_BYTES).fill(byte);
      const { cpl } = log.submit({ changes: [{ kind: 'image', page: toPageNumber(2), body }] });
      await log.whenDurable(cpl);
      return cpl;
    };
    return {
      ...parts,
      kill: () => {
        isAlive = false;
      },
      write: (name, byte) => this.finish(write(name, byte)),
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

  #clientOf(nodeId: NodeId): StorageNodeClient {
    return {
      nodeId,
      call: (method, request) =>
        new Promise((resolve, reject) => {
          const { key, volume, onlyVolume } = request as Partial<
            Record<'key' | 'volume' | 'onlyVolume', string>
          >;
          this.calls.push(`${method} ${key ?? volume ?? onlyVolume ?? ''}`);
          if (this.unreachable.has(nodeId)) return reject(new TidemarkError('UNAVAILABLE', 'unreachable'));
          this.storage.send(nodeId, method, request, resolve);
          this.storage.pump();
        }),
      openStream: (method, handlers) => {
        queueMicrotask(() => handlers.onUp());
        return {
          isUp: true,
          send: (request) => {
            this.storage.send(nodeId, method, request, (reply) =>
              queueMicrotask(() => handlers.onReply(reply)),
            );
            this.storage.pump();
            return true;
          },
          close: () => {},
        };
      },
      close: () => {},
    };
  }
}

const NO_SQL = {
  whenReady: async () => {},
  open: async (opening: Promise<AdministeredLog>) => {
    const log = await opening;
    log.onVdl((vdl) => log.reportReadPoint(vdl));
    log.reportReadPoint(log.vdl);
    const status = () => ({ connections: 0, transfers: 0, statements: 0 });
    return { isAtRest: true, status, applyBlock: () => {}, drain: async () => {}, close: async () => {} };
  },
};
