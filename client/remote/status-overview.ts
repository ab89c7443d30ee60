/** Requests as much of the cluster status as a person can take in. */
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { matchesVolume } from '../../src/access/roles.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { AdminClient } from './admin.ts';

/** An open volume takes a dozen lines. */
export const MAX_SHOWN_VOLUMES = 10;
/** During an outage the volumes cannot be counted, but a storage node's segments show that there are many. */
const MAX_SHOWN_SEGMENTS = 100;
export const ATTENTION_QUERY = { attention: true, order: 'urgency', limit: 20 } as const;

export interface Narrowing {
  /** Returns a feature's fields of the report, without what concerns unwanted volumes. */
  readonly narrowed?: (
    report: ClusterReport,
    isWanted: (volume: string) => boolean,
  ) => Partial<ClusterReport>;
}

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

/** Returns the status of the first volumes that match a name or pattern. Rejects with VOLUME_NOT_FOUND if none does. */
export async function statusOfMatching(
  admin: AdminClient,
  pattern: string,
  parts: readonly Narrowing[],
): Promise<ClusterReport> {
  const report = await admin.call('GET /-/status', { query: { pattern, limit: MAX_SHOWN_VOLUMES } });
  if (report.volumes.length > 0 || report.isComplete === false) return narrowed(report, pattern, parts);
  throw new TidemarkError('VOLUME_NOT_FOUND', `no volume matches '${pattern}'`, {
    nextStep: 'List the volumes with .volumes.',
  });
}

/** Leaves out what concerns other volumes than those that match. */
export function narrowed(report: ClusterReport, pattern: string, parts: readonly Narrowing[]): ClusterReport {
  const { volumes, statements } = report;
  const isWanted = (name: string): boolean => matchesVolume(pattern, name);
  return {
    ...report,
    ...Object.assign({}, ...parts.map((part) => part.narrowed?.(report, isWanted))),
    volumes: volumes.filter(({ name }) => isWanted(name)),
    statements: statements.filter(({ volume }) => isWanted(volume.replace(/[~@].*$/s, ''))),
  };
}
