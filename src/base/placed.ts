/** Puts what features add to a list of the core into the order that users see. */

export interface Placed {
  /** The name of the item that it precedes. Without it, or if the list has no such item, it goes to the end. */
  readonly before?: string | undefined;
}

/** Returns `own` with each of `added` in its place. Those with the same place keep their order. */
export function placed<Item>(
  own: readonly Item[],
  added: readonly (Item & Placed)[],
  namesOf: (item: Item) => readonly string[],
): readonly Item[] {
  const all = [...own];
  for (const item of added) {
    const { before } = item;
    const at = before === undefined ? -1 : all.findIndex((other) => namesOf(other).includes(before));
    all.splice(at < 0 ? all.length : at, 0, item);
  }
  return all;
}
