/** Orders items by their last use. It is a linked list, because a Set cannot be read from its end. */

interface Place<T> {
  readonly item: T;
  older: Place<T> | null;
  newer: Place<T> | null;
}

export class UseOrder<T> {
  readonly #places = new Map<T, Place<T>>();
  #oldest: Place<T> | null = null;
  #newest: Place<T> | null = null;

  get size(): number {
    return this.#places.size;
  }

  /** Makes the item the newest, and adds it if necessary. */
  use(item: T): void {
    if (this.#newest?.item === item) return;
    let place = this.#places.get(item);
    if (place === undefined) {
      place = { item, older: null, newer: null };
      this.#places.set(item, place);
    } else this.#unlink(place);
    place.older = this.#newest;
    place.newer = null;
    if (this.#newest === null) this.#oldest = place;
    else this.#newest.newer = place;
    this.#newest = place;
  }

  delete(item: T): void {
    const place = this.#places.get(item);
    if (place !== undefined) this.#unlink(place);
    this.#places.delete(item);
  }

  /** The order must not change during the iteration. */
  *oldestFirst(): Generator<T> {
    for (let place = this.#oldest; place !== null; place = place.newer) yield place.item;
  }

  *newestFirst(): Generator<T> {
    for (let place = this.#newest; place !== null; place = place.older) yield place.item;
  }

  #unlink({ older, newer }: Place<T>): void {
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }
}
