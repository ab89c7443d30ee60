/**
 * One network with real addresses, which a cluster shares with its copies. An address leads to the machine that listens there.
 *
 * Invariant: no storage node stores or promises anything for a process of another side. The *sides* are the original and its
 * copies.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { type Dial, type Host, SimClient } from '../world/client.ts';
import type { Links } from '../world/links.ts';
import { SimProcess } from '../world/process.ts';

/** The names of a copy's machines begin with this. */
export const COPY = 'copy-';

type Reply<M extends StorageNodeMethod> = StorageNodeMethods[M]['reply'];

/** Tells from a reply whether the node has stored or promised something. */
const CHANGES: { readonly [M in StorageNodeMethod]?: (reply: Reply<M>) => boolean } = {
  append: ({ refusal }) => refusal === null,
  heartbeat: ({ grants }) => grants.some(({ granted }) => granted),
  registerPrepare: ({ promised }) => promised,
  registerAccept: ({ accepted }) => accepted,
  fence: ({ refusal }) => refusal === null,
  install: ({ installed }) => installed,
  forget: ({ refusal }) => refusal === null,
  exchangeMemory: ({ isCallerUnknown }) => isCallerUnknown !== true,
};

/** The calls with which a newcomer copies a segment and the metadata. */
export const COPYING = { segments: ['pullPages'], metadata: ['registerList'] } as const;

export class Network {
  /** The calls of each machine that take too long. They stand for a copy of any length. */
  readonly slowCalls = new Map<SimProcess, readonly StorageNodeMethod[]>();
  slowedCalls = 0;
  readonly #linksOf: () => Links;
  readonly #machines = new Map<string, SimStorageNode>();

  constructor(linksOf: () => Links) {
    this.#linksOf = linksOf;
  }

  /** Lets the node's present address lead to it. Its earlier addresses then refuse connections. */
  plugIn(node: SimStorageNode): void {
    for (const [address, machine] of this.#machines) if (machine === node) this.#machines.delete(address);
    this.#machines.set(node.config.address, node);
  }

  readonly dial: Dial = ({ nodeId, address }, caller): StorageNodeClient => {
    const links = this.#linksOf();
    const nobody: Host = { process: new SimProcess(links.world, address), server: null };
    const host = (): Host => this.#machines.get(address) ?? nobody;
    const client = new SimClient({ nodeId, caller, host, links, tap: () => {} });
    const check = <M extends StorageNodeMethod>(method: M, reply: Reply<M>): Reply<M> => {
      const { name } = host().process;
      if (name.startsWith(COPY) !== caller.name.startsWith(COPY) && CHANGES[method]?.(reply) === true)
        if (host() !== nobody)
          links.world.violate('copy', `${name} has granted a ${method} of ${caller.name}`);
      return reply;
    };
    return {
      nodeId,
      call: (method, request, options) => {
        if (this.slowCalls.get(caller)?.includes(method) !== true)
          return client.call(method, request, options).then((reply) => check(method, reply));
        this.slowedCalls += 1;
        return timeOut(caller, Math.min(options.timeoutMs, 1_000));
      },
      openStream: (method, handlers) =>
        client.openStream(method, {
          ...handlers,
          onReply: (reply) => handlers.onReply(check(method, reply)),
        }),
      close: () => client.close(),
    };
  };
}

function timeOut(caller: SimProcess, afterMs: number): Promise<never> {
  return new Promise((_, reject) =>
    caller.after(afterMs, () => reject(new TidemarkError('TIMEOUT', 'the link is too slow'))),
  );
}
