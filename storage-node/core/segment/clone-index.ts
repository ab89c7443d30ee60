/**
 * Indexes what the clones on this node need of their parents' segments (members/bases.ts). It follows the
 * changes of segments, so a look-up does not visit a parent's clones.
 */
import type { Lsn, NodeId, PgIndex, RunId, VolumeId } from '../../../src/log/lsn.ts';
import type { InstalledManifest } from './installed-manifest.ts';
import { hostsOf } from './manifests.ts';
import type { SegmentChanges } from './segment-sum.ts';
import type { Segment } from './segment.ts';

export interface NeededBase {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  /** The newest branch point of the local clones, and the newest run that any branch point names. */
  readonly throughLsn: Lsn;
  readonly newestRun: RunId;
  /** The nodes that host the same clones and therefore have the same base. */
  readonly hosts: readonly NodeId[];
}

/** Each map counts the branch points that have a value. */
interface Parent {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly lsns: Map<Lsn, number>;
  readonly runs: Map<RunId, number>;
  readonly hosts: Map<NodeId, number>;
  /** The newest values, or null after one of them was removed. */
  newest: { readonly lsn: number; readonly run: number } | null;
}

export class CloneIndex {
  readonly #changed: Set<Segment>;
  readonly #parents = new Map<string, Parent>();
  /** The manifest with which each clone is counted. */
  readonly #counted = new Map<Segment, InstalledManifest>();
  #affected = new Set<string>();

  constructor(table: SegmentChanges) {
    this.#changed = table.watch();
    table.onGone((segment) => this.#recount(segment, null));
  }

  /** Returns what local clones need of the segment with this name, or null if none descends from it. */
  neededOf(name: string): NeededBase | null {
    this.#follow();
    const parent = this.#parents.get(name);
    if (parent === undefined) return null;
    parent.newest ??= { lsn: highestOf(parent.lsns), run: highestOf(parent.runs) };
    const { volume, pg, newest, hosts } = parent;
    return {
      volume,
      pg,
      throughLsn: newest.lsn as Lsn,
      newestRun: newest.run as RunId,
      hosts: [...hosts.keys()],
    };
  }

  /** Returns the names of the parents and bases that changed since the last call, or whose clones did. */
  takeAffected(): ReadonlySet<string> {
    this.#follow();
    const affected = this.#affected;
    this.#affected = new Set();
    return affected;
  }

  #follow(): void {
    for (const segment of this.#changed) {
      const { name, left, manifest } = segment;
      this.#recount(segment, manifest);
      if (left?.isBase === true || this.#parents.has(name)) this.#affected.add(name);
    }
    this.#changed.clear();
  }

  #recount(segment: Segment, manifest: InstalledManifest | null): void {
    const before = this.#counted.get(segment) ?? null;
    if (manifest === before) return;
    if (manifest !== null && this.#count(segment, manifest, 1)) this.#counted.set(segment, manifest);
    else this.#counted.delete(segment);
    if (before !== null) this.#count(segment, before, -1);
  }

  /** Returns whether the manifest has a branch point in another volume. */
  #count({ volume, pg }: Segment, manifest: InstalledManifest, by: 1 | -1): boolean {
    let isClone = false;
    for (const { parent: point } of manifest.runs) {
      if (point === null || point.volume === volume) continue;
      isClone = true;
      const name = `${point.volume}/${pg}`;
      const parent = this.#parents.get(name) ?? newParent(point.volume, pg);
      const { lsns, runs, hosts, newest } = parent;
      tally(lsns, point.lsn, by);
      tally(runs, point.run, by);
      for (const host of hostsOf(manifest.value, pg)) tally(hosts, host, by);
      const isKnown = newest !== null && lsns.has(newest.lsn as Lsn) && runs.has(newest.run as RunId);
      parent.newest = isKnown
        ? { lsn: Math.max(newest.lsn, point.lsn), run: Math.max(newest.run, point.run) }
        : null;
      if (lsns.size === 0) this.#parents.delete(name);
      else this.#parents.set(name, parent);
      this.#affected.add(name);
    }
    return isClone;
  }
}

function newParent(volume: VolumeId, pg: PgIndex): Parent {
  return { volume, pg, lsns: new Map(), runs: new Map(), hosts: new Map(), newest: null };
}

function tally<Key>(counts: Map<Key, number>, key: Key, by: number): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

function highestOf(counts: ReadonlyMap<number, number>): number {
  let highest = 0;
  for (const key of counts.keys()) highest = Math.max(highest, key);
  return highest;
}
