/** A compute node's client of a `StorageCluster` in virtual time. The storage node handles each request at once. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { StorageCluster } from './storage-cluster.ts';

export interface ClientNetwork {
  /** The storage nodes that calls do not reach. */
  readonly unreachable: ReadonlySet<NodeId>;
  /** Decides when a stream comes up. */
  onOpen(goUp: () => void): void;
  /** Decides when a call is sent. */
  onCall(send: () => void, method: StorageNodeMethod, request: object): void;
  /** Decides when a reply arrives. */
  onReply(deliver: () => void, request: object, reply: object): void;
}

export function clientOf(storage: StorageCluster, nodeId: NodeId, network: ClientNetwork): StorageNodeClient {
  const send = <M extends StorageNodeMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    onReply: (reply: StorageNodeMethods[M]['reply']) => void,
  ): void => {
    storage.send(nodeId, method, request, (reply) => network.onReply(() => onReply(reply), request, reply));
    storage.pump();
  };
  return {
    nodeId,
    call: (method, request) =>
      new Promise((resolve, reject) => {
        const attempt = (): void =>
          network.unreachable.has(nodeId)
            ? reject(new TidemarkError('UNAVAILABLE', `${nodeId} is unreachable`))
            : send(method, request, resolve);
        network.onCall(attempt, method, request);
      }),
    openStream: (method, handlers) => {
      let state: 'opening' | 'up' | 'closed' = 'opening';
      network.onOpen(() => {
        if (state === 'closed') return;
        state = 'up';
        handlers.onUp();
      });
      return {
        get isUp() {
          return state === 'up';
        },
        send: (request) => {
          send(method, request, (reply) => state === 'up' && handlers.onReply(reply));
          return true;
        },
        close: () => {
          state = 'closed';
        },
      };
    },
    close: () => {},
  };
}
