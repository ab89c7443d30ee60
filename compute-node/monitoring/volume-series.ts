/**
 * Chooses the volumes that have their own series in the metrics, and sums the others. A reading visits only the
 * listed volumes and those that are in use.
 *
 * Invariants
 * 1. Up to the limit, every open volume and read replica is listed.
 * 2. A counter of the others grows by what volumes do while they are not listed, so it never falls.
 */
import type { Clock } from '../../src/env/env.ts';
import { ReplicaLog } from '../log/replica/io/replica-log.ts';
import type { VolumeLogStatus } from '../log/volume-log.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import type { OpenedPast } from '../volumes/registry.ts';

/** The name under which the volumes without a series of their own are summed. */
export const OTHER_VOLUMES = '(others)';
const DEFAULT_LIMIT = 64;
/** Beyond the limit, this share of it is listed. The choice changes over time, and each change adds series. */
const LISTED_SHARE = 1 / 4;
const CHOICE_MS = 60_000;
/** A listed volume gives way only to one that was used this many times as often. */
const LISTED_ADVANTAGE = 2;
/** A cache can shrink without a use of its volume, so caches are read again after this time. */
const CACHES_MS = 5_000;

const COUNTERS = [
  'redoBytes',
  'commits',
  'replays',
  'conflicts',
  'refusals',
  'statements',
  'hits',
  'fileHits',
  'misses',
] as const;
const GAUGES = ['connections', 'bytes'] as const;

export type Summed = (typeof COUNTERS)[number] | (typeof GAUGES)[number];
/** A read replica has only the values of its page cache. */
type Values = Partial<Record<Summed, number>>;

export interface ListedVolumes {
  readonly primaries: readonly { readonly volume: string; readonly log: VolumeLogStatus }[];
  /** The listed primaries and read replicas, and beyond the limit the sum of the others. */
  readonly readings: readonly { readonly volume: string; readonly values: Values }[];
}

interface Tracked {
  readonly opened: OpenedPast;
  readonly isPrimary: boolean;
  values: Values;
}

type Volumes = Pick<OpenVolumes, 'stateOf' | 'watchUse'>;

export class VolumeSeries {
  readonly limit: number;
  readonly #volumes: Volumes;
  readonly #clock: Clock;
  readonly #all = new Map<OpenedPast, Tracked>();
  /** The volumes whose values may have changed since they were read. */
  readonly #changed = new Set<Tracked>();
  readonly #cached = new Set<Tracked>();
  /** The uses of each volume since the last choice. */
  readonly #uses = new Map<Tracked, number>();
  /** The counters of the others (invariant 2), and the gauges of all volumes together. */
  readonly #sums = Object.fromEntries([...COUNTERS, ...GAUGES].map((key) => [key, 0])) as Required<Values>;
  #listed = new Set<Tracked>();
  #chosenAtMs = Number.NEGATIVE_INFINITY;
  #cachesReadAtMs = Number.NEGATIVE_INFINITY;

  constructor(volumes: Volumes, clock: Clock, limit = DEFAULT_LIMIT) {
    this.limit = limit;
    this.#volumes = volumes;
    this.#clock = clock;
    volumes.watchUse({
      onUse: (opened) => this.#onUse(opened),
      onClosing: (opened) => this.#onClosing(opened),
    });
  }

  read(): ListedVolumes {
    const nowMs = this.#clock.now().monotonicMs;
    const isBeyondLimit = this.#all.size > this.limit;
    if (isBeyondLimit) this.#choose(nowMs);
    else this.#listed = new Set(this.#all.values());
    if (nowMs - this.#cachesReadAtMs >= CACHES_MS) {
      this.#cachesReadAtMs = nowMs;
      for (const tracked of this.#cached) this.#changed.add(tracked);
    }
    for (const tracked of new Set([...this.#changed, ...this.#listed])) this.#update(tracked);
    // A replica may outlive the failover that makes this node the primary.
    const listed = [...this.#listed].filter(
      ({ opened, isPrimary }) => isPrimary || this.#volumes.stateOf(opened.name).volume === null,
    );
    const readings = listed.map(({ opened, values }) => ({ volume: opened.name, values }));
    const others = { ...this.#sums };
    for (const { values } of listed) for (const key of GAUGES) others[key] -= values[key] ?? 0;
    return {
      primaries: listed.flatMap(({ opened, isPrimary }) =>
        isPrimary ? { volume: opened.name, log: opened.log.status() } : [],
      ),
      readings: isBeyondLimit ? [...readings, { volume: OTHER_VOLUMES, values: others }] : readings,
    };
  }

  #onUse(opened: OpenedPast): void {
    let tracked = this.#all.get(opened);
    if (tracked === undefined) {
      const isPrimary = this.#volumes.stateOf(opened.name).volume === opened;
      if (!isPrimary && !(opened.log instanceof ReplicaLog)) return;
      tracked = { opened, isPrimary, values: {} };
      this.#all.set(opened, tracked);
    }
    this.#changed.add(tracked);
    this.#uses.set(tracked, (this.#uses.get(tracked) ?? 0) + 1);
  }

  #onClosing(opened: OpenedPast): void {
    const tracked = this.#all.get(opened);
    if (tracked === undefined) return;
    if (this.#changed.has(tracked)) this.#update(tracked);
    for (const key of GAUGES) this.#sums[key] -= tracked.values[key] ?? 0;
    for (const set of [this.#changed, this.#cached, this.#uses, this.#listed]) set.delete(tracked);
    this.#all.delete(opened);
  }

  /** Prefers the volumes that refuse writes, so that alerts name them, and then the busiest. */
  #choose(nowMs: number): void {
    const count = Math.ceil(this.limit * LISTED_SHARE);
    if (this.#listed.size > count || nowMs - this.#chosenAtMs >= CHOICE_MS) {
      const rank = (tracked: Tracked): number =>
        tracked.isPrimary && !tracked.opened.log.writable && tracked.opened.log.obstacle !== null
          ? Number.MAX_SAFE_INTEGER
          : ((this.#uses.get(tracked) ?? 0) + 1) * (this.#listed.has(tracked) ? LISTED_ADVANTAGE : 1);
      this.#listed = new Set(highest([...new Set([...this.#listed, ...this.#uses.keys()])], count, rank));
      this.#uses.clear();
      this.#chosenAtMs = nowMs;
    }
    for (const tracked of this.#all.values()) {
      if (this.#listed.size >= count) break;
      this.#listed.add(tracked);
    }
  }

  #update(tracked: Tracked): void {
    const { log, engine } = tracked.opened;
    const { pageCache, commits, replays, conflicts, refusals, statements, connections } = engine.status();
    const { hits, fileHits, misses, bytes } = pageCache;
    const values: Values = tracked.isPrimary
      ? {
          hits,
          fileHits,
          misses,
          bytes,
          commits,
          replays,
          conflicts,
          refusals,
          statements,
          connections,
          redoBytes: log.status().redoBytes,
        }
      : { hits, fileHits, misses, bytes };
    const growth = (key: Summed): number => (values[key] ?? 0) - (tracked.values[key] ?? 0);
    for (const key of GAUGES) this.#sums[key] += growth(key);
    if (!this.#listed.has(tracked)) for (const key of COUNTERS) this.#sums[key] += Math.max(0, growth(key));
    tracked.values = values;
    if (engine.isAtRest) this.#changed.delete(tracked);
    if (bytes > 0) this.#cached.add(tracked);
    else this.#cached.delete(tracked);
  }
}

/** Returns the `count` items of the highest rank. Of equal ones, it takes the first. */
export function highest<T>(items: readonly T[], count: number, rankOf: (item: T) => number): readonly T[] {
  if (items.length <= count) return items;
  const ranked = items.map((item) => ({ item, rank: rankOf(item) }));
  return ranked
    .sort((a, b) => b.rank - a.rank)
    .slice(0, count)
    .map(({ item }) => item);
}
