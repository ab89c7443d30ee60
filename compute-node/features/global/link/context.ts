/** The dependencies that the parts of a global database share. */
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { NEWEST_SQLITE_LEVEL, OLDEST_PEER_LEVEL } from '../../../../src/level/levels.ts';
import type { BulkLoader } from '../../../bulk-load/bulk-loader.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import type { VolumeModes } from '../../../volumes/modes.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import type { Regions } from './messages.ts';

export interface GlobalContext extends ComputeContext {
  /** The id of this compute node's incarnation. */
  readonly incarnation: string;
  readonly modes: VolumeModes;
  readonly bulkLoader: BulkLoader;
  readonly regions: Regions;
  readonly commitTimeoutMs: number;
  /** Returns where to put a commit of the primary region that takes this much memory, or null to keep it there. */
  readonly spillsTo: (bytes: number) => ScratchSpace | null;
  /** Makes the open volume use its stored settings. */
  readonly followSettings: (name: string) => Promise<void>;
  /** Cleans up a volume that has lost its name. */
  readonly clearAway: (named: NamedVolume) => Promise<void>;
}

/** The regions of a compute node that was started without any. */
export const NO_REGIONS: Regions = {
  own: null,
  peers: [],
  call: (_name, { to }) => Promise.reject(unknownRegion(to, 'UNAVAILABLE')),
  upload: (region) => Promise.reject(unknownRegion(region, 'UNAVAILABLE')),
  dial: (region) => Promise.reject(unknownRegion(region, 'UNAVAILABLE')),
  close: () => undefined,
};

export function unknownRegion(region: string, code: 'UNAVAILABLE' | 'BAD_REQUEST'): TidemarkError {
  return new TidemarkError(code, `this compute node has no address for region '${region}'`, {
    nextStep: `Start every compute node with --region NAME and --peer-region ${region}=URL.`,
  });
}

/** Throws BAD_REQUEST if a message that was meant for another region has arrived here. */
export function requireAddressee({ own }: Regions, to: string): void {
  if (to === own) return;
  const actual = own === null ? 'was started without --region' : `is in region '${own}'`;
  throw badRequest(`the compute node at the address of region '${to}' ${actual}`, {
    nextStep: 'Check --region and --peer-region in every region.',
  });
}

/** Throws BAD_REQUEST unless this compute node has the address of each of the regions. */
export function requireAddresses({ peers }: Regions, regions: readonly string[]): void {
  const unknown = regions.find((region) => !peers.includes(region));
  if (unknown !== undefined) throw unknownRegion(unknown, 'BAD_REQUEST');
}

/** Throws UNSUPPORTED if a region's cluster is at a level that this release no longer runs beside. */
export function requireUpgraded(region: string, level: number | undefined): void {
  if (level === undefined || level < OLDEST_PEER_LEVEL) throw notUpgraded(region);
}

/**
 * Throws UNSUPPORTED unless the region may get pages from a cluster at `ownLevel`. Below the level of the newest SQLite, it
 * may run the previous release, which would use and change their indexes with its own SQLite.
 */
export function requireSameSqlite(region: string, level: number | undefined, ownLevel: number): void {
  if (ownLevel < NEWEST_SQLITE_LEVEL || (level ?? 0) >= NEWEST_SQLITE_LEVEL) return;
  throw new TidemarkError(
    'UNSUPPORTED',
    `region '${region}' is below level ${NEWEST_SQLITE_LEVEL}, so it runs an older SQLite than the primary region`,
    { nextStep: 'Start all its processes with this release, and run `tidemark upgrade` there.' },
  );
}

export function notUpgraded(region: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', `region '${region}' is below level ${OLDEST_PEER_LEVEL}`, {
    nextStep: 'Start all its processes with release 0.9.0 or a newer one, and run `tidemark upgrade` there.',
  });
}

export function wallMsOf({ clock }: GlobalContext): number {
  return Math.floor(clock.now().wallMicros / 1_000);
}

export function notReady(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('GLOBAL_NOT_READY', message, { nextStep });
}
