/** Walks through a storage node's segments without keeping more than one page of them in memory. */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import {
  SEGMENTS_PER_STATUS,
  type SegmentStatus,
  type StatusRequest,
} from '../../../../src/messages/status.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';

/** Returns false if the node did not list all requested segments. The timeout applies to each page. */
export async function visitSegments(
  client: StorageNodeClient | undefined,
  request: Pick<StatusRequest, 'clusterId' | 'onlyVolume'>,
  timeoutMs: number,
  visit: (segment: SegmentStatus) => void,
): Promise<boolean> {
  let incarnation: string | undefined;
  let fromSegment = 0;
  do {
    const page = await client
      ?.call('status', { ...request, fromSegment, maxSegments: SEGMENTS_PER_STATUS }, { timeoutMs })
      .catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        return undefined;
      });
    incarnation ??= page?.incarnation;
    if (page?.refusal !== null || page.incarnation !== incarnation) return false;
    // The first release ignores `onlyVolume`.
    for (const segment of page.segments)
      if ((request.onlyVolume ?? segment.volume) === segment.volume) visit(segment);
    fromSegment = page.nextSegment ?? 0;
  } while (fromSegment !== 0);
  return true;
}
