/** Decides from the listed manifests which volumes a drain must visit, and in which order. No volume is opened for that. */
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import type { ManifestValue, PgConfig } from '../../src/register/values.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';

export interface ListedVolume {
  /** The name under which the volume is visited and reported. */
  readonly label: string;
  readonly record: Pick<NamedVolume, 'volume' | 'registerMembers'>;
  /** Null if the listing could not prove a value, as while the writer changes it. */
  readonly manifest: Pick<ManifestValue, 'pgs' | 'runs'> | null;
}

export interface PlannedVolume {
  readonly label: string;
  /** The number of segments that are expected to move. */
  readonly segments: number;
  /** True if the volume's name leads to registers on the node. */
  readonly hasRegisters: boolean;
}

/**
 * Returns groups of volumes, each of which must be done before the next begins. Clones precede their parents: one that
 * was never opened has no segments yet, so until its visit, its members would not keep the parent's pages for it.
 */
export function planMoves(
  volumes: readonly ListedVolume[],
  leaving: NodeId,
): readonly (readonly PlannedVolume[])[] {
  const heights = heightsOf(volumes);
  const groups: PlannedVolume[][] = [];
  for (const { label, record, manifest } of volumes) {
    const segments = manifest?.pgs.filter((config) => isKeptBy(config, leaving)).length ?? 0;
    const hasRegisters = record.registerMembers.includes(leaving);
    if (manifest !== null && segments === 0 && !hasRegisters) continue;
    const height = heights.get(record.volume) ?? 0;
    groups[height] ??= [];
    groups[height].push({ label, segments, hasRegisters });
  }
  return Object.values(groups);
}

export function isKeptBy({ members, proposed }: PgConfig, node: NodeId): boolean {
  return members.includes(node) || proposed?.includes(node) === true;
}

/** Returns the length of the longest chain of clones below each parent. */
function heightsOf(volumes: readonly ListedVolume[]): ReadonlyMap<VolumeId, number> {
  const parents = new Map<VolumeId, VolumeId>();
  for (const { record, manifest } of volumes) {
    const parent = manifest?.runs[0]?.parent?.volume ?? record.volume;
    if (parent !== record.volume) parents.set(record.volume, parent);
  }
  const heights = new Map<VolumeId, number>();
  for (const first of parents.values()) {
    let parent: VolumeId | undefined = first;
    for (let height = 1; parent !== undefined && height > (heights.get(parent) ?? 0); height += 1) {
      heights.set(parent, height);
      parent = parents.get(parent);
    }
  }
  return heights;
}
