/** The lag of a segment whose PG shares the LSNs with others. */
import { expect, it } from 'vitest';
import { BoxcarBuffer } from '../../../../../compute-node/log/write/writer-buffer.ts';
import { Lane, NodeLink } from '../../../../../compute-node/log/write/writer-lane.ts';

it.each([100, 100_000])('falls while the segment fetches %i released records from its peers', (count) => {
  const buffer = new BoxcarBuffer();
  const lane = new Lane(new NodeLink('a' as never), 0 as never, buffer, { countsFrom: 0, isHydrated: true });
  for (let n = 1; n <= count; n += 1) {
    buffer.push({ lastLsn: 10 * n, recordCount: 1, request: { boxcar: { byteLength: 1 } } } as never);
  }
  lane.beforeRelease(buffer.end);
  buffer.releaseBefore(buffer.end);
  for (const held of [0, count / 4, count - 10, count]) {
    lane.onScl({ incarnation: 'i', scl: (10 * held) as never, hydrated: true }, 0);
    const excess = lane.lagRecords((10 * count) as never) - (count - held);
    expect(excess).toBeGreaterThanOrEqual(0);
    expect(excess).toBeLessThan(count / 100);
  }
});
