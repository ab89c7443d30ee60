/**
 * A `StorageCluster` for takeover tests, with virtual time and a network that delays and loses messages, all from one
 * seed. Writes become durable in order, after a short delay. A crash loses the pending ones, and may also lose the
 * newest acknowledged chunks (damage that the watermark reveals).
 */
import type { StorageNodeCore } from '../../../storage-node/core/node.ts';
import type { CoreEffect, NodeReply, NodeRequest } from '../../../storage-node/core/api/effects.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { Now } from '../../../src/env/env.ts';
import { decodeBoxcar } from '../../../src/log/codec.ts';
import { type Epoch, NO_EPOCH } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type VolumeId } from '../../../src/log/lsn.ts';
import { type AcceptorState, decodeAcceptor } from '../../../src/register/acceptor.ts';
import { HARD_STATE, SegmentKeys } from '../../../storage-node/core/api/keys.ts';
import { EventQueue } from '../../sim/world/event-queue.ts';
import { SeededRandom } from '../seeded-random.ts';
import { MemoryKv } from '../storage/memory-kv.ts';
import { StorageCluster } from '../storage/storage-cluster.ts';
import { kvOf, setOrDelete, withoutRows } from '../storage/storage-disk.ts';
import { NODE_IDS, NODES } from './takeover-fixtures.ts';

export const LEASE_TERM_MS = 40;
const TICK_MS = 10;
const LIMITS = {
  roundAgeMs: 40,
  roundRecords: 8,
  gossipIntervalMs: 15,
  gossipGapIntervalMs: 5,
  gossipQuietIntervalMs: 40,
  gapAgeMs: 10,
  maxInventoryEntries: 7,
  flushAfterRuns: 1,
  flushAfterLogBytes: 1_000,
};
const CHUNK_KIND = 0x4c;
const PEER_TIMEOUT_MS = 60;

/** The durable part of a node's disk. Checks read it, and the node restarts from it. */
class DurableState {
  readonly store = new MemoryKv();
  readonly hardState = new Map<string, Uint8Array>();
  /** The writes in flight, oldest first. */
  pending: Extract<CoreEffect, { kind: 'persist' | 'write' }>[] = [];
  busyUntilMs = 0;

  finishWrite(): void {
    for (const op of this.pending.shift()?.ops ?? []) {
      if ('type' in op) this.store.batchNow(withoutRows(op));
      else if (op.kind === 'home') this.store.batchNow([kvOf(op)]);
      else if (op.kind === 'guard') setOrDelete(this.hardState, op.key, op.value);
    }
  }
}

export interface Faults {
  /** The fraction of messages that is lost in each direction. */
  readonly loss: number;
  readonly maxDelayMs: number;
  /** Nodes that are running, but that compute nodes cannot reach. */
  readonly isolated?: ReadonlySet<NodeId>;
  /** If true, storage nodes exchange nothing but peer memory. */
  readonly isGossipCut?: boolean;
}

/** Decides the fate of one exchange: pass it (null), lose it, or alter its reply. */
export type Intercept = (
  node: NodeId,
  request: NodeRequest,
) => null | 'lose' | { readonly alter: (reply: NodeReply) => NodeReply };

export class TakeOverCluster {
  readonly random: SeededRandom;
  faults: Faults = { loss: 0, maxDelayMs: 4 };
  /** Applies to the requests of compute nodes. */
  intercept: Intercept = () => null;
  readonly #disks = new Map(NODE_IDS.map((nodeId) => [nodeId, new DurableState()]));
  readonly #timers = new EventQueue();
  #order = 0;
  readonly #storage = new StorageCluster({
    nodes: NODES,
    absent: NODE_IDS,
    leaseTermMs: LEASE_TERM_MS,
    limits: LIMITS,
    onDisk: (nodeId, effect) => this.#disk(nodeId).pending.push(effect),
    schedule: {
      task: (nodeId, kind, run) => {
        if (kind === 'deliver') run();
        else if (kind === 'durable' || kind === 'write') this.#afterWrite(nodeId, run);
        else this.later(kind === 'query' ? 0.2 : 0, run);
      },
      callPeer: (peer, request, onReply) => {
        if (this.faults.isGossipCut === true && request.method !== 'exchangeMemory')
          this.later(PEER_TIMEOUT_MS, () => onReply(null));
        else this.#exchange(peer, request, PEER_TIMEOUT_MS, onReply);
      },
    },
  });

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    for (const nodeId of NODE_IDS) {
      this.start(nodeId);
      const tick = (): void => {
        this.#storage.inject(nodeId, { kind: 'tick' });
        this.later(TICK_MS, tick);
      };
      this.later(TICK_MS * this.random.next(), tick);
    }
  }

  get now(): Now {
    return this.#storage.now;
  }
  get nowMs(): number {
    return this.#storage.nowMs;
  }

  coreOf(nodeId: NodeId): StorageNodeCore | null {
    return this.#storage.core(nodeId);
  }

  later(delayMs: number, run: () => void): void {
    const atMs = this.nowMs + delayMs;
    this.#timers.push({ atMs, order: this.#order++, run, incarnation: null, what: '', isCancelled: false });
  }

  /** Runs due timers until `done`, or for `maxMs` of virtual time. */
  runUntil(done: () => boolean, maxMs: number): boolean {
    const endMs = this.nowMs + maxMs;
    while (!done()) {
      const next = this.#timers.peek();
      if (next === undefined || next.atMs > endMs) {
        this.#storage.nowMs = endMs;
        return done();
      }
      this.#timers.pop();
      this.#storage.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
    return true;
  }

  /**
   * Sends a compute node's request. `onReply` gets null after a timeout, although the request may have taken
   * effect.
   */
  call(
    node: NodeId,
    request: NodeRequest,
    timeoutMs: number,
    onReply: (reply: NodeReply | null) => void,
  ): void {
    const isLost = this.faults.isolated?.has(node) === true;
    const verdict = isLost ? 'lose' : this.intercept(node, request);
    if (verdict === 'lose') this.later(timeoutMs, () => onReply(null));
    else
      this.#exchange(node, request, timeoutMs, (reply) =>
        onReply(reply === null || verdict === null ? reply : verdict.alter(reply)),
      );
  }

  #exchange(
    node: NodeId,
    request: NodeRequest,
    timeoutMs: number,
    onReply: (reply: NodeReply | null) => void,
  ): void {
    let isOver = false;
    const end = (reply: NodeReply | null) => {
      if (isOver) return;
      isOver = true;
      onReply(reply);
    };
    this.later(timeoutMs, () => end(null));
    this.#travel(() => {
      const { method } = request;
      const respond = (reply: NodeReply | null): void => this.#travel(() => end(reply));
      if (this.coreOf(node) === null) respond(null);
      else this.#storage.send(node, method, request.body, (body) => respond({ method, body } as NodeReply));
    });
  }

  /** Returns the LSNs of the PG's records on the node's disk. Nothing is garbage-collected here. */
  onDisk(nodeId: NodeId, volume: VolumeId, pg: PgIndex): ReadonlySet<Lsn> {
    const chunks = this.#disk(nodeId).store.rangeNow(new SegmentKeys(volume, pg).chunksAfter(NO_LSN));
    return new Set(
      chunks.flatMap(({ value }) => decodeBoxcar(value, nodeCrc32).records.map(({ lsn }) => lsn)),
    );
  }

  /** Returns the ballot of the register value on the node's disk, or NO_EPOCH if there is none. */
  acceptedBallot(nodeId: NodeId, key: string): Epoch {
    return this.#acceptor(nodeId, key)?.acceptedBallot ?? NO_EPOCH;
  }

  /** Returns the version of that value, or 0 if there is none. */
  acceptedVersion(nodeId: NodeId, key: string): number {
    return this.#acceptor(nodeId, key)?.acceptedVersion ?? 0;
  }

  #acceptor(nodeId: NodeId, key: string): AcceptorState | null {
    const state = this.#disk(nodeId).hardState.get(`${HARD_STATE.registerPrefix}${key}`);
    return state === undefined ? null : decodeAcceptor(state);
  }

  /** Makes the node's acceptor lose a register, as in a rollback. Takes effect at its next start. */
  forgetRegister(nodeId: NodeId, key: string): void {
    this.#disk(nodeId).hardState.delete(`${HARD_STATE.registerPrefix}${key}`);
  }

  crash(nodeId: NodeId, options: { readonly loseChunks?: number } = {}): void {
    this.#storage.crash(nodeId);
    const disk = this.#disk(nodeId);
    disk.pending = [];
    if (options.loseChunks === undefined) return;
    const chunks = disk.store.rangeNow({
      gte: Uint8Array.of(CHUNK_KIND),
      lt: Uint8Array.of(CHUNK_KIND + 1),
      reverse: true,
    });
    const lost = chunks.slice(0, options.loseChunks);
    disk.store.batchNow(lost.map(({ key }) => ({ type: 'del', key })));
  }

  start(nodeId: NodeId): void {
    if (this.coreOf(nodeId) !== null) return;
    const { store, hardState } = this.#disk(nodeId);
    this.#storage.startFrom(nodeId, {
      entries: store.rangeNow({ gte: new Uint8Array(), lt: Uint8Array.of(0xff) }),
      recovery: { hardState: new Map(hardState), entries: [], damaged: false, findings: [] },
      suspectRanges: [],
    });
  }

  #afterWrite(nodeId: NodeId, run: () => void): void {
    const [disk, core] = [this.#disk(nodeId), this.coreOf(nodeId)];
    disk.busyUntilMs = Math.max(disk.busyUntilMs, this.nowMs) + this.random.next();
    this.later(disk.busyUntilMs - this.nowMs, () => {
      if (this.coreOf(nodeId) !== core) return;
      disk.finishWrite();
      run();
    });
  }

  #travel(arrive: () => void): void {
    if (this.random.chance(this.faults.loss)) return;
    this.later(0.1 + this.random.next() * this.faults.maxDelayMs, arrive);
  }

  #disk(nodeId: NodeId): DurableState {
    return this.#disks.get(nodeId)!;
  }
}
