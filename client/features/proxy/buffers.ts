/** Limits what the whole proxy keeps in memory in order to repeat a request. */
import type { IncomingMessage } from 'node:http';
import { MIB } from '../../../src/base/limits.ts';
import { notePassing } from './small-heap.ts';

const MAX_BUFFERED_BYTES = 8 * MIB;

export class Buffers {
  bytes = 0;

  get isFull(): boolean {
    return this.bytes >= MAX_BUFFERED_BYTES;
  }
}

/** The start of a body. Its bytes count until it is disposed of. */
export class BodyStart implements Disposable {
  readonly chunks: Buffer[] = [];
  isWhole = false;
  readonly #buffers: Buffers;
  #bytes = 0;

  constructor(buffers: Buffers) {
    this.#buffers = buffers;
  }

  /** Reads until the end, `maxBytes` or the process's limit, and leaves the rest paused. Rejects if the body breaks off. */
  read(body: IncomingMessage, maxBytes: number): Promise<void> {
    const length = Number(body.headers['content-length']);
    return new Promise((resolve, reject) => {
      const take = (chunk: Buffer): void => {
        notePassing(chunk);
        this.chunks.push(chunk);
        this.#bytes += chunk.length;
        this.#buffers.bytes += chunk.length;
        if (this.#bytes === length || (this.#bytes < maxBytes && !this.#buffers.isFull)) return;
        body.off('data', take).off('end', end).pause();
        resolve();
      };
      const end = (): void => {
        this.isWhole = true;
        resolve();
      };
      body.on('data', take).on('end', end).on('error', reject);
    });
  }

  [Symbol.dispose](): void {
    this.#buffers.bytes -= this.#bytes;
  }
}
