/** The entry point of a decoder's thread. It serves one stream at a time, and works only when asked to. */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { assert } from '../../../../src/base/assert.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import { SqliteLibrary } from '../../../engine/worker/sqlite/sqlite-library.ts';
import { lowerThreadPriority } from '../../../engine/worker/thread/thread-priority.ts';
import { CatalogReader } from './catalog.ts';
import { LineProducer } from './line-producer.ts';
import {
  type DecoderOutput,
  type DecoderSetup,
  type FromDecoder,
  failureOf,
  type PagesReply,
  type ToDecoder,
} from './messages.ts';

function serve(port: MessagePort, setup: DecoderSetup, catalogs: CatalogReader): void {
  const { pagesPort, signal } = setup;
  const scratch = new ScratchSpace(setup.scratchLimits, setup.memory);
  let producer: LineProducer | null = null;
  let outputs: Iterator<DecoderOutput> | null = null;

  /** If the read fails, the main thread ends this one instead of responding. */
  const fetch = (lsn: number, pages: readonly number[]): readonly Uint8Array[] => {
    Atomics.store(signal, 0, 0);
    port.postMessage({ kind: 'read-pages', lsn, pages } satisfies FromDecoder);
    let reply = receiveMessageOnPort(pagesPort);
    for (; reply === undefined; reply = receiveMessageOnPort(pagesPort)) {
      Atomics.wait(signal, 0, 0);
      Atomics.store(signal, 0, 0);
    }
    const { bytes } = reply.message as PagesReply;
    return pages.map((_, index) => bytes.slice(index * PAGE_SIZE_BYTES, (index + 1) * PAGE_SIZE_BYTES));
  };

  port.on('message', (message: ToDecoder) => {
    try {
      // A stream that was closed in the middle of a commit may have left a scratch file open.
      if (message.kind !== 'more') outputs?.return?.();
      if (message.kind === 'start') producer = new LineProducer(message, catalogs, fetch, scratch);
      if (message.kind !== 'more') outputs = producer?.run(message) ?? null;
      const output: DecoderOutput | undefined = outputs?.next().value;
      assert(output !== undefined, 'the decoder is asked only for output that it has');
      port.postMessage(output, [output.bytes.buffer as ArrayBuffer]);
    } catch (error) {
      port.postMessage(failureOf(error));
    }
  });
}

if (parentPort !== null) {
  const port = parentPort;
  lowerThreadPriority();
  void SqliteLibrary.load().then((lib) => serve(port, workerData as DecoderSetup, new CatalogReader(lib)));
}
