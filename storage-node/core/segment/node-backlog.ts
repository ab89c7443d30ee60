/** Limits the records that all segments of a node hold in memory together. */
import { HELD_OVERDRAFT } from '../api/limits.ts';
import type { NodeContext } from './context.ts';
import type { Segment } from './segment.ts';

/**
 * Returns true if the node holds too many records, and this segment should take no more for now. A segment whose
 * backlog is less than one round may overdraw the limit, so a lightly used volume does not wait for the busy ones. Records
 * that are not settled are no backlog, because only further records can settle them.
 */
export function overfillsNode(
  { limits, segments, heldLimitBytes }: NodeContext,
  { held, settledLsn }: Segment,
): boolean {
  const { total } = segments.heldBytes;
  if (total <= heldLimitBytes) return false;
  const allowedBytes = total > heldLimitBytes * HELD_OVERDRAFT ? 0 : limits.roundBytes;
  return held.bytesThrough(settledLsn) + held.beyondBytes > allowedBytes;
}

/**
 * Returns true if a segment of a closed volume should not begin to fetch records yet. After a lost disk, thousands
 * of small backlogs would otherwise fill the memory together.
 */
export function waitsForMemory(
  { heldLimitBytes, segments, leases }: NodeContext,
  { held, volume }: Segment,
): boolean {
  if (held.bytes + held.beyondBytes > 0 || leases.primaryOf(volume) !== null) return false;
  return segments.heldBytes.total > heldLimitBytes;
}
