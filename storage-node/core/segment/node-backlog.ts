/** Limits the records that all segments of a node hold in memory together. */
import type { NodeContext } from './context.ts';
import type { Segment } from './segment.ts';

/**
 * Returns true if the node holds too many records, and this segment should take no more for now. A segment whose
 * backlog is less than one round always takes records, so a quiet volume does not wait for the busy ones. Records
 * that are not settled are no backlog, because only further records can settle them.
 */
export function overfillsNode({ limits, segments }: NodeContext, { held, settledLsn }: Segment): boolean {
  const { roundBytes, nodeHeldBytes } = limits;
  if (held.bytes + held.beyondBytes <= roundBytes) return false;
  let nodeBytes = 0;
  for (const segment of segments.all()) nodeBytes += segment.held.bytes + segment.held.beyondBytes;
  return nodeBytes > nodeHeldBytes && held.bytesThrough(settledLsn) + held.beyondBytes > roundBytes;
}
