/** Storage nodes without cores, at addresses, for the rules that decide which processes talk to each other. */
import { nodeClock } from '../../../src/adapters/clock.ts';
import { createLogger } from '../../../src/adapters/logger.ts';
import { NodeClients } from '../../../src/adapters/node-clients.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { incarnationCounter, incarnationSeed } from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { IdentifyRequest } from '../../../src/messages/identity.ts';
import type { ExchangeMemoryRequest } from '../../../src/messages/memory.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { Peers } from '../../../storage-node/driver/peers.ts';

export const CLUSTER = 'ours';

/** An address such as `copy/a` belongs to the node `a`. */
export function nodeAt(address: string): ClusterNode {
  return { nodeId: address.split('/')[1] as NodeId, az: 'az1', address };
}

export interface NetProcess {
  readonly self: ClusterNode;
  readonly core: { incarnation: string; clusterId: string };
  readonly peers: Peers;
  readonly log: string[];
  /** Reports to a peer, and returns the seed of the process that heard it, or null. */
  report(peer: string): Promise<string | null>;
}

export class AddressNet {
  /** The process to which each address leads for a new connection. */
  readonly routes = new Map<string, NetProcess>();
  /** The address of every open client. */
  readonly open: string[] = [];
  readonly #stopped = new Set<NetProcess>();
  readonly #closing: (() => void)[] = [];

  /** Starts a process named `seed`. Its address leads to it, unless it is taken. */
  start(
    seed: string,
    address: string,
    list: readonly string[],
    recorded: readonly string[] = [],
    clusterId = CLUSTER,
  ): NetProcess {
    const self = nodeAt(address);
    const core = { incarnation: `1.${seed}`, clusterId };
    const log: string[] = [];
    const peers = new Peers({
      self,
      configured: list.map(nodeAt),
      recorded: [],
      connect: this.connect,
      core,
      clock: nodeClock,
      ...loggingTo(log),
    });
    peers.learn(CLUSTER, recorded.map(nodeAt));
    const report = async (peer: string): Promise<string | null> => {
      const body = { nodeId: self.nodeId, incarnation: core.incarnation } as ExchangeMemoryRequest;
      const reply = await peers.call(peer as NodeId, { method: 'exchangeMemory', body }).catch(() => null);
      return reply?.method === 'exchangeMemory' && reply.body.refusal === null
        ? incarnationSeed(reply.body.incarnation)
        : null;
    };
    const process = { self, core, peers, log, report };
    if (!this.routes.has(address)) this.routes.set(address, process);
    this.#closing.push(() => peers.close());
    return process;
  }

  stop(process: NetProcess): void {
    process.peers.close();
    this.#stopped.add(process);
    if (this.routes.get(process.self.address) === process) this.routes.delete(process.self.address);
  }

  /** Returns the clients of a compute node. `uses` gives the seed of the process that gets its calls, or null. */
  compute(list: readonly string[], recorded: readonly string[] = []) {
    const log: string[] = [];
    const nodes = new NodeClients(this.connect, list.map(nodeAt), {
      who: 'compute node c1',
      ...loggingTo(log),
    });
    const learn = (addresses: readonly string[]): void =>
      nodes.learn({ clusterId: CLUSTER, nodes: addresses.map(nodeAt) });
    learn(recorded);
    this.#closing.push(() => nodes.close());
    const uses = async (node: string): Promise<string | null> => {
      const calling = nodes.clients
        .get(node as NodeId)
        ?.call('status', { clusterId: CLUSTER }, { timeoutMs: 1_000 });
      const status = await calling?.catch(() => null);
      return status ? incarnationSeed(status.incarnation) : null;
    };
    return { nodes, learn, uses, log };
  }

  close(): void {
    for (const close of this.#closing) close();
  }

  /** A connection stays with its process for as long as that runs. */
  readonly connect = ({ nodeId, address }: ClusterNode): StorageNodeClient => {
    let connected: NetProcess | undefined;
    let isOpen = true;
    this.open.push(address);
    const call = async (method: string, request: object): Promise<object> => {
      await Promise.resolve();
      if (connected === undefined || this.#stopped.has(connected)) connected = this.routes.get(address);
      if (connected === undefined || !isOpen) throw new TidemarkError('UNAVAILABLE', `${address} is down`);
      const { core, peers } = connected;
      const { incarnation, clusterId } = core;
      if (method === 'identify') {
        const refusal = await peers.judge(request as IdentifyRequest);
        return {
          seed: incarnationSeed(incarnation),
          clusterId,
          hasIncarnation: incarnationCounter(incarnation) > 0,
          refusal,
        };
      }
      const isHeard = method !== 'exchangeMemory' || peers.mayHear(request as ExchangeMemoryRequest);
      return isHeard ? { incarnation, refusal: null } : { isCallerUnknown: true, refusal: {} };
    };
    const close = (): void => {
      if (isOpen) this.open.splice(this.open.indexOf(address), 1);
      isOpen = false;
    };
    return { nodeId, call, close } as unknown as StorageNodeClient;
  };
}

function loggingTo(log: string[]) {
  return {
    timers: nodeTimers,
    logger: createLogger({ format: 'text', level: 'warn', write: (line) => log.push(line) }),
  };
}
