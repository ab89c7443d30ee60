/**
 * The roster lists the copies of a global volume, one per region. Every view carries it, and a region merges what it
 * hears into its own. Merging is independent of order, so regions that changed the roster without contact agree again.
 */
import type { Brand } from '../../../../src/base/brand.ts';
import { MAX_REGIONS } from './limits.ts';

/** Names one copy, and so one space of LSNs. A region that is detached and added again gets another id. */
export type CopyId = Brand<string, 'CopyId'>;

export interface Copy {
  readonly region: string;
  /** It is 0 for the first two copies, and otherwise above that of every earlier copy in the region. */
  readonly generation: number;
  /** Selects the keys that the region issues after its promotion (sql/advance-keys.ts). */
  readonly slot: number;
  /** The limit that applies while this is a secondary region. */
  readonly maxLagMs: number | null;
  /** A detached copy stays listed, so that an older roster cannot bring it back. */
  readonly isDetached: boolean;
}

export type Roster = readonly Copy[];

export function idOf({ region, generation }: Pick<Copy, 'region' | 'generation'>): CopyId {
  return (generation === 0 ? region : `${region}@${generation}`) as CopyId;
}

/** Returns the id of one of the first two copies. */
export function firstIdOf(region: string): CopyId {
  return idOf({ region, generation: 0 });
}

export function regionOf(id: CopyId): string {
  return id.split('@')[0] as string;
}

export function firstRoster(regions: readonly [string, string], maxLagMs: number | null): Roster {
  return regions
    .toSorted()
    .map((region, slot) => ({ region, generation: 0, slot, maxLagMs, isDetached: false }));
}

export function attached(roster: Roster): Roster {
  return roster.filter(({ isDetached }) => !isDetached);
}

export function isAttached(roster: Roster, id: CopyId): boolean {
  return roster.some((copy) => !copy.isDetached && idOf(copy) === id);
}

/** Returns the id of the region's copy, or null if it has none. */
export function copyIn(roster: Roster, region: string): CopyId | null {
  const copy = attached(roster).find((one) => one.region === region);
  return copy === undefined ? null : idOf(copy);
}

export function maxLagOf(roster: Roster, id: CopyId): number | null {
  return roster.find((copy) => idOf(copy) === id)?.maxLagMs ?? null;
}

export function newCopy(roster: Roster, region: string, maxLagMs: number | null, wallMs: number): Copy {
  const generation = Math.max(wallMs, ...roster.map((copy) => copy.generation + 1));
  return { region, generation, slot: freeSlot([...slotsOf(roster).values()]), maxLagMs, isDetached: false };
}

export function withDetached(roster: Roster, id: CopyId): Roster {
  return roster.map((copy) => (idOf(copy) === id ? { ...copy, isDetached: true } : copy));
}

/** Keeps the newer entry of each region. Returns `ours` itself if `theirs` has nothing new. */
export function merged(ours: Roster, theirs: Roster): Roster {
  const versionOf = ({ generation, isDetached }: Copy): number => 2 * generation + Number(isDetached);
  const news = theirs.filter((copy) =>
    ours.every((known) => known.region !== copy.region || versionOf(known) < versionOf(copy)),
  );
  if (news.length === 0) return ours;
  const kept = ours.filter((known) => news.every(({ region }) => region !== known.region));
  return [...kept, ...news].sort((a, b) => a.generation - b.generation || (a.region < b.region ? -1 : 1));
}

/** Returns the slot of each attached copy. If two were added with the same slot, the later one takes a free one. */
export function slotsOf(roster: Roster): ReadonlyMap<CopyId, number> {
  const copies = attached(roster);
  const slots = new Map<CopyId, number>();
  for (const copy of copies) {
    const taken = [...slots.values()];
    const spare = freeSlot([...taken, ...copies.map(({ slot }) => slot)]);
    slots.set(idOf(copy), taken.includes(copy.slot) ? spare : copy.slot);
  }
  return slots;
}

function freeSlot(taken: readonly number[]): number {
  let slot = 0;
  while (taken.includes(slot)) slot += 1;
  return slot % MAX_REGIONS;
}
