/**
 * Caches recently resolved points in time, because over HTTP each statement opens its point again. A past
 * time or LSN always resolves to the same point. The caller must check that the volume still has its name.
 * If the history is collected meanwhile, reads fail with GONE.
 */
import { BoundedMap } from '../../src/base/bounded-map.ts';
import type { Clock } from '../../src/env/env.ts';
import { formatPointInTime, type PointInTime } from '../../src/timeline/point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ResolvedPoint } from './point-in-time-resolver.ts';

const AGE_MS = 2_000;
const MAX_ENTRIES = 256;

interface RecentPointInTime {
  readonly resolved: ResolvedPoint;
  readonly untilMs: number;
}

export class RecentPointsInTime {
  readonly #clock: Clock;
  /** The entries, oldest first. */
  readonly #entries = new BoundedMap<string, RecentPointInTime>(MAX_ENTRIES);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get(named: NamedVolume, pointInTime: PointInTime): ResolvedPoint | null {
    const entry = this.#entries.get(keyOf(named, pointInTime));
    return entry === undefined || entry.untilMs <= this.#nowMs() ? null : entry.resolved;
  }

  note(pointInTime: PointInTime, resolved: ResolvedPoint): void {
    if (!isFixed(pointInTime)) return;
    this.#entries.set(keyOf(resolved.named, pointInTime), { resolved, untilMs: this.#nowMs() + AGE_MS });
  }

  #nowMs(): number {
    return this.#clock.now().monotonicMs;
  }
}

/**
 * Returns true if the point always resolves the same way. A snapshot can be dropped and recreated, and a
 * relative time moves with the clock.
 */
function isFixed({ kind }: PointInTime): boolean {
  return kind === 'time' || kind === 'lsn';
}

function keyOf({ name, volume, move }: NamedVolume, pointInTime: PointInTime): string {
  return `${volume} as ${name} ${move?.generation}@${formatPointInTime(pointInTime)}`;
}
