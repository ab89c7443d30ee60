/** A FIFO queue without duplicates, in which every operation takes constant time. */
export class UniqueQueue<Item> {
  readonly #items = new Set<Item>();
  /** A new iterator would step over all deleted items. This one never ends, so it sees later additions. */
  readonly #oldest = this.#items.values();

  get size(): number {
    return this.#items.size;
  }

  has(item: Item): boolean {
    return this.#items.has(item);
  }

  /** An item that is already queued keeps its place. */
  add(item: Item): void {
    this.#items.add(item);
  }

  delete(item: Item): void {
    this.#items.delete(item);
  }

  take(): Item | null {
    if (this.#items.size === 0) return null;
    const item = this.#oldest.next().value as Item;
    this.#items.delete(item);
    return item;
  }

  takeUpTo(count: number): Item[] {
    return Array.from({ length: Math.min(count, this.size) }, () => this.take() as Item);
  }
}
