/** Reads the pages of resolved points in time without a SQL engine, and lists those that differ. */
import { toPageNumber } from '../../../src/log/lsn.ts';
import { seenOnlyBy } from '../../../src/timeline/ancestry.ts';
import { changedPages } from '../../log/read/io/changed-pages.ts';
import { PastLog } from '../../log/read/io/past-log.ts';
import type { ComputeContext } from '../context.ts';
import type { ResolvedPoint } from '../point-in-time-resolver.ts';
import { readManifest } from '../../cluster/io/volume-registers.ts';
import type { Lineage } from './lineage.ts';

export interface PointPages {
  /** Returns the pages in the requested order, with null for a page that was never written. */
  readPages(pages: readonly number[]): Promise<readonly (Uint8Array | null)[]>;
}

/** The log does not hold back the GC horizon, so a read rejects with GONE once the point has expired. */
export function openLog(
  { links, clock, timers, directory }: ComputeContext,
  { name, named, point, manifest, requiredScls }: ResolvedPoint,
): PastLog {
  const readMembers = async () => (await readManifest(directory.registers, named)).pgs;
  const onClosed = (): void => {};
  return new PastLog({ name, point, manifest, requiredScls, links, clock, timers, readMembers, onClosed });
}

export function pagesAt(context: ComputeContext, point: ResolvedPoint): PointPages {
  return {
    readPages: async (pages) => {
      const log = openLog(context, point);
      const versions = await log.readPages(log.vdl, pages.map(toPageNumber)).finally(() => log.close());
      return versions.map(({ data }) => (data.length === 0 ? null : data));
    },
  };
}

/** Returns the pages that have a record visible at only one of the two read points. */
export async function pagesBetween(
  { clients, clock, timers, directory }: Pick<ComputeContext, 'clients' | 'clock' | 'timers' | 'directory'>,
  lineage: Lineage,
  left: ResolvedPoint,
  right: ResolvedPoint,
): Promise<ReadonlySet<number>> {
  const options = { clients, clock, timers, clusterId: directory.cluster.clusterId };
  const [path, other] = [await lineage.pathOf(left), await lineage.pathOf(right)];
  const [ofLeft, ofRight] = await Promise.all([
    changedPages(options, left.manifest, seenOnlyBy(path, other), (pg, stretch) =>
      lineage.requiredScl(left, pg, stretch),
    ),
    changedPages(options, right.manifest, seenOnlyBy(other, path), (pg, stretch) =>
      lineage.requiredScl(right, pg, stretch),
    ),
  ]);
  return new Set<number>([...ofLeft, ...ofRight]);
}
