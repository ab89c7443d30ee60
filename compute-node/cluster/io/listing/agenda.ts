/** Orders background work on many volumes, so that a volume costs nothing until its turn. */

interface Item<Key> {
  readonly key: Key;
  readonly due: number;
}

/** Keeps one due time for each key, in a binary heap. */
export class Agenda<Key> {
  readonly #heap: Item<Key>[] = [];
  readonly #indexes = new Map<Key, number>();

  get first(): Key | undefined {
    return this.#heap[0]?.key;
  }

  set(key: Key, due: number): void {
    this.#settle({ key, due }, this.#indexes.get(key) ?? this.#heap.length);
  }

  /** Like `set`, but keeps an earlier time. */
  advance(key: Key, due: number): void {
    const index = this.#indexes.get(key);
    if (index === undefined || due < this.#heap[index]!.due) this.set(key, due);
  }

  delete(key: Key): void {
    const index = this.#indexes.get(key);
    if (index === undefined) return;
    this.#indexes.delete(key);
    const last = this.#heap.pop()!;
    if (index < this.#heap.length) this.#settle(last, index);
  }

  /** Removes and yields the keys that are due at `now`, earliest first. */
  *takeDue(now: number): Generator<Key> {
    for (let item = this.#heap[0]; item !== undefined && item.due <= now; item = this.#heap[0]) {
      this.delete(item.key);
      yield item.key;
    }
  }

  /** Moves the item up or down from `from` to where it belongs. */
  #settle(item: Item<Key>, from: number): void {
    const dueAt = (at: number): number => this.#heap[at]?.due ?? Number.POSITIVE_INFINITY;
    let index = from;
    for (;;) {
      const parent = (index - 1) >> 1;
      const child = 2 * index + (dueAt(2 * index + 2) < dueAt(2 * index + 1) ? 2 : 1);
      const rises = index > 0 && dueAt(parent) > item.due;
      if (!rises && dueAt(child) >= item.due) break;
      const next = rises ? parent : child;
      this.#put(this.#heap[next]!, index);
      index = next;
    }
    this.#put(item, index);
  }

  #put(item: Item<Key>, index: number): void {
    this.#heap[index] = item;
    this.#indexes.set(item.key, index);
  }
}

/** Returns the first `count` keys and moves them to the end, so that repeated calls return all keys in turn. */
export function rotate<Key>(keys: Set<Key>, count: number): Key[] {
  const taken: Key[] = [];
  for (const key of keys) if (taken.push(key) === count) break;
  for (const key of taken) {
    keys.delete(key);
    keys.add(key);
  }
  return taken;
}
