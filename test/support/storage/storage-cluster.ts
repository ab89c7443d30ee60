/**
 * A cluster of real storage node cores on test disks and a test network, in one thread and without its own
 * clock. Pending work is a list of tasks. A test runs them in order, or in any seeded order that a driver
 * could produce. Links can be cut, and nodes can be crashed and restarted.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KvEntry, KvRange, Now } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ExchangeMemoryReply } from '../../../src/messages/memory.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type {
  CoreEffect,
  CoreEvent,
  JournalRecovery,
  KeyRange,
  NodeReply,
  NodeRequest,
} from '../../../storage-node/core/api/effects.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { StorageNodeCore } from '../../../storage-node/core/node.ts';
import { type CrashOptions, TestDisk } from './storage-disk.ts';

export const TEST_CLUSTER = 'testcluster00001';
export const TEST_NODES: readonly ClusterNode[] = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b'].map(
  (nodeId) => ({ nodeId: nodeId as NodeId, az: nodeId.slice(0, 3), address: `${nodeId}:7100` }),
);

export interface ClusterOptions {
  /** Returns numbers in [0, 1) that order the tasks. Without it, tasks run in arrival order. */
  readonly chance?: () => number;
  readonly limits?: Partial<CoreLimits>;
  readonly leaseTermMs?: number;
  readonly ringEntries?: number;
  readonly nodes?: readonly ClusterNode[];
  /** The nodes that every node knows from the start. Defaults to all. */
  readonly bootstrap?: readonly ClusterNode[];
  /** Disks to start from instead of empty ones. They are copied. */
  readonly disks?: ReadonlyMap<NodeId, TestDisk>;
  /** Nodes that are not started until `startFrom` is called. */
  readonly absent?: readonly NodeId[];
  /** Receives everything that a node writes to its disk, in order. */
  readonly onDisk?: (nodeId: NodeId, effect: Extract<CoreEffect, { kind: 'persist' | 'write' }>) => void;
  readonly schedule?: Schedule;
  /** Makes empty nodes refuse a cluster that was not created on them. By default, tests need not create one. */
  readonly needsCreation?: boolean;
  /** Restarts a node that stops because another process has taken its id, as a process manager would. */
  readonly restartsReplaced?: boolean;
}

/** Replaces the list of tasks and the links between nodes, for a test that has its own timers and network. */
export interface Schedule {
  task(nodeId: NodeId, kind: TaskKind, run: () => void): void;
  /** `onReply` gets null if the call fails. */
  callPeer(peer: NodeId, request: NodeRequest, onReply: (reply: NodeReply | null) => void): void;
}

export type TaskKind = 'durable' | 'query' | 'pause' | 'write' | 'deliver';

interface Task {
  readonly node: TestStorageNode;
  readonly kind: TaskKind;
  readonly run: () => void;
}

export interface FoundDisk {
  readonly entries: readonly KvEntry[];
  readonly recovery: JournalRecovery;
  readonly suspectRanges: readonly KeyRange[];
}

export interface LogLine {
  readonly node: NodeId;
  readonly level: string;
  readonly message: string;
  readonly fields: Record<string, unknown>;
}

interface TestStorageNode {
  readonly nodeId: NodeId;
  disk: TestDisk;
  core: StorageNodeCore | null;
  /** Incremented by every crash. Tasks of an earlier incarnation are dropped. */
  incarnation: number;
  starts: number;
  readonly toSync: (readonly CoreEffect[])[];
}

/** The reply on behalf of nodes that a manifest names but the test omits. */
const REMEMBERS_NOTHING: ExchangeMemoryReply = {
  incarnation: '1.absent',
  asks: null,
  recalls: { incarnation: '', segments: [], registers: [], after: '', through: '', done: true },
  refusal: null,
};
const NO_DAMAGE: JournalRecovery = { hardState: new Map(), entries: [], damaged: false, findings: [] };
/** A pump that runs more tasks than this is looping. */
const MAX_TASKS = 200_000;

export class StorageCluster {
  readonly logs: LogLine[] = [];
  /** Key ranges whose space a node asked its store to reclaim. */
  readonly reclaimed: KvRange[] = [];
  /** The number of calls between nodes so far, by method. */
  readonly callCounts = new Map<string, number>();
  nowMs = 1_000;
  /** The nodes whose journal writes are stalled: they neither finish nor fail. */
  readonly stalledDisks = new Set<NodeId>();
  private readonly options: ClusterOptions;
  private readonly nodes = new Map<NodeId, TestStorageNode>();
  private readonly cutLinks = new Set<string>();
  private tasks: Task[] = [];
  private nextReplyTo = 1;
  private readonly awaited = new Map<number, (reply: NodeReply) => void>();
  /** Pending calls between nodes, by reply id. They fail when their target goes down. */
  private readonly callsTo = new Map<
    number,
    { readonly target: TestStorageNode; readonly fail: () => void }
  >();

  constructor(options: ClusterOptions = {}) {
    this.options = options;
    for (const { nodeId } of options.nodes ?? TEST_NODES) {
      const image = options.disks?.get(nodeId);
      const disk = image?.copy() ?? new TestDisk(options.ringEntries);
      const node: TestStorageNode = { nodeId, disk, core: null, incarnation: 0, starts: 0, toSync: [] };
      this.nodes.set(nodeId, node);
      if (options.absent?.includes(nodeId) === true) continue;
      this.boot(node, image === undefined ? NO_DAMAGE : disk.crash({ chance: () => 0 }));
    }
    this.pump();
  }

  get nodeIds(): readonly NodeId[] {
    return [...this.nodes.keys()];
  }

  /** Returns the core for assertions on its state, or null while the node is crashed. */
  core(nodeId: NodeId): StorageNodeCore | null {
    return this.node(nodeId).core;
  }

  /** Returns images of all disks, taken at one moment. */
  images(): ReadonlyMap<NodeId, TestDisk> {
    return new Map(this.nodeIds.map((node) => [node, this.disk(node).copy()]));
  }

  disk(nodeId: NodeId): TestDisk {
    return this.node(nodeId).disk;
  }

  /** Sends a request, and passes any reply to `onReply`. Returns the request's id. */
  send<M extends StorageNodeMethod>(
    nodeId: NodeId,
    method: M,
    body: StorageNodeMethods[M]['request'],
    onReply: (reply: StorageNodeMethods[M]['reply']) => void,
  ): number {
    const to = this.nextReplyTo++;
    const node = this.node(nodeId);
    this.awaited.set(to, (reply) => onReply(reply.body as StorageNodeMethods[M]['reply']));
    this.task(node, 'deliver', () => {
      this.step(node, { kind: 'request', replyTo: to, request: { method, body } as NodeRequest });
    });
    return to;
  }

  /** Sends a request and runs all tasks. Returns null if the reply is held back or the node is down. */
  call<M extends StorageNodeMethod>(
    nodeId: NodeId,
    method: M,
    body: StorageNodeMethods[M]['request'],
  ): StorageNodeMethods[M]['reply'] | null {
    let response: StorageNodeMethods[M]['reply'] | null = null;
    this.send(nodeId, method, body, (reply) => {
      response = reply;
    });
    this.pump();
    return response;
  }

  /** Like `call`, but throws if there is no reply. */
  ask<M extends StorageNodeMethod>(
    nodeId: NodeId,
    method: M,
    body: StorageNodeMethods[M]['request'],
  ): StorageNodeMethods[M]['reply'] {
    const reply = this.call(nodeId, method, body);
    if (reply === null) throw new Error(`${nodeId} did not answer ${method}`);
    return reply;
  }

  /** Delivers an event that the driver itself would generate. */
  inject(nodeId: NodeId, event: Extract<CoreEvent, { kind: 'disk' | 'shortage' | 'tick' }>): void {
    this.step(this.node(nodeId), event);
  }

  /** Runs tasks until none can run. */
  pump(): void {
    for (let count = 0; this.runOne(); count += 1) {
      if (count > MAX_TASKS) throw new Error('the cluster does not come to rest');
    }
  }

  /** Runs one task. Returns false if none can run. */
  runOne(): boolean {
    const runnable = this.tasks.filter(
      (task) => task.kind !== 'durable' || !this.stalledDisks.has(task.node.nodeId),
    );
    if (runnable.length === 0) return false;
    const { chance } = this.options;
    const task = runnable[chance === undefined ? 0 : Math.floor(chance() * runnable.length)] as Task;
    this.tasks.splice(this.tasks.indexOf(task), 1);
    task.run();
    return true;
  }

  get hasTasks(): boolean {
    return this.tasks.length > 0;
  }

  /** Advances time in ticks. If `pump` is false, the tasks are left for `runOne`. */
  advance(ms: number, { pump = true }: { readonly pump?: boolean } = {}): void {
    const tickMs = 50;
    for (let passed = 0; passed < ms; passed += tickMs) {
      this.nowMs += Math.min(tickMs, ms - passed);
      for (const node of this.nodes.values()) if (node.core !== null) this.step(node, { kind: 'tick' });
      if (pump) this.pump();
    }
  }

  cut(a: NodeId, b: NodeId): void {
    this.cutLinks.add(link(a, b));
  }

  heal(): void {
    this.cutLinks.clear();
  }

  crash(nodeId: NodeId): void {
    const node = this.node(nodeId);
    node.core = null;
    node.incarnation += 1;
    node.toSync.length = 0;
    for (const [to, { target, fail }] of this.callsTo) {
      if (target !== node) continue;
      this.callsTo.delete(to);
      fail();
    }
  }

  /** Restarts a node from what its disk kept, which by default is everything. */
  restart(
    nodeId: NodeId,
    {
      suspectRanges = [],
      ...crash
    }: Partial<CrashOptions> & { readonly suspectRanges?: readonly KeyRange[] } = {},
  ): void {
    const node = this.node(nodeId);
    if (node.core !== null) this.crash(nodeId);
    this.boot(node, node.disk.crash({ chance: () => 0, ...crash }), suspectRanges);
  }

  /** Starts a node from the contents of another kind of disk, such as real files. */
  startFrom(nodeId: NodeId, found: FoundDisk): void {
    const node = this.node(nodeId);
    this.crash(nodeId);
    node.disk = TestDisk.of(found.entries, found.recovery);
    this.boot(node, found.recovery, found.suspectRanges);
  }

  /** Restarts a node on an empty disk. */
  wipe(nodeId: NodeId): void {
    this.putBack(nodeId, new TestDisk(this.options.ringEntries));
  }

  /** Crashes the node and restarts it on an old image of its disk. */
  putBack(nodeId: NodeId, image: TestDisk): void {
    this.crash(nodeId);
    this.node(nodeId).disk = image.copy();
    this.restart(nodeId);
  }

  private node(nodeId: NodeId): TestStorageNode {
    const node = this.nodes.get(nodeId);
    if (node === undefined) throw new Error(`no node ${nodeId}`);
    return node;
  }

  private boot(
    node: TestStorageNode,
    recovery: JournalRecovery,
    suspectRanges: readonly KeyRange[] = [],
  ): void {
    const { leaseTermMs = 500, limits = {}, nodes = TEST_NODES } = this.options;
    const az = nodes.find((member) => member.nodeId === node.nodeId)?.az ?? '';
    node.starts += 1;
    node.core = new StorageNodeCore({
      nodeId: node.nodeId,
      az,
      peers: this.options.bootstrap ?? nodes,
      leaseTermMs,
      limits,
      crc32: nodeCrc32,
      buildVersion: 'test',
    });
    if (this.options.needsCreation !== true) node.core.whyNoMember = () => null;
    const incarnationSeed = `${node.nodeId}.${node.starts}`;
    this.step(node, { kind: 'start', recovery: { ...recovery, suspectRanges }, incarnationSeed });
  }

  get now(): Now {
    return { monotonicMs: this.nowMs, wallMicros: Math.round(this.nowMs * 1_000) };
  }

  private step(node: TestStorageNode, event: CoreEvent): void {
    if (node.core === null) return;
    for (const effect of node.core.step(event, this.now)) this.carry(node, effect);
  }

  private carry(node: TestStorageNode, effect: CoreEffect): void {
    switch (effect.kind) {
      case 'persist':
        this.options.onDisk?.(node.nodeId, effect);
        node.disk.persist(effect);
        node.toSync.push(effect.whenDurable);
        this.task(node, 'durable', () => {
          node.disk.syncOne();
          for (const after of node.toSync.shift() ?? []) this.carry(node, after);
        });
        return;
      case 'write':
        this.options.onDisk?.(node.nodeId, effect);
        this.task(node, 'write', () => {
          node.disk.write(effect.ops);
          if (effect.isDurable) node.disk.sync();
          this.step(node, { kind: 'written', token: effect.token });
        });
        return;
      case 'query':
        this.task(node, 'query', () => {
          const results = node.disk.query(effect.queries);
          this.step(node, { kind: 'query-result', token: effect.token, results });
        });
        return;
      case 'pause':
        this.task(node, 'pause', () => this.step(node, { kind: 'resumed', token: effect.token }));
        return;
      case 'reply': {
        const onReply = this.awaited.get(effect.to);
        this.awaited.delete(effect.to);
        onReply?.(effect.reply);
        return;
      }
      case 'call':
        this.callPeer(node, effect);
        return;
      case 'log':
        this.logs.push({
          node: node.nodeId,
          level: effect.level,
          message: effect.message,
          fields: effect.fields ?? {},
        });
        return;
      case 'reclaim':
        this.reclaimed.push(...effect.ranges);
        return;
      case 'nodes':
        return;
      case 'fatal':
        if (effect.code !== 'DEPOSED' || this.options.restartsReplaced !== true)
          throw new Error(`${node.nodeId}: ${effect.code} ${effect.message}`);
        this.task(node, 'pause', () => this.restart(node.nodeId));
    }
  }

  private callPeer(node: TestStorageNode, effect: Extract<CoreEffect, { kind: 'call' }>): void {
    const { token, peer, request } = effect;
    this.callCounts.set(request.method, (this.callCounts.get(request.method) ?? 0) + 1);
    const fail = () => {
      this.task(node, 'deliver', () =>
        this.step(node, { kind: 'peer-failed', token, message: 'not reached' }),
      );
    };
    if (this.options.schedule !== undefined) {
      const { incarnation } = node;
      this.options.schedule.callPeer(peer, request, (reply) => {
        if (node.incarnation !== incarnation) return;
        if (reply === null) fail();
        else this.step(node, { kind: 'peer-reply', token, reply: reply as never });
      });
      return;
    }
    const target = this.nodes.get(peer);
    if (target === undefined && request.method === 'exchangeMemory') {
      const body = REMEMBERS_NOTHING;
      this.task(node, 'deliver', () =>
        this.step(node, { kind: 'peer-reply', token, reply: { method: 'exchangeMemory', body } }),
      );
      return;
    }
    if (target === undefined || target.core === null || this.cutLinks.has(link(node.nodeId, peer))) {
      fail();
      return;
    }
    const to = this.nextReplyTo++;
    this.callsTo.set(to, { target, fail });
    this.awaited.set(to, (reply) => {
      this.callsTo.delete(to);
      this.task(node, 'deliver', () => {
        if (this.cutLinks.has(link(node.nodeId, peer))) {
          this.step(node, { kind: 'peer-failed', token, message: 'lost' });
        } else {
          this.step(node, { kind: 'peer-reply', token, reply: reply as never });
        }
      });
    });
    this.task(target, 'deliver', () => this.step(target, { kind: 'request', replyTo: to, request }));
  }

  private task(node: TestStorageNode, kind: TaskKind, run: () => void): void {
    const { incarnation } = node;
    const runIfAlive = (): void => {
      if (node.incarnation === incarnation) run();
    };
    if (this.options.schedule === undefined) this.tasks.push({ node, kind, run: runIfAlive });
    else this.options.schedule.task(node.nodeId, kind, runIfAlive);
  }
}

function link(a: NodeId, b: NodeId): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`;
}
