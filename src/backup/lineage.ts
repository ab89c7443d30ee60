/**
 * Tells the backups of a cluster from those of its copies, which have the same ids. A *lineage* is one continuation of
 * the cluster's disks, and has its own objects in the store. Each compute node leaves *footprints* in the store, and a
 * cluster that finds one which its disks do not remember begins a new lineage. Nothing here says which lineage is the
 * original, because a copy looks just like a cluster whose disks were all put back from older images.
 *
 * Invariants
 * 1. A footprint is in the cluster's register before it is in the store.
 * 2. A lineage shares the past of the one that it left, but only up to a time at which their disks were still the same.
 */
import { sortable } from './piece.ts';

export interface Lineage {
  /** It is 0 for the first lineage. Any other is also the generation of the lineage's backups. */
  readonly number: number;
  readonly parent: number;
  readonly partedAtMicros: number;
}

export interface Footprint extends Lineage {
  /** Counts the footprints that the cluster's disks have seen. */
  readonly sequence: number;
  readonly atMicros: number;
  readonly token: string;
  /** The retention period of the node that left it. */
  readonly keepMs: number;
}

/** The cluster's register: its newest footprint, and the tokens of those before it, newest first. */
export interface LineageValue extends Omit<Footprint, 'keepMs'> {
  /** The last cluster name that a compute node had, or ''. */
  readonly clusterName: string;
  readonly earlierTokens: readonly string[];
}

/** Later lineages have six digits. The generations below them belong to the first lineage. */
export const MIN_LINEAGE = 100_000;
export const MAX_LINEAGE = 999_999;
/** The store keeps far fewer footprints, so an older one is left over from a failed deletion. */
export const REMEMBERED_TOKENS = 64;
const NAME = /^(\d+)_(\d+)_(\d+)_(\d+)_(\d+)_(\d+)_([0-9a-z]+)$/;
const SUFFIX = /_[1-9]\d{5}$/;

export const NO_FOOTPRINT: LineageValue = {
  ...{ number: 0, parent: 0, partedAtMicros: 0 },
  ...{ sequence: 0, atMicros: 0, token: '', earlierTokens: [], clusterName: '' },
};

export function footprintName(footprint: Footprint): string {
  const { sequence, atMicros, keepMs, token } = footprint;
  return [footprintStem(footprint, sequence), atMicros, Math.ceil(keepMs), token].join('_');
}

/** Names sort by lineage, and within one by sequence. The stem sorts just before the footprints with that sequence. */
export function footprintStem({ number, parent, partedAtMicros }: Lineage, sequence: number): string {
  return [number, parent, partedAtMicros, sortable(sequence)].join('_');
}

export function parseFootprint(name: string): Footprint | null {
  const match = NAME.exec(name);
  if (match === null) return null;
  const [number = 0, parent = 0, partedAtMicros = 0, sequence = 0, atMicros = 0, keepMs = 0] = match
    .slice(1)
    .map(Number);
  return { number, parent, partedAtMicros, sequence, atMicros, keepMs, token: match[7] as string };
}

/** Returns true if other disks have left the footprint in this lineage. `own` must have been read after it. */
export function isForeign({ number, sequence, token }: Footprint, own: LineageValue): boolean {
  if (number !== own.number) return false;
  const remembered = [own.token, ...own.earlierTokens];
  return own.sequence - sequence < remembered.length && remembered[own.sequence - sequence] !== token;
}

export function withFootprint(own: LineageValue, token: string, atMicros: number): LineageValue {
  const earlierTokens = [own.token, ...own.earlierTokens].slice(0, REMEMBERED_TOKENS);
  return { ...own, sequence: own.sequence + 1, atMicros, token, earlierTokens };
}

export function lineageOfGeneration(generation: number): number {
  return generation < MIN_LINEAGE ? 0 : generation;
}

/** Returns the id under which the lineage appears in the store, like a cluster of its own. */
export function lineageId(clusterId: string, number: number): string {
  return number === 0 ? clusterId : `${clusterId}_${number}`;
}

export function clusterOfLineage(id: string): string {
  return id.replace(SUFFIX, '');
}

/** Returns the id that selects only this lineage. The first one's own id is a prefix of all the others. */
export function exactId(id: string): string {
  return SUFFIX.test(id) ? id : `${id}_0`;
}

/** Returns the newest footprint of each lineage, by its number. */
export function newestFootprints(footprints: readonly Footprint[]): ReadonlyMap<number, Footprint> {
  return new Map(footprints.toSorted((a, b) => a.atMicros - b.atMicros).map((one) => [one.number, one]));
}

/** Returns, for each earlier lineage of `number`, the time up to which its past is that of `number` too. */
export function sharedPast(
  lineages: ReadonlyMap<number, Lineage>,
  number: number,
): ReadonlyMap<number, number> {
  const shared = new Map<number, number>();
  let untilMicros = Number.POSITIVE_INFINITY;
  for (let at = lineages.get(number); at !== undefined && at.number !== 0; at = lineages.get(at.parent)) {
    if (shared.has(at.parent)) break;
    untilMicros = Math.min(untilMicros, at.partedAtMicros);
    shared.set(at.parent, untilMicros);
  }
  return shared;
}

/** Returns the latest retention horizon that leaves later lineages the past which they share with `number`. */
export function horizonForOthers(
  footprints: readonly Footprint[],
  number: number,
  nowMicros: number,
): number {
  const lineages = newestFootprints(footprints);
  const horizons = [...lineages.values()].flatMap((other) => {
    const horizonMicros = nowMicros - other.keepMs * 1_000;
    return horizonMicros < (sharedPast(lineages, other.number).get(number) ?? horizonMicros)
      ? horizonMicros
      : [];
  });
  return Math.min(...horizons);
}
