/** A list that moves to a scratch file when its pool has no memory left. It must not change during an iteration. */
import { RecordFile } from './record-file.ts';
import { memoryOf, type Spillable, type SpillPool, type Storable } from './spill-pool.ts';

export class SpillList<T extends Storable> implements Spillable, Iterable<T> {
  readonly #pool: SpillPool;
  #items: T[] = [];
  #file: RecordFile<T> | null = null;
  #length = 0;

  constructor(pool: SpillPool) {
    this.#pool = pool;
  }

  get length(): number {
    return this.#length;
  }

  push(item: T): void {
    this.#length += 1;
    if (this.#file !== null) {
      this.#file.append(item);
      return;
    }
    this.#items.push(item);
    this.#pool.count(this, memoryOf(item));
  }

  *[Symbol.iterator](): Generator<T> {
    if (this.#file === null) yield* this.#items;
    else for (const [, item] of this.#file.records()) yield item;
  }

  spill(): void {
    this.#file = new RecordFile(this.#pool.scratch);
    for (const item of this.#items) this.#file.append(item);
    this.#items = [];
  }

  /** Frees the memory and the file, which leaves an empty list. */
  close(): void {
    this.#file?.close();
    this.#file = null;
    this.#items = [];
    this.#length = 0;
    this.#pool.release(this);
  }
}
