/**
 * A `incarnation` identifies one incarnation of a compute node to storage nodes and other compute nodes, for example
 * `compute-1~4k2h9vd0`. Without the random suffix, two processes with the same name would each mistake the
 * other's volumes for their own.
 */
import type { Random } from '../../src/env/env.ts';

const INCARNATION_CHARS = 8;

export function newIncarnation(computeId: string, random: Random): string {
  return `${computeId}~${random.id(INCARNATION_CHARS)}`;
}

/** Returns the compute node's configured name, without the incarnation suffix. */
export function nameOfIncarnation(incarnation: string): string {
  return incarnation.replace(/~[0-9a-v]{8}$/, '');
}
