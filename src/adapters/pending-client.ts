/**
 * Stands in for the client of a storage node that has not admitted this process yet (node-clients.ts). A call waits for the
 * next verdict. A stream stays down, and its owner opens another when the real client is announced.
 */
import { deadlinesOf } from '../base/deadlines.ts';
import { TidemarkError } from '../base/errors.ts';
import type { Timers } from '../env/env.ts';
import type { NodeId } from '../log/lsn.ts';
import type { StorageNodeMethods, StreamMethod, UnaryMethod } from '../messages/methods.ts';
import type { ClientStream, StorageNodeClient } from '../messages/transport.ts';

export class PendingClient implements StorageNodeClient {
  readonly nodeId: NodeId;
  readonly onOutdated: NonNullable<StorageNodeClient['onOutdated']>;
  readonly #admitted: () => Promise<StorageNodeClient>;
  readonly #timers: Timers;

  /** `admitted` rejects with the reason why the node cannot be used. */
  constructor(real: StorageNodeClient, admitted: () => Promise<StorageNodeClient>, timers: Timers) {
    this.nodeId = real.nodeId;
    this.onOutdated = (listener) => real.onOutdated?.(listener) ?? (() => undefined);
    this.#admitted = admitted;
    this.#timers = timers;
  }

  call<M extends UnaryMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    options: { readonly timeoutMs: number },
  ): Promise<StorageNodeMethods[M]['reply']> {
    const timeoutMs = options.timeoutMs * deadlinesOf(this.#timers).factor;
    return new Promise<StorageNodeClient>((resolve, reject) => {
      const timer = this.#timers.after(timeoutMs, () =>
        reject(
          new TidemarkError('TIMEOUT', `storage node ${this.nodeId}: no response within ${timeoutMs} ms`),
        ),
      );
      void this.#admitted()
        .then(resolve, reject)
        .then(() => timer.cancel());
    }).then((client) => client.call(method, request, options));
  }

  openStream<M extends StreamMethod>(method: M): ClientStream<M> {
    const send = (): never => {
      throw new TidemarkError('UNAVAILABLE', `the ${method} stream to storage node ${this.nodeId} is down`);
    };
    return { isUp: false, send, close: () => undefined };
  }

  close(): void {}
}
