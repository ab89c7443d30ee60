/** Walks through a storage node's segments without keeping more than one page of them in memory. */
import { ignoring } from '../../../../src/base/errors.ts';
import { StatusPages } from '../../../../src/messages/status-pages.ts';
import type { SegmentStatus, StatusRequest } from '../../../../src/messages/status.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';

/** Returns false if the node did not list all requested segments. The timeout applies to each page. */
export async function visitSegments(
  client: StorageNodeClient | undefined,
  request: Pick<StatusRequest, 'clusterId' | 'onlyVolume' | 'onlyVolumes'>,
  timeoutMs: number,
  visit: (segment: SegmentStatus) => void,
): Promise<boolean> {
  const only = request.onlyVolume === undefined ? request.onlyVolumes : [request.onlyVolume];
  if (only?.length === 0) return true;
  for (const pages = new StatusPages(); !pages.isComplete;) {
    const page = await client?.call('status', { ...request, ...pages.next }, { timeoutMs }).catch(ignoring());
    if (page === undefined || !pages.accept(page)) return false;
    for (const segment of page.segments) visit(segment);
  }
  return true;
}
