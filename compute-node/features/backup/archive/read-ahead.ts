/** Hides a store's latency by keeping several requests in flight. Results are yielded in order. */
import { deferred } from '../../../../src/base/cleanup.ts';

const IN_FLIGHT = 4;

/** Waits for all requests in flight before it ends, even after an error or an early return. */
export async function* readAhead<T, Result>(
  items: Iterable<T>,
  act: (item: T, index: number) => Promise<Result>,
  maxInFlight = IN_FLIGHT,
): AsyncGenerator<Result> {
  const inFlight: Promise<Result>[] = [];
  let index = 0;
  await using _ = deferred(() => Promise.allSettled(inFlight));
  for (const item of items) {
    const result = act(item, index++);
    // A rejection is thrown later, when this result is awaited.
    result.catch(() => undefined);
    if (inFlight.push(result) === maxInFlight) yield await (inFlight.shift() as Promise<Result>);
  }
  while (inFlight.length > 0) yield await (inFlight.shift() as Promise<Result>);
}
