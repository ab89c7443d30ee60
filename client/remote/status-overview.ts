/** Requests as much of the cluster status as a person can take in. */
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import type { AdminClient } from './admin.ts';

/** An open volume takes a dozen lines. */
export const MAX_SHOWN_VOLUMES = 10;
/** During an outage the volumes cannot be counted, but a storage node's segments show that there are many. */
const MAX_SHOWN_SEGMENTS = 100;
export const ATTENTION_QUERY = { attention: true, order: 'urgency', limit: 20 } as const;

/** Returns the whole status of a small cluster, and otherwise that of the volumes that most need attention. */
export async function statusOverview(admin: AdminClient): Promise<ClusterReport> {
  const report = await admin.call('GET /-/status', { query: ATTENTION_QUERY });
  const { attention, isComplete, nodes } = report;
  if ((attention?.volumes ?? 0) > MAX_SHOWN_VOLUMES) return report;
  if (!isComplete && nodes.some(({ status }) => (status?.totals?.segments ?? 0) > MAX_SHOWN_SEGMENTS))
    return report;
  // The whole status may list the volumes from a cache, so the page decides whether the list is complete.
  return { ...(await admin.status()), attention, ...(isComplete === false && { isComplete }) };
}
