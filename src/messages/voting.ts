/** Decides from a storage node's status whether it counts toward quorums. */
import { incarnationCounter } from '../log/incarnation.ts';
import { totalsOf } from './segment-totals.ts';
import type { StatusReply } from './status.ts';

/** Describes a node's hung disk, or returns null if its disk responds. */
export function hungDiskText({ diskHungMs = 0 }: Pick<StatusReply, 'diskHungMs'>): string | null {
  return diskHungMs > 0 ? `its disk has been hung for ${Math.round(diskHungMs / 1_000)} s` : null;
}

/** Describes an id that two processes have, or returns null. */
export function runsTwiceText({ runsTwice, incarnation }: StatusReply): string | null {
  if (runsTwice !== true) return null;
  return `its id runs twice: ${incarnationCounter(incarnation) === 0 ? 'this process has been replaced' : 'the machine that it replaced is still on'}`;
}

/** Returns the reason why the node does not vote yet, or null if it does. */
export function whyNotVoting(status: StatusReply): string | null {
  const hung = hungDiskText(status);
  if (hung !== null) return hung;
  if (incarnationCounter(status.incarnation) === 0) {
    const lack = status.isRepairing === true ? 'it lost data, and too few of its peers are intact' : null;
    return runsTwiceText(status) ?? lack ?? 'too few of its peers have responded';
  }
  const { segments, notVoting } = totalsOf(status);
  if (notVoting > 0) return `it is copying ${notVoting} of its ${segments} segments`;
  if (status.isCopyingMetadata === true) return "it is copying the cluster's metadata";
  return status.isRepairing === true ? 'it is copying its registers' : null;
}

/** A node that has lost its data may not know yet which segments it lacks. */
export function mayVote({ refusal, diskHungMs, isRepairing, incarnation }: StatusReply): boolean {
  return refusal === null && !diskHungMs && isRepairing !== true && incarnationCounter(incarnation) > 0;
}

export function mayVoteOnMetadata(status: StatusReply): boolean {
  return mayVote(status) && status.isCopyingMetadata !== true;
}
