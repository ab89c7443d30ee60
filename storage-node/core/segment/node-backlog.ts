/** Limits the records that all segments of a node hold in memory together. */
import type { NodeContext } from './context.ts';
import type { Segment } from './segment.ts';

/**
 * Returns true if the node holds too many records, and this segment should take no more for now. A segment whose
 * backlog is less than one round always takes records, so a lightly used volume does not wait for the busy ones. Records
 * that are not settled are no backlog, because only further records can settle them.
 */
export function overfillsNode({ limits, segments }: NodeContext, { held, settledLsn }: Segment): boolean {
  const { roundBytes, nodeHeldBytes } = limits;
  if (held.bytes + held.beyondBytes <= roundBytes) return false;
  return (
    segments.heldBytes.total > nodeHeldBytes && held.bytesThrough(settledLsn) + held.beyondBytes > roundBytes
  );
}

/**
 * Returns true if a segment of a closed volume should not begin to fetch records yet. After a lost disk, thousands
 * of small backlogs would otherwise fill the memory together.
 */
export function waitsForMemory(
  { limits, segments, leases }: NodeContext,
  { held, volume }: Segment,
): boolean {
  if (held.bytes + held.beyondBytes > 0 || leases.primaryOf(volume) !== null) return false;
  return segments.heldBytes.total > limits.nodeHeldBytes;
}
