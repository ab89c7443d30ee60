/**
 * An incarnation identifies one lifetime of a storage node process, in the form `counter.seed`. The counter
 * increases on every start, and is stored in the node's hard state and by its peers. The random seed
 * distinguishes two incarnations with the same counter, as after a rollback to an old disk image.
 */

/** What a replacement adds to the counter. Its predecessor may have restarted without reaching a peer afterwards. */
export const REPLACEMENT_STEP = 1_000;

export function formatIncarnation(counter: number, seed: string): string {
  return `${counter}.${seed}`;
}

/** Returns the counter, or 0 (older than any real incarnation) if the string is malformed. */
export function incarnationCounter(incarnation: string): number {
  const [counter = ''] = incarnation.split('.', 1);
  return /^[0-9]{1,15}$/.test(counter) ? Number(counter) : 0;
}

/** Returns the seed, which identifies the incarnation even before its counter is settled. */
export function incarnationSeed(incarnation: string): string {
  return incarnation.slice(incarnation.indexOf('.') + 1);
}

/** Orders the incarnations of one node. The seed decides between two processes that have taken the same counter. */
export function isLaterIncarnation(one: string, other: string): boolean {
  if (one === other) return false;
  const counter = incarnationCounter(one);
  const order = counter - incarnationCounter(other);
  return order === 0 ? counter > 0 && one > other : order > 0;
}

/** Returns true if `one` is further ahead of the settled `other` than restarts explain. */
export function isReplacementOf(one: string, other: string): boolean {
  const counter = incarnationCounter(other);
  return counter > 0 && incarnationCounter(one) - counter > REPLACEMENT_STEP / 2;
}
