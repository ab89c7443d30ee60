/**
 * Notes how far the log of one volume has got, in a compute node of this process: as commits are handed over,
 * as messages leave, as nodes answer, as VDL rises. The product knows nothing of it: the way to the storage
 * nodes is an option of the compute node, and the volume's own `submit` is called through here.
 */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import { lastRecord } from '../../src/log/boxcar.ts';
import { decodeBoxcar } from '../../src/log/codec.ts';
import type { StorageNodeMethods, StreamMethod } from '../../src/messages/methods.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { VolumeLog } from '../../compute-node/log/volume-log.ts';
import { type LogProgress, Progress } from './parts.ts';

export class CommitWatch {
  #submitted = new Progress();
  #heldByOne = new Progress();
  #durable = new Progress();
  /** When each first left. Looked into afterwards, when nothing is measured. */
  #boxcars = new Map<Uint8Array, number>();

  readonly connect = (node: ClusterNode): StorageNodeClient => {
    const client = new GrpcStorageNodeClient(node);
    return {
      nodeId: client.nodeId,
      call: (method, request, options) => client.call(method, request, options),
      openStream: (method, handlers) => {
        const stream = client.openStream(method, {
          ...handlers,
          onReply: (reply) => {
            this.#onReply(reply);
            handlers.onReply(reply);
          },
        });
        return {
          get isUp() {
            return stream.isUp;
          },
          send: (request) => {
            this.#onSend(request);
            return stream.send(request);
          },
          close: () => stream.close(),
        };
      },
      close: () => client.close(),
    };
  };

  /** To be called once, before the first commit that is measured. */
  follow(volume: VolumeLog): void {
    const submit = volume.submit.bind(volume);
    volume.submit = (mtr) => {
      const submitted = submit(mtr);
      this.#submitted.note(submitted.cpl, performance.now());
      return submitted;
    };
    volume.onVdl((vdl) => this.#durable.note(vdl, performance.now()));
  }

  /** What was noted since the last time. */
  take(): LogProgress {
    const handedOver = this.#submitted;
    const heldByOne = this.#heldByOne;
    const durable = this.#durable;
    const boxcars = this.#boxcars;
    const sent = new Progress();
    for (const [bytes, atMs] of boxcars) sent.note(lastRecord(decodeBoxcar(bytes, nodeCrc32)).lsn, atMs);
    this.#submitted = new Progress();
    this.#heldByOne = new Progress();
    this.#durable = new Progress();
    this.#boxcars = new Map();
    return { handedOver, sent, heldByOne, durable };
  }

  #onSend(request: StorageNodeMethods[StreamMethod]['request']): void {
    if (!('boxcar' in request) || request.boxcar.length === 0 || this.#boxcars.has(request.boxcar)) return;
    this.#boxcars.set(request.boxcar, performance.now());
  }

  #onReply(reply: StorageNodeMethods[StreamMethod]['reply']): void {
    if ('hydrated' in reply && reply.refusal === null) this.#heldByOne.note(reply.scl, performance.now());
  }
}
