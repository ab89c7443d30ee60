/** Decides from a storage node's status whether it counts toward quorums. */
import { incarnationCounter } from '../log/incarnation.ts';
import { totalsOf } from './segment-totals.ts';
import type { StatusReply } from './status.ts';

/** Returns the reason why the node does not vote yet, or null if it does. */
export function whyNotVoting(status: StatusReply): string | null {
  if (incarnationCounter(status.incarnation) === 0) return 'too few of its peers have responded';
  const { segments, notVoting } = totalsOf(status);
  if (notVoting > 0) return `it is copying ${notVoting} of its ${segments} segments`;
  return status.isRepairing === true ? 'it is copying its registers' : null;
}
