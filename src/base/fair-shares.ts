/**
 * The rule for everything that the volumes of a compute node share. A lone volume may use all of a resource. When that
 * runs out, the largest holder gives way: it is refused if it asks for more, and loses something if a smaller one asks.
 */

/** Returns the holder for NAME or NAME@WHEN. A volume's points in time count as the volume. */
export function holderOf(volume: string): string {
  const at = volume.indexOf('@');
  return at < 0 ? volume : volume.slice(0, at);
}

/** Returns true if the largest holder gives way to one that would then have `wanted`. So equals do not evict each other. */
export function givesWay(largest: number, wanted: number): boolean {
  return largest > wanted;
}

export interface Holding<Item> {
  readonly holder: string;
  amount: number;
  /** The amount of each item, oldest first. */
  readonly items: Map<Item, number>;
}

/** Counts who holds how much of one resource. */
export class Shares<Item> {
  readonly #byHolder = new Map<string, Holding<Item>>();
  readonly #byItem = new Map<Item, Holding<Item>>();
  #total = 0;

  /** Counts each item once. */
  static of<Item>(items: Iterable<Item>, holder: (item: Item) => string): Shares<Item> {
    const shares = new Shares<Item>();
    for (const item of items) shares.set(item, holder(item));
    return shares;
  }

  get total(): number {
    return this.#total;
  }

  get holders(): number {
    return this.#byHolder.size;
  }

  items(): IterableIterator<Item> {
    return this.#byItem.keys();
  }

  holdingOf(item: Item): Holding<Item> | undefined {
    return this.#byItem.get(item);
  }

  heldBy(holder: string): number {
    return this.#byHolder.get(holder)?.amount ?? 0;
  }

  set(item: Item, holder: string, amount = 1): void {
    this.delete(item);
    const holding = this.#byHolder.get(holder) ?? { holder, amount: 0, items: new Map() };
    if (holding.items.size === 0) this.#byHolder.set(holder, holding);
    this.#byItem.set(item, holding);
    holding.items.set(item, amount);
    holding.amount += amount;
    this.#total += amount;
  }

  delete(item: Item): void {
    const holding = this.#byItem.get(item);
    if (holding === undefined) return;
    const amount = holding.items.get(item) ?? 0;
    this.#byItem.delete(item);
    holding.items.delete(item);
    holding.amount -= amount;
    this.#total -= amount;
    if (holding.items.size === 0) this.#byHolder.delete(holding.holder);
  }

  /** It visits all holders, so call it only when the resource has run out. */
  largest(): Holding<Item> | undefined {
    let largest: Holding<Item> | undefined;
    for (const holding of this.#byHolder.values())
      if (holding.amount > (largest?.amount ?? 0)) largest = holding;
    return largest;
  }

  /** It sorts all holders, so call it only when the resource has run out. */
  largestFirst(): Holding<Item>[] {
    return [...this.#byHolder.values()].sort((a, b) => b.amount - a.amount);
  }

  /** Returns the items that may be evicted so that `holder` gets `amount` more, oldest first. With none, refuse it. */
  victimsFor(holder: string, amount = 1): Item[] {
    const largest = this.largest();
    return largest && givesWay(largest.amount, this.heldBy(holder) + amount) ? [...largest.items.keys()] : [];
  }
}
