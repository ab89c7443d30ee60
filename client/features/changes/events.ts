/** Adapts a change stream of the in-process compute node to an iterator of events. */
import type { ContinuedStream } from '../../../compute-node/features/changes/switches.ts';
import type { ChangeEvent } from '../../../compute-node/features/changes/format/events.ts';
import { parseLines } from '../../../compute-node/features/changes/format/parse-lines.ts';
import { awaited } from '../../../src/adapters/guest.ts';
import { toClientError } from '../../convert-errors.ts';

/** Opens the stream at the first `next`. The iteration ends without an error when one of `signals` aborts. */
export function changeEvents(
  open: () => Promise<ContinuedStream>,
  signals: readonly AbortSignal[],
): AsyncIterableIterator<ChangeEvent> {
  const left = new AbortController();
  const events = eventsOf(open, [...signals, left.signal]);
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    next: () => events.next(),
    // A generator's own `return` would wait for a pending `next`, and so for the next event.
    return: () => {
      left.abort();
      return events.return(undefined);
    },
  };
}

async function* eventsOf(
  open: () => Promise<ContinuedStream>,
  signals: readonly AbortSignal[],
): AsyncGenerator<ChangeEvent, undefined> {
  const isAborted = (): boolean => signals.some(({ aborted }) => aborted);
  let stream: ContinuedStream | undefined;
  const close = (): void => void stream?.close();
  for (const signal of signals) signal.addEventListener('abort', close);
  try {
    stream = await awaited(open());
    const chunks = stream[Symbol.asyncIterator]();
    while (!isAborted()) {
      const { done, value } = await awaited(chunks.next());
      if (done === true) return;
      for (const event of parseLines<ChangeEvent>(value)) {
        if (isAborted()) return;
        yield event;
      }
    }
  } catch (error) {
    if (stream === undefined || !isAborted()) throw toClientError(error);
  } finally {
    for (const signal of signals) signal.removeEventListener('abort', close);
    await awaited(stream?.close() ?? Promise.resolve());
  }
}
