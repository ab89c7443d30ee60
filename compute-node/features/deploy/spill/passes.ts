/**
 * Passes over lists and maps of any size. They run on the main thread, so they let other work run at intervals. All
 * of them skip nulls.
 */
import { setImmediate } from 'node:timers/promises';
import { KIB } from '../../../../src/base/limits.ts';
import { memoryOf, type Storable } from './spill-pool.ts';

/** A batch ends after this many items, or earlier if they are large. */
const BATCH_ITEMS = 1_000;
const BATCH_BYTES = 512 * KIB;

/** Yields no empty batch. */
export async function* batchesOf<T extends Storable>(
  items: Iterable<T | null>,
): AsyncGenerator<readonly T[]> {
  const pace = new Pace();
  let batch: T[] = [];
  for (const item of items) {
    if (item !== null) batch.push(item);
    if (!pace.endsBatch(item)) continue;
    if (batch.length > 0) yield batch;
    batch = [];
    await setImmediate();
  }
  if (batch.length > 0) yield batch;
}

/** Runs for every commit, so it avoids the cost of an asynchronous generator. */
export async function forEach<T extends Storable>(
  items: Iterable<T | null>,
  visit: (item: T) => void,
): Promise<void> {
  const pace = new Pace();
  for (const item of items) {
    if (item !== null) visit(item);
    if (pace.endsBatch(item)) await setImmediate();
  }
}

export async function every<T extends Storable>(
  items: Iterable<T | null>,
  test: (item: T) => boolean,
): Promise<boolean> {
  for await (const batch of batchesOf(items)) if (!batch.every(test)) return false;
  return true;
}

/** Yields the results of `select` that are not null, in batches. */
export async function* selected<T extends Storable, R>(
  items: Iterable<T | null>,
  select: (item: T) => R | null,
): AsyncGenerator<readonly R[]> {
  for await (const batch of batchesOf(items)) {
    const results = batch.map(select).filter((result) => result !== null);
    if (results.length > 0) yield results;
  }
}

class Pace {
  #items = 0;
  #bytes = 0;

  endsBatch(item: Storable): boolean {
    this.#items += 1;
    this.#bytes += memoryOf(item);
    if (this.#items < BATCH_ITEMS && this.#bytes < BATCH_BYTES) return false;
    this.#items = 0;
    this.#bytes = 0;
    return true;
  }
}
