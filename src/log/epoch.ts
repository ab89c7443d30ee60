/**
 * An epoch identifies one writer's tenure of a volume. It is a pair (number, writer id), ordered by number
 * and then by id. Every takeover attempt draws a new random id, so two attempts never share an epoch. Epochs
 * also serve as the ballots of registers (src/register).
 */

export interface Epoch {
  readonly number: number;
  readonly writerId: string;
}

/** Sorts below every real epoch. It is the initial promise of a node that has made none. */
export const NO_EPOCH: Epoch = { number: 0, writerId: '' };

export function compareEpochs(a: Epoch, b: Epoch): number {
  if (a.number !== b.number) return a.number < b.number ? -1 : 1;
  if (a.writerId === b.writerId) return 0;
  return a.writerId < b.writerId ? -1 : 1;
}

export function sameEpoch(a: Epoch, b: Epoch): boolean {
  return a.number === b.number && a.writerId === b.writerId;
}

export function formatEpoch(epoch: Epoch): string {
  return `${epoch.number}.${epoch.writerId}`;
}
