/**
 * Limits disk damage to what the design tolerates: at most two nodes at a time have lost or damaged
 * acknowledged data. A third must wait until one of them is repaired.
 */
import type { SimStorageNode } from '../cluster/storage-node.ts';

export const MAX_DAMAGED = 2;

export class DamageBudget {
  readonly #damaged = new Set<SimStorageNode>();
  readonly #forGood = new Set<SimStorageNode>();

  /** Returns true, and counts the node as damaged, if it may lose data now. */
  take(node: SimStorageNode): boolean {
    for (const damaged of this.#damaged)
      if (isWhole(damaged) && !this.#forGood.has(damaged)) this.#damaged.delete(damaged);
    if (!this.#damaged.has(node) && this.#damaged.size >= MAX_DAMAGED) return false;
    this.#damaged.add(node);
    return true;
  }

  /**
   * Like `take`, for damage that may go undetected. The node counts as damaged, even if it looks intact,
   * until `met` is called.
   */
  takeForGood(node: SimStorageNode): boolean {
    if (!this.take(node)) return false;
    this.#forGood.add(node);
    return true;
  }

  /** Records that the node is down and will detect its damage at the next start. */
  met(node: SimStorageNode): void {
    this.#forGood.delete(node);
  }
}

function isWhole({ core }: SimStorageNode): boolean {
  if (core === null || !core.isReady || !core.isIntact) return false;
  for (const segment of core.segments.all())
    if (segment.quarantine !== null || segment.scl < segment.tail) return false;
  return true;
}
