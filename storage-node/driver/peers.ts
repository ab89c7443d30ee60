/**
 * Connects a storage node to its peers, and keeps strangers from its core (docs/adr/0019-a-copy-is-another-cluster.md). A
 * *stranger* is a process of a copy of this cluster, or of the cluster that this one was copied from.
 *
 * Invariants
 * 1. The core hears a peer only after this node's own address for that peer has led to the calling process. A process that
 *    has since been superseded is still heard under its last incarnation, so that it learns of its successor.
 * 2. This node follows a peer to another address only on evidence of a move: the old address is silent, and the caller's
 *    configuration or a known peer connects it with this node. An empty disk is no copy, so it need not wait for silence.
 * 3. A process that was seen beside the peer whose id it has is never followed.
 * 4. A compute node is refused if this node's addresses lead to other processes than those that it uses. If only a record has
 *    led it here, this node must reach one of them, even if its own disk is empty.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { mayShareCluster, NodeClients, type Reach } from '../../src/adapters/node-clients.ts';
import type { Clock, Timers } from '../../src/env/env.ts';
import { storageNodeName } from '../../src/level/process-level.ts';
import { incarnationCounter, incarnationSeed } from '../../src/log/incarnation.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { CallingNode, IdentifyRequest, NodeProcess } from '../../src/messages/identity.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from '../../src/messages/memory.ts';
import type { Refusal } from '../../src/messages/refusal.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { PeerReply, PeerRequest } from '../core/api/effects.ts';
import { refusal } from '../core/api/refusals.ts';

/** A live peer responds within this time in any state. The core's own waits are longer. */
const CALL_TIMEOUT_MS = 2_000;
/** Vouchers that have not been reached by then count as silent. */
const VOUCHER_WAIT_MS = 500;
/** A refused process asks again every second. */
const RUNNING_FOR_MS = 10_000;
/** Bounds what callers can make this node remember. It is far above any real cluster's size. */
const MAX_CALLERS = 1_000;

export interface PeersOptions {
  readonly self: ClusterNode;
  /** The nodes that the operator has listed, which may include this one. */
  readonly configured: readonly ClusterNode[];
  /** The nodes that another process or a disk has named. Their addresses are no evidence of a move. */
  readonly recorded: readonly ClusterNode[];
  readonly connect: (node: ClusterNode) => StorageNodeClient;
  readonly core: { readonly incarnation: string; readonly clusterId: string };
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class Peers {
  readonly #options: PeersOptions;
  #connected: NodeClients | null = null;
  /** The incarnations under which each peer's present and previous process were last heard. */
  readonly #heard = new Map<NodeId, { readonly present: string; readonly previous: string }>();
  /** The seeds of the processes that ran beside a peer with their id. */
  readonly #doubles = new Set<string>();
  /** When such a process that lists this node last called, by its id. */
  readonly #doubleCalledAtMs = new Map<NodeId, number>();
  readonly #warned = new Set<string>();

  constructor(options: PeersOptions) {
    this.#options = options;
  }

  /** The first use comes from the running core. Before that, this process has no seed, and no peer could call it back. */
  get #nodes(): NodeClients {
    if (this.#connected !== null) return this.#connected;
    const { self, configured, recorded, connect, core, timers, logger } = this.#options;
    this.#connected = new NodeClients(connect, this.#others(configured), {
      timers,
      logger,
      who: storageNodeName(self.nodeId),
      self: () => ({ ...self, seed: incarnationSeed(core.incarnation), isEmpty: core.clusterId === '' }),
    });
    this.learn('', recorded);
    return this.#connected;
  }

  /** True while this process has no incarnation, because its peers reach another process with its id. */
  get isReplaced(): boolean {
    return incarnationCounter(this.#options.core.incarnation) === 0 && this.#nodes.isStranger;
  }

  /** Returns whether a second process with this id keeps asking to be admitted. */
  runsTwice(nodeId: NodeId): boolean {
    const calledAtMs = this.#doubleCalledAtMs.get(nodeId) ?? Number.NEGATIVE_INFINITY;
    return this.#options.clock.now().monotonicMs < calledAtMs + RUNNING_FOR_MS;
  }

  /** Takes addresses from the cluster register. */
  learn(clusterId: string, nodes: readonly ClusterNode[]): void {
    this.#nodes.learn({ clusterId, nodes: this.#others(nodes) });
  }

  async call(peer: NodeId, request: PeerRequest): Promise<PeerReply> {
    const send = (body: PeerRequest['body']): Promise<PeerReply['body']> => {
      const client = this.#nodes.clients.get(peer);
      if (client === undefined)
        throw new TidemarkError('UNAVAILABLE', `storage node ${peer} is not in the configuration`);
      return client.call(request.method, body, { timeoutMs: CALL_TIMEOUT_MS });
    };
    if (request.method !== 'exchangeMemory')
      return { method: request.method, body: await send(request.body) } as PeerReply;
    const exchange = async (): Promise<ExchangeMemoryReply> => {
      const reply = (await send({ ...request.body, identifies: true })) as ExchangeMemoryReply;
      if (reply.isCallerUnknown === true) this.#nodes.revoke(peer);
      return reply;
    };
    const first = await exchange();
    return { method: request.method, body: first.isCallerUnknown === true ? await exchange() : first };
  }

  /** Applies invariant 1. */
  mayHear({ nodeId, incarnation }: ExchangeMemoryRequest): boolean {
    const seed = incarnationSeed(incarnation);
    const { present = '', previous = '' } = this.#heard.get(nodeId) ?? {};
    if (this.#nodes.routeOf(nodeId)?.seed !== seed)
      return incarnationCounter(incarnation) > 0 && (incarnation === present || incarnation === previous);
    this.#heard.set(nodeId, {
      present: incarnation,
      previous: incarnationSeed(present) === seed ? previous : present,
    });
    return true;
  }

  /** Returns why the caller must not use this node, or null if it may. */
  judge(request: IdentifyRequest): Promise<Refusal | null> {
    return request.caller === null
      ? this.#judgeComputeNode(request)
      : this.#judgePeer(request.caller, request);
  }

  close(): void {
    this.#connected?.close();
  }

  async #judgePeer(caller: CallingNode, { isListed, vouchers }: IdentifyRequest): Promise<Refusal | null> {
    const { nodeId, seed, address } = caller;
    const reach = await this.#nodes.reach(caller, isListed);
    if (reach === 'reached') return null;
    const mayHaveMoved =
      reach === 'silent'
        ? !this.#doubles.has(seed) && (isListed || (await this.#count(vouchers)).reached > 0)
        : isListed && caller.isEmpty;
    if (mayHaveMoved && (await this.#follow(caller))) return null;
    const known = this.#nodes.routeOf(nodeId)?.address;
    if (known === undefined) {
      this.#warnOnce(
        `${nodeId} ${address} new`,
        `storage node ${nodeId} at ${address} is ignored until \`tidemark node add\` adds it to this cluster`,
      );
      return refusal('UNAVAILABLE', `it does not know ${nodeId} yet`);
    }
    if (reach === 'silent' && !this.#doubles.has(seed)) {
      const why = `cannot reach this process at ${known}, its address for ${nodeId}`;
      this.#warnOnce(
        `${nodeId} ${address} ${reach}`,
        `a process at ${address} calls itself ${nodeId}, and is ignored until it responds at ${known}`,
      );
      return refusal('UNAVAILABLE', `it ${why}`);
    }
    if (this.#nodes.hasAdmitted(nodeId) && this.#doubles.size < MAX_CALLERS) this.#doubles.add(seed);
    if (isListed) this.#doubleCalledAtMs.set(nodeId, this.#options.clock.now().monotonicMs);
    this.#warnOnce(
      `${nodeId} ${address} ${reach}`,
      `the id of storage node ${nodeId} runs twice: a process that gives its address as ${address} is ignored, because ${known} leads to another one. It is a copy, or a machine that was replaced`,
    );
    return refusal(
      'WRONG_CLUSTER',
      `it knows another process as ${nodeId}, at ${known}, so this one is a copy or has been replaced`,
    );
  }

  async #follow({ nodeId, az, address, seed }: CallingNode): Promise<boolean> {
    const { self, core } = this.#options;
    const known = this.#nodes.routeOf(nodeId);
    const hasRoom = known !== null || this.#nodes.clients.size < MAX_CALLERS;
    if (!hasRoom || nodeId === self.nodeId || known?.address === address) return false;
    return this.#nodes.follow({ nodeId, az, address }, seed, ({ clusterId }) =>
      mayShareCluster(clusterId, core.clusterId),
    );
  }

  async #judgeComputeNode({ who, isListed, vouchers }: IdentifyRequest): Promise<Refusal | null> {
    if (this.isReplaced)
      return refusal('WRONG_CLUSTER', 'its id runs twice: this process is a copy or has been replaced');
    const { reached, other } = await this.#count(vouchers);
    if (other > reached) {
      this.#warnOnce(
        who,
        `${who} is ignored, because it uses other storage nodes with this cluster's ids. They are a copy of this cluster, or its original`,
      );
      return refusal('WRONG_CLUSTER', 'it belongs to a copy of this cluster, or to its original');
    }
    if (isListed || reached > 0) return null;
    return refusal(
      'UNAVAILABLE',
      'it reaches none of the storage nodes that this process uses. If they have moved, restart it with --join or their new addresses',
    );
  }

  /** Counts where this node's addresses for the vouchers lead. It ends as soon as most have been reached. */
  #count(vouchers: readonly NodeProcess[]): Promise<Record<Reach, number>> {
    const counts = { reached: 0, other: 0, silent: 0 };
    const asked = vouchers.slice(0, MAX_CALLERS);
    if (asked.length === 0) return Promise.resolve(counts);
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        resolve({ ...counts });
      };
      const timer = this.#options.timers.after(VOUCHER_WAIT_MS, end);
      for (const voucher of asked)
        void this.#nodes.reach(voucher, false).then((reach) => {
          counts[reach] += 1;
          const { reached, other, silent } = counts;
          if (2 * reached > asked.length || reached + other + silent === asked.length) end();
        });
    });
  }

  #warnOnce(subject: string, message: string): void {
    if (this.#warned.has(subject) || this.#warned.size >= MAX_CALLERS) return;
    this.#warned.add(subject);
    this.#options.logger.log('warn', message);
  }

  #others(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
    return nodes.filter(({ nodeId }) => nodeId !== this.#options.self.nodeId);
  }
}
