/**
 * A small deterministic cluster for takeover tests: six real storage node cores over in-memory stores, a
 * network with delays and losses, and virtual time, all from one seed. Persists become durable in order,
 * after a short delay. A crash loses the pending ones, and may also lose the newest acknowledged chunks
 * (damage that the watermark reveals).
 */
import { StorageNodeCore } from '../../../storage-node/core/node.ts';
import type {
  CoreEffect,
  CoreEvent,
  DurableOp,
  NodeReply,
  NodeRequest,
  PeerReply,
} from '../../../storage-node/core/api/effects.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KvOp, Now } from '../../../src/env/env.ts';
import { decodeBoxcar } from '../../../src/log/codec.ts';
import { type Epoch, NO_EPOCH } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type VolumeId } from '../../../src/log/lsn.ts';
import { type AcceptorState, decodeAcceptor } from '../../../src/register/acceptor.ts';
import { HARD_STATE, SegmentKeys } from '../../../storage-node/core/api/keys.ts';
import { MemoryKv } from '../storage/memory-kv.ts';
import { NODES } from './takeover-fixtures.ts';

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

export class SeededRandom {
  #state: number;
  constructor(seed: number) {
    this.#state = seed >>> 0;
  }
  /** mulberry32 */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let t = this.#state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  }
  int(below: number): number {
    return Math.floor(this.next() * below);
  }
  chance(probability: number): boolean {
    return this.next() < probability;
  }
  id(length: number): string {
    return Array.from({ length }, () => '0123456789abcdefghijklmnopqrstuv'[this.int(32)]).join('');
  }
}

interface Timer {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

interface Incarnation {
  readonly core: StorageNodeCore;
  readonly pendingReplies: Map<number, (reply: NodeReply) => void>;
  /** The persists and background writes in flight to the disk, oldest first. */
  readonly disk: { readonly ops: readonly DurableOp[]; readonly then: () => void }[];
  isWriting: boolean;
  view: MemoryKv;
}

interface SimNode {
  readonly nodeId: NodeId;
  durable: MemoryKv;
  hardState: Map<string, Uint8Array>;
  incarnation: Incarnation | null;
  starts: number;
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

export class SimCluster {
  readonly random: SeededRandom;
  faults: Faults = { loss: 0, maxDelayMs: 4 };
  /** Applies to the requests of compute nodes. */
  intercept: Intercept = () => null;
  readonly logs: string[] = [];
  readonly #nodes = new Map<NodeId, SimNode>();
  readonly #timers = new TimerHeap();
  #order = 0;
  #nextReplyTo = 1;
  #nowMs = 1_000;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    for (const { nodeId } of NODES) {
      this.#nodes.set(nodeId, {
        nodeId,
        durable: new MemoryKv(),
        hardState: new Map(),
        incarnation: null,
        starts: 0,
      });
      this.start(nodeId);
    }
  }

  get now(): Now {
    return { monotonicMs: this.#nowMs, wallMicros: Math.round(this.#nowMs * 1_000) };
  }
  get nowMs(): number {
    return this.#nowMs;
  }

  coreOf(nodeId: NodeId): StorageNodeCore | null {
    return this.#node(nodeId).incarnation?.core ?? null;
  }

  later(delayMs: number, run: () => void): void {
    this.#order += 1;
    this.#timers.push({ atMs: this.#nowMs + delayMs, order: this.#order, run });
  }

  /** Runs due timers until `done`, or for `maxMs` of virtual time. */
  runUntil(done: () => boolean, maxMs: number): boolean {
    const endMs = this.#nowMs + maxMs;
    while (!done()) {
      const next = this.#timers.peek();
      if (next === null || next.atMs > endMs) {
        this.#nowMs = endMs;
        return done();
      }
      this.#timers.pop();
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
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
      const { incarnation } = this.#node(node);
      if (incarnation === null) {
        this.#travel(() => end(null));
        return;
      }
      const replyTo = this.#nextReplyTo++;
      incarnation.pendingReplies.set(replyTo, (reply) => this.#travel(() => end(reply)));
      this.#step(this.#node(node), incarnation, { kind: 'request', replyTo, request });
    });
  }

  /** Returns the LSNs of the PG's records on the node's disk. Nothing is garbage-collected here. */
  onDisk(nodeId: NodeId, volume: VolumeId, pg: PgIndex): ReadonlySet<Lsn> {
    const chunks = this.#node(nodeId).durable.rangeNow(new SegmentKeys(volume, pg).chunksAfter(NO_LSN));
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
    const state = this.#node(nodeId).hardState.get(`${HARD_STATE.registerPrefix}${key}`);
    return state === undefined ? null : decodeAcceptor(state);
  }

  /** Makes the node's acceptor lose a register, as in a rollback. Takes effect at its next start. */
  forgetRegister(nodeId: NodeId, key: string): void {
    this.#node(nodeId).hardState.delete(`${HARD_STATE.registerPrefix}${key}`);
  }

  crash(nodeId: NodeId, options: { readonly loseChunks?: number } = {}): void {
    const node = this.#node(nodeId);
    node.incarnation = null;
    if (options.loseChunks === undefined) return;
    const chunks = node.durable.rangeNow({
      gte: Uint8Array.of(CHUNK_KIND),
      lt: Uint8Array.of(CHUNK_KIND + 1),
      reverse: true,
    });
    const lost = chunks.slice(0, options.loseChunks);
    node.durable.batchNow(lost.map(({ key }) => ({ type: 'del', key })));
  }

  start(nodeId: NodeId): void {
    const node = this.#node(nodeId);
    if (node.incarnation !== null) return;
    node.starts += 1;
    const { az } = NODES.find((candidate) => candidate.nodeId === nodeId) ?? { az: '' };
    const core = new StorageNodeCore({
      nodeId,
      az,
      peers: NODES,
      leaseTermMs: LEASE_TERM_MS,
      crc32: nodeCrc32,
      buildVersion: 'test',
      limits: LIMITS,
    });
    const incarnation: Incarnation = {
      core,
      pendingReplies: new Map(),
      disk: [],
      isWriting: false,
      view: node.durable.copy(),
    };
    node.incarnation = incarnation;
    const recovery = {
      hardState: new Map(node.hardState),
      entries: [],
      damaged: false,
      findings: [],
      suspectRanges: [],
    };
    this.#step(node, incarnation, { kind: 'start', recovery, incarnationSeed: this.random.id(8) });
    const tick = () => {
      if (node.incarnation !== incarnation) return;
      this.#step(node, incarnation, { kind: 'tick' });
      this.later(TICK_MS, tick);
    };
    this.later(TICK_MS * this.random.next(), tick);
  }

  #step(node: SimNode, incarnation: Incarnation, event: CoreEvent): void {
    if (node.incarnation !== incarnation) return;
    for (const effect of incarnation.core.step(event, this.now)) this.#execute(node, incarnation, effect);
  }

  #execute(node: SimNode, incarnation: Incarnation, effect: CoreEffect): void {
    switch (effect.kind) {
      case 'persist':
        applyHome(incarnation.view, effect.ops);
        this.#toDisk(node, incarnation, effect.ops, () => {
          for (const next of effect.whenDurable) this.#execute(node, incarnation, next);
        });
        return;
      case 'write': {
        const ops: DurableOp[] = effect.ops.map((op) => ({
          kind: 'home',
          key: op.key,
          value: op.type === 'put' ? op.value : null,
        }));
        applyHome(incarnation.view, ops);
        this.#toDisk(node, incarnation, ops, () =>
          this.#step(node, incarnation, { kind: 'written', token: effect.token }),
        );
        return;
      }
      case 'query': {
        const results = effect.queries.map((query) => incarnation.view.rangeNow(query));
        this.later(0.2, () =>
          this.#step(node, incarnation, { kind: 'query-result', token: effect.token, results }),
        );
        return;
      }
      case 'pause':
        this.later(0, () => this.#step(node, incarnation, { kind: 'resumed', token: effect.token }));
        return;
      case 'reply': {
        const onReply = incarnation.pendingReplies.get(effect.to);
        incarnation.pendingReplies.delete(effect.to);
        onReply?.(effect.reply);
        return;
      }
      case 'call': {
        const { token, peer, request } = effect;
        const onReply = (reply: NodeReply | null) =>
          this.#step(
            node,
            incarnation,
            reply === null
              ? { kind: 'peer-failed', token, message: 'no answer' }
              : { kind: 'peer-reply', token, reply: reply as PeerReply },
          );
        if (this.faults.isGossipCut === true && request.method !== 'exchangeMemory')
          this.later(PEER_TIMEOUT_MS, () => onReply(null));
        else this.#exchange(peer, request, PEER_TIMEOUT_MS, onReply);
        return;
      }
      case 'log':
        this.logs.push(
          `${this.#nowMs.toFixed(1)} ${node.nodeId} ${effect.level} ${effect.message} ${JSON.stringify(effect.fields)}`,
        );
        return;
      case 'reclaim':
      case 'nodes':
        return;
      case 'fatal':
        throw new Error(`${node.nodeId}: ${effect.message}`);
    }
  }

  #toDisk(node: SimNode, incarnation: Incarnation, ops: readonly DurableOp[], then: () => void): void {
    incarnation.disk.push({ ops, then });
    this.#writeNext(node, incarnation);
  }

  #writeNext(node: SimNode, incarnation: Incarnation): void {
    const next = incarnation.disk[0];
    if (next === undefined || incarnation.isWriting) return;
    incarnation.isWriting = true;
    this.later(this.random.next(), () => {
      if (node.incarnation !== incarnation) return;
      incarnation.isWriting = false;
      incarnation.disk.shift();
      applyHome(node.durable, next.ops);
      for (const op of next.ops) {
        if (op.kind !== 'guard') continue;
        if (op.value === null) node.hardState.delete(op.key);
        else node.hardState.set(op.key, op.value.slice());
      }
      next.then();
      this.#writeNext(node, incarnation);
    });
  }

  #travel(arrive: () => void): void {
    if (this.random.chance(this.faults.loss)) return;
    this.later(0.1 + this.random.next() * this.faults.maxDelayMs, arrive);
  }

  #node(nodeId: NodeId): SimNode {
    const node = this.#nodes.get(nodeId);
    if (node === undefined) throw new Error(`no node ${nodeId}`);
    return node;
  }
}

function applyHome(store: MemoryKv, ops: readonly DurableOp[]): void {
  store.batchNow(
    ops.flatMap((op): KvOp[] => {
      if (op.kind !== 'home') return [];
      return op.value === null
        ? [{ type: 'del', key: op.key }]
        : [{ type: 'put', key: op.key, value: op.value }];
    }),
  );
}

/** A binary heap of timers, ordered by time and then by creation. */
class TimerHeap {
  readonly #heap: Timer[] = [];

  peek(): Timer | null {
    return this.#heap[0] ?? null;
  }

  push(timer: Timer): void {
    const heap = this.#heap;
    heap.push(timer);
    for (let at = heap.length - 1; at > 0; ) {
      const parent = (at - 1) >> 1;
      if (!this.#isBefore(at, parent)) break;
      this.#swap(at, parent);
      at = parent;
    }
  }

  pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    heap[0] = last;
    for (let at = 0; ; ) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < heap.length && this.#isBefore(child, least)) least = child;
      }
      if (least === at) return;
      this.#swap(at, least);
      at = least;
    }
  }

  #isBefore(a: number, b: number): boolean {
    const left = this.#heap[a] as Timer;
    const right = this.#heap[b] as Timer;
    return left.atMs < right.atMs || (left.atMs === right.atMs && left.order < right.order);
  }

  #swap(a: number, b: number): void {
    const heap = this.#heap;
    [heap[a], heap[b]] = [heap[b] as Timer, heap[a] as Timer];
  }
}
