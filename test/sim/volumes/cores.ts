/**
 * Real storage cores with their default limits, in virtual time, and with as little around them as possible. A
 * message, a journal write and a store access each take a millisecond. Nodes start only on empty disks.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type {
  CoreEffect,
  CoreEvent,
  NodeReply,
  NodeRequest,
  PeerReply,
} from '../../../storage-node/core/api/effects.ts';
import { StorageNodeCore } from '../../../storage-node/core/node.ts';
import { TEST_NODES } from '../../support/storage/storage-cluster.ts';
import { CompactStore } from './store.ts';

export const TICK_MS = 100;
const FLUSH_MS = 50;

interface Running {
  readonly core: StorageNodeCore;
  readonly store: CompactStore;
  /** The callers that wait for this node's replies. They get null if it stops. */
  readonly callers: Map<number, (reply: NodeReply | null) => void>;
  callsInFlight: number;
}

export class Cores {
  nowMs = 0;
  /** The calls between storage nodes, and the most that one node had in flight. */
  calls = 0;
  mostCallsInFlight = 0;
  readonly #nodes = new Map<NodeId, Running>();
  readonly #stores: CompactStore[] = [];
  readonly #due = new Map<number, (() => void)[]>();
  #lastId = 0;

  get all(): readonly StorageNodeCore[] {
    return [...this.#nodes.values()].map(({ core }) => core);
  }

  core(nodeId: NodeId): StorageNodeCore {
    return (this.#nodes.get(nodeId) as Running).core;
  }

  start({ nodeId, az }: ClusterNode): void {
    const core = new StorageNodeCore({
      nodeId,
      az,
      peers: TEST_NODES,
      leaseTermMs: 500,
      crc32: nodeCrc32,
      buildVersion: 'simulated',
    });
    const node = { core, store: new CompactStore(this.#stores), callers: new Map(), callsInFlight: 0 };
    this.#nodes.set(nodeId, node);
    this.#stores.push(node.store);
    const recovery = { hardState: new Map(), entries: [], damaged: false, findings: [], suspectRanges: [] };
    this.#step(node, { kind: 'start', recovery, incarnationSeed: `start${++this.#lastId}` });
  }

  /** Stops the node and discards its disk. */
  destroy(nodeId: NodeId): void {
    const { store, callers } = this.#nodes.get(nodeId) as Running;
    this.#nodes.delete(nodeId);
    this.#stores.splice(this.#stores.indexOf(store), 1);
    for (const onReply of callers.values()) onReply(null);
    callers.clear();
  }

  /** `onReply` gets null if the node is down. */
  send<M extends StorageNodeMethod>(
    nodeId: NodeId,
    method: M,
    body: StorageNodeMethods[M]['request'],
    onReply: (reply: StorageNodeMethods[M]['reply'] | null) => void = () => {},
  ): void {
    this.#deliver(nodeId, { method, body } as NodeRequest, (reply) =>
      onReply((reply?.body ?? null) as StorageNodeMethods[M]['reply'] | null),
    );
  }

  /** Runs until the next tick has been handled. */
  tick(): void {
    for (let ms = 0; ms < TICK_MS; ms += 1) {
      this.nowMs += 1;
      for (const task of this.#due.get(this.nowMs) ?? []) task();
      this.#due.delete(this.nowMs);
    }
    for (const node of this.#nodes.values()) this.#step(node, { kind: 'tick' });
  }

  #later(task: () => void, delayMs = 1): void {
    const tasks = this.#due.get(this.nowMs + delayMs);
    if (tasks === undefined) this.#due.set(this.nowMs + delayMs, [task]);
    else tasks.push(task);
  }

  #deliver(nodeId: NodeId, request: NodeRequest, onReply: (reply: NodeReply | null) => void): void {
    this.#later(() => {
      const node = this.#nodes.get(nodeId);
      if (node === undefined) return onReply(null);
      const replyTo = ++this.#lastId;
      node.callers.set(replyTo, onReply);
      this.#step(node, { kind: 'request', replyTo, request });
    });
  }

  #step(node: Running, event: CoreEvent): void {
    if (this.#nodes.get(node.core.options.nodeId) !== node) return;
    const now = { monotonicMs: this.nowMs, wallMicros: this.nowMs * 1_000 };
    for (const effect of node.core.step(event, now)) this.#carry(node, effect);
  }

  #post(node: Running, event: CoreEvent, delayMs = 1): void {
    this.#later(() => this.#step(node, event), delayMs);
  }

  #carry(node: Running, effect: CoreEffect): void {
    const { store, callers } = node;
    switch (effect.kind) {
      case 'persist':
        for (const op of effect.ops) if (op.kind === 'home') store.set(op.key, op.value);
        for (const after of effect.whenDurable) this.#later(() => this.#carry(node, after));
        return;
      case 'write':
        for (const op of effect.ops) store.set(op.key, op.type === 'put' ? op.value : null);
        this.#post(node, { kind: 'written', token: effect.token }, effect.isDurable ? FLUSH_MS : 1);
        return;
      case 'query':
        this.#post(node, {
          kind: 'query-result',
          token: effect.token,
          results: effect.queries.map((range) => store.query(range)),
        });
        return;
      case 'pause':
        this.#post(node, { kind: 'resumed', token: effect.token });
        return;
      case 'reply':
        callers.get(effect.to)?.(effect.reply);
        callers.delete(effect.to);
        return;
      case 'call':
        this.#call(node, effect);
        return;
      case 'log':
        if (effect.level === 'error') throw new Error(`${effect.message} ${JSON.stringify(effect.fields)}`);
        return;
      case 'fatal':
        throw new Error(effect.message);
    }
  }

  #call(node: Running, { peer, request, token }: Extract<CoreEffect, { kind: 'call' }>): void {
    this.calls += 1;
    node.callsInFlight += 1;
    this.mostCallsInFlight = Math.max(this.mostCallsInFlight, node.callsInFlight);
    this.#deliver(peer, request, (reply) => {
      node.callsInFlight -= 1;
      if (reply === null) this.#post(node, { kind: 'peer-failed', token, message: `${peer} is down` });
      else this.#post(node, { kind: 'peer-reply', token, reply: reply as PeerReply });
    });
  }
}
