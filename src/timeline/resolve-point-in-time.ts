/**
 * Resolves a point in time to a read point. A time resolves to what clients saw then: the newest commit by
 * that time on the run that was the head. An LSN resolves to the newest commit at or below it on its own run,
 * even a rewound one. A snapshot resolves to its pin.
 *
 * This module uses only the registers. Finding the newest commit within bounds takes the storage nodes, so it
 * returns a `find` plan, and the caller passes their result to `foundPoint`.
 *
 * Invariants
 * 1. A point in time always resolves to the same read point, as long as that is retained. Nothing resolves
 *    above the known durable LSN, and a time does not resolve while a commit of that time may still appear
 *    (`unknown`).
 * 2. If a run has no commit within the bounds, the result is the run's start, which shows its parent point.
 *    That read point belongs to the run itself. So a point on a run opened above the GC horizon is never
 *    below the horizon, however far the volume was backtracked.
 */
import { assertNever } from '../base/assert.ts';
import { TidemarkError } from '../base/errors.ts';
import type { Lsn, RunId, VolumeId } from '../log/lsn.ts';
import type { RetentionValue } from '../register/values.ts';
import { isRetained } from './retained.ts';
import { formatPointInTime, formatTime, type PointInTime } from './point-in-time.ts';
import { isSealed, lastStateOf, type ReadPoint, type Run } from '../log/run.ts';
import { headRun, runById, runOf } from './visibility.ts';

/** The prefix of snapshot pin names in the retention register. */
export const SNAPSHOT_PIN_PREFIX = 'snapshot:';

/** What is known of a volume's past. */
export interface KnownHistory {
  readonly name: string;
  readonly volume: VolumeId;
  readonly runs: readonly Run[];
  readonly retention: Pick<RetentionValue, 'floor' | 'pins'>;
  /** The head run is durable up to here. */
  readonly durableLsn: Lsn;
  /** False if the writer was not consulted, so the head run may be durable beyond `durableLsn`. */
  readonly isNewest: boolean;
  /** The current time on the resolving node, but no earlier than the newest known timestamp. */
  readonly nowMicros: number;
}

/**
 * The origin of a relative time. `instant` is the time of the request, so an offset of zero includes every
 * commit acknowledged before it. `second` rounds down, so that readers within one second share one point in
 * time. `strong` is the instant at which the volume has also the commits that another region has acknowledged.
 */
export const AGO_FROM = ['instant', 'second', 'strong'] as const;

export type AgoFrom = (typeof AGO_FROM)[number];

export type PointInTimePlan =
  | { readonly kind: 'point'; readonly point: ReadPoint }
  /** The caller must find the run's newest commit within both bounds. */
  | {
      readonly kind: 'find';
      readonly run: RunId;
      readonly throughLsn: Lsn;
      readonly throughMicros: number;
    }
  /** The point may lie in the open run above the known durable LSN. Only the writer can resolve it. */
  | { readonly kind: 'unknown' };

/** An upper bound on all commit timestamps. */
export const ANY_TIME = Number.MAX_SAFE_INTEGER;
const MICROS_PER_SECOND = 1_000_000;

/**
 * Plans the lookup of `pointInTime` (null means now). Throws IN_FUTURE, BEFORE_CREATION, CUT or
 * SNAPSHOT_NOT_FOUND.
 */
export function planPointInTime(
  history: KnownHistory,
  pointInTime: PointInTime | null,
  agoFrom: AgoFrom = 'instant',
): PointInTimePlan {
  if (pointInTime === null) return planNow(history);
  switch (pointInTime.kind) {
    case 'snapshot':
      return { kind: 'point', point: snapshotPoint(history, pointInTime.name) };
    case 'lsn':
      return planLsn(history, pointInTime.lsn);
    case 'time':
      return planTimestamp(history, pointInTime, pointInTime.micros);
    case 'ago':
      return planTimestamp(history, pointInTime, timeAgo(history.nowMicros, pointInTime.micros, agoFrom));
    default:
      return assertNever(pointInTime, 'moment');
  }
}

/**
 * Plans the lookup of a time on the run that was the head then. Returns null if no run had been opened yet.
 */
export function planTime(
  runs: readonly Run[],
  durableLsn: Lsn,
  micros: number,
): Extract<PointInTimePlan, { kind: 'find' }> | null {
  const run = runs.findLast(({ openedAtMicros }) => openedAtMicros > 0 && openedAtMicros <= micros);
  if (run === undefined) return null;
  return { kind: 'find', run: run.id, throughLsn: run.lastLsn ?? durableLsn, throughMicros: micros };
}

/**
 * Returns the read point for a `find` plan. `found` is the commit that the storage nodes returned, or null if
 * the run has none within the bounds.
 */
export function foundPoint(
  { volume, runs }: Pick<KnownHistory, 'volume' | 'runs'>,
  { run: id }: { readonly run: RunId },
  found: Lsn | null,
): ReadPoint {
  const run = runById(runs, id);
  if (run === null) throw new TidemarkError('CUT', `run ${id} does not exist`);
  return { volume, run: id, lsn: found ?? startOf(run) };
}

/**
 * Throws GONE, with the start of the window, if the point is no longer retained. `floorMicros` is the
 * timestamp at the GC horizon, or null if unknown.
 */
export function requireRetained(history: KnownHistory, point: ReadPoint, floorMicros: number | null): void {
  const { name, runs, retention } = history;
  if (isRetained(runs, retention, point)) return;
  const since = floorMicros === null ? '' : `, ${formatTime(floorMicros)}`;
  throw new TidemarkError(
    'GONE',
    `${name} can be read back to lsn:${retention.floor}${since}; earlier history is no longer retained`,
    {
      nextStep:
        'Specify a later point in time, or a snapshot. To retain more history from now on, use `tidemark window`.',
    },
  );
}

/** Returns the read point at the GC horizon, which is the oldest in the window. */
export function floorPoint({ volume, runs, retention }: KnownHistory): ReadPoint {
  const { floor } = retention;
  let at: Run | null = null;
  for (const run of runs) if (startOf(run) <= floor) at = run;
  const run = at ?? (runs[0] as Run);
  return { volume, run: run.id, lsn: Math.min(floor, lastStateOf(run) ?? floor) as Lsn };
}

export function timeAgo(nowMicros: number, micros: number, from: AgoFrom): number {
  if (from === 'instant') return nowMicros - micros;
  return Math.floor(nowMicros / MICROS_PER_SECOND) * MICROS_PER_SECOND - micros;
}

function planNow({ volume, runs, durableLsn, isNewest }: KnownHistory): PointInTimePlan {
  const head = headRun(runs);
  if (head.lastLsn !== null && head.openedAtMicros > 0)
    return { kind: 'point', point: { volume, run: head.id, lsn: head.lastLsn } };
  if (!isNewest) return { kind: 'unknown' };
  return { kind: 'point', point: { volume, run: head.id, lsn: durableLsn } };
}

function snapshotPoint({ name, retention }: KnownHistory, snapshot: string): ReadPoint {
  const pin = retention.pins.find((candidate) => candidate.name === SNAPSHOT_PIN_PREFIX + snapshot);
  if (pin !== undefined) return pin.point;
  const known = retention.pins.flatMap((candidate) =>
    candidate.name.startsWith(SNAPSHOT_PIN_PREFIX) ? [candidate.name.slice(SNAPSHOT_PIN_PREFIX.length)] : [],
  );
  throw new TidemarkError('SNAPSHOT_NOT_FOUND', `${name} has no snapshot '${snapshot}'`, {
    nextStep:
      known.length === 0
        ? 'It has no snapshots yet. You can also specify a time or an LSN.'
        : `Available snapshots: ${known.slice(0, 5).join(', ')}${known.length > 5 ? ' …' : ''}.`,
  });
}

function planLsn(history: KnownHistory, lsn: Lsn): PointInTimePlan {
  const { volume, runs, durableLsn, isNewest, retention } = history;
  // Below the GC horizon, a pinned point can no longer be found by looking up its commit.
  const pin = retention.pins.find(({ point }) => point.volume === volume && point.lsn === lsn);
  if (pin !== undefined && lsn < retention.floor) return { kind: 'point', point: pin.point };
  const run = runOf(runs, lsn);
  if (run === null) {
    const started = runs.find((candidate) => startOf(candidate) === lsn);
    if (started !== undefined) return { kind: 'point', point: { volume, run: started.id, lsn } };
    // Merging sealed runs loses their original ends, so an LSN in the gap after a sealed run resolves to that
    // run's final state.
    const before = runs.findLast(({ firstLsn }) => firstLsn <= lsn);
    if (before !== undefined && before.lastLsn !== null && isSealed(before))
      return { kind: 'find', run: before.id, throughLsn: before.lastLsn, throughMicros: ANY_TIME };
    throw cutError(history, lsn);
  }
  if (run.lastLsn === null && lsn > durableLsn) {
    if (!isNewest) return { kind: 'unknown' };
    throw new TidemarkError(
      'IN_FUTURE',
      `lsn:${lsn} is in the future: ${history.name} is at lsn:${durableLsn}`,
      { nextStep: 'Specify a point in time in the past.' },
    );
  }
  return { kind: 'find', run: run.id, throughLsn: lsn, throughMicros: ANY_TIME };
}

function planTimestamp(history: KnownHistory, pointInTime: PointInTime, micros: number): PointInTimePlan {
  const { name, runs, durableLsn, isNewest, nowMicros } = history;
  if (micros > nowMicros) {
    throw new TidemarkError(
      'IN_FUTURE',
      `${formatPointInTime(pointInTime)} is in the future: the current time is ${formatTime(nowMicros)}`,
      { nextStep: 'Specify a time in the past; a time without a time zone is UTC.' },
    );
  }
  const found = planTime(runs, durableLsn, micros);
  if (found === null) {
    const bornMicros = (runs[0] as Run).openedAtMicros;
    if (bornMicros === 0 && !isNewest) return { kind: 'unknown' };
    throw beforeCreation(name, pointInTime, bornMicros);
  }
  const isOpen = runById(runs, found.run)?.lastLsn === null;
  return isOpen && !isNewest ? { kind: 'unknown' } : found;
}

/** `bornMicros` is 0 if it is unknown. */
export function beforeCreation(name: string, pointInTime: PointInTime, bornMicros: number): TidemarkError {
  const since = bornMicros === 0 ? '' : `, which was ${formatTime(bornMicros)}`;
  return new TidemarkError(
    'BEFORE_CREATION',
    `${formatPointInTime(pointInTime)} is before ${name} was made${since}`,
    {
      nextStep: 'Specify a later point in time.',
    },
  );
}

function cutError({ name, runs, durableLsn }: KnownHistory, lsn: Lsn): TidemarkError {
  const before = runs.findLast((run) => run.firstLsn <= lsn);
  const after = runs.find((run) => run.firstLsn > lsn);
  const near = [
    ...(before === undefined ? [] : [lastStateOf(before) ?? durableLsn]),
    ...(after === undefined ? [] : [startOf(after)]),
  ].map((pointInTime) => `lsn:${pointInTime}`);
  return new TidemarkError('CUT', `lsn:${lsn} does not exist: ${name} never had a record with that LSN`, {
    nextStep: `Nearest valid LSNs: ${near.join(' and ')}.`,
  });
}

/** Returns the LSN just before the run's first. As a read point on this run, it shows the parent point. */
function startOf(run: Run): Lsn {
  return (run.firstLsn - 1) as Lsn;
}
