/** Lists all segments of a storage node in pages, because one message has room for only a few thousand. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { SEGMENTS_PER_STATUS, type StatusReply } from '../../../../src/messages/status.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';

/** Returns the node's status with all its segments, or with a refusal. The timeout applies to each page. */
export async function statusWithAllSegments(
  client: Pick<StorageNodeClient, 'call'>,
  clusterId: string,
  timeoutMs: number,
): Promise<StatusReply> {
  const pages: StatusReply[] = [];
  for (let fromSegment = 0; ; ) {
    const request = { clusterId, fromSegment, maxSegments: SEGMENTS_PER_STATUS };
    const page = await client.call('status', request, { timeoutMs });
    if (page.refusal !== null) return page;
    if (page.incarnation !== (pages[0] ?? page).incarnation)
      throw new TidemarkError(
        'UNAVAILABLE',
        `storage node ${page.nodeId} restarted while it listed its segments`,
      );
    pages.push(page);
    fromSegment = page.nextSegment ?? 0;
    if (fromSegment === 0) return { ...page, segments: pages.flatMap(({ segments }) => segments) };
  }
}
