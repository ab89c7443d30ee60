/**
 * A `life` identifies one incarnation of a compute node to storage nodes and other compute nodes, for example
 * `compute-1~4k2h9vd0`. Without the random suffix, two processes with the same name would each mistake the
 * other's volumes for their own.
 */
import type { Random } from '../../src/env/env.ts';

const LIFE_CHARS = 8;

export function newLife(computeId: string, random: Random): string {
  return `${computeId}~${random.id(LIFE_CHARS)}`;
}

/** Returns the compute node's configured name, without the incarnation suffix. */
export function nameOfLife(life: string): string {
  return life.replace(/~[0-9a-v]{8}$/, '');
}
