/** Decides from a storage node's status whether it counts toward quorums. */
import { incarnationCounter } from '../log/incarnation.ts';
import type { StatusReply } from './status.ts';

/** Returns the reason why the node does not vote yet, or null if it does. */
export function whyNotVoting({ incarnation, segments }: StatusReply): string | null {
  if (incarnationCounter(incarnation) === 0) return 'too few of its peers have responded';
  const unfit = segments.filter(({ isBase, quarantined, hydrated }) => !isBase && (quarantined || !hydrated));
  return unfit.length > 0 ? `it is copying ${unfit.length} of its ${segments.length} segments` : null;
}
