/**
 * Seals (freezes) and merges the oldest runs of a volume. All records of a sealed run are durably coalesced
 * into pages on a write quorum of every PG. The run admits no more records, and a segment that lacks any of
 * them must be hydrated. So it no longer matters which epoch wrote what, or which LSNs between sealed runs
 * were cut. Only visibility matters: adjacent runs that no retained read point distinguishes are merged. This
 * bounds the number of runs, however often the volume is opened.
 *
 * Invariants
 * 1. Sealed runs come before all others.
 * 2. No run is dropped: every coalesced record lies in a run, even if it was rewound and is no longer
 *    visible.
 * 3. A retained read point (retained.ts) stays retained and shows the same data, under its run's old or new id.
 */
import { NO_EPOCH } from '../log/epoch.ts';
import { type Lsn, NO_LSN, type PgIndex, type RunId, type VolumeId } from '../log/lsn.ts';
import { isSealed, type Run } from '../log/run.ts';
import type { ManifestValue, RetentionValue } from '../register/values.ts';
import { closingTail, runById } from './visibility.ts';

type Retention = Pick<RetentionValue, 'floor' | 'pins'>;
type Runs = Pick<ManifestValue, 'volume' | 'runs'>;

/** Returns the newest sealed run, or null if there is none. */
export function lastSealed(runs: readonly Run[]): Run | null {
  return runs.findLast(isSealed) ?? null;
}

/**
 * Returns the PG's last record in the sealed runs. A segment that installs these runs must have coalesced
 * everything up to that LSN, or else be hydrated.
 */
export function sealedTail(runs: readonly Run[], pg: PgIndex): Lsn {
  const last = lastSealed(runs);
  return last === null ? NO_LSN : (closingTail(last, pg) ?? NO_LSN);
}

/** Seals the first `count` runs, which must be closed, and merges them as far as `retention` allows. */
export function sealRuns({ volume, runs }: Runs, count: number, retention: Retention): readonly Run[] {
  const needed = neededRuns({ volume, runs }, count, retention);
  const { atEnds, elsewhere } = branchesOf({ volume, runs });
  const named = [retention.floor, ...retention.pins.map(({ point }) => point.lsn), ...elsewhere];
  const sealed: Sealed[] = [];
  for (const run of runs.slice(0, count)) {
    const before = sealed[sealed.length - 1];
    const next = {
      run: isSealed(run) ? run : { ...run, epoch: NO_EPOCH },
      isNeeded: needed.has(run.id),
      next: atEnds.get(run.id) ?? [],
    };
    const joined = before === undefined ? null : join(before, next, named);
    if (joined === null) sealed.push(next);
    else sealed[sealed.length - 1] = joined;
  }
  const last = sealed.length - 1;
  const tailless = sealed.map(({ run }, index) =>
    index === last || run.closingTails?.length === 0 ? run : { ...run, closingTails: [] },
  );
  const all = [...tailless, ...runs.slice(count)];
  return all.map((run) => withParentAsNamed(volume, all, run));
}

interface Sealed {
  readonly run: Run;
  readonly isNeeded: boolean;
  /** The runs that continue from this run's end. */
  readonly next: readonly RunId[];
}

/**
 * Merges two runs. Returns null if a retained read point would then see different data or stop being
 * retained. `named` lists the LSNs that identify a point in time, whether or not a record has them.
 */
function join(before: Sealed, { run, isNeeded, next }: Sealed, named: readonly Lsn[]): Sealed | null {
  const { firstLsn, parent, openedAtMicros } = before.run;
  const both = (): Run => ({ ...run, firstLsn, parent, openedAtMicros });
  if (!isNeeded && !before.isNeeded) return { run: both(), isNeeded: false, next };
  if (!before.next.includes(run.id)) return null;
  if (!isEmpty(run)) {
    // A run's end is retained as long as the gap after it is (retained.ts), and merging would remove that gap.
    const isGapNamed = named.some((lsn) => lsn > endOf(before.run) && lsn < run.firstLsn);
    return isGapNamed || before.next.length > 1 ? null : { run: both(), isNeeded: true, next };
  }
  if (next.length === 0) return null;
  const others = before.next.filter((other) => other !== run.id);
  return { run: { ...both(), lastLsn: before.run.lastLsn }, isNeeded: true, next: [...others, ...next] };
}

/** Returns the runs that hold a retained read point or that are not being sealed, and all their ancestors. */
function neededRuns({ volume, runs }: Runs, count: number, { floor, pins }: Retention): Set<RunId> {
  const needed = new Set<RunId>();
  for (const { point } of pins) {
    const run = point.volume === volume ? runById(runs, point.run) : null;
    if (run !== null) needed.add(run.id);
  }
  for (let index = runs.length - 1; index >= 0; index -= 1) {
    const run = runs[index] as Run;
    const isNeeded = index >= count || needed.has(run.id) || endOf(run) >= floor;
    if (!isNeeded) continue;
    needed.add(run.id);
    const parent = run.parent?.volume === volume ? runById(runs, run.parent.run) : null;
    if (parent !== null) needed.add(parent.id);
  }
  return needed;
}

interface Branches {
  /** Maps each run to the runs that continue from its very end. */
  readonly atEnds: ReadonlyMap<RunId, readonly RunId[]>;
  /** The parent LSNs of the runs that branch off anywhere else. */
  readonly elsewhere: readonly Lsn[];
}

function branchesOf({ volume, runs }: Runs): Branches {
  const atEnds = new Map<RunId, RunId[]>();
  const elsewhere: Lsn[] = [];
  const ends = new Map<RunId, Lsn | null>();
  for (const { id, lastLsn, parent } of runs) {
    if (parent?.volume === volume) {
      if (parent.lsn === ends.get(parent.run)) atEnds.get(parent.run)?.push(id);
      else elsewhere.push(parent.lsn);
    }
    atEnds.set(id, []);
    ends.set(id, lastLsn);
  }
  return { atEnds, elsewhere };
}

function withParentAsNamed(volume: VolumeId, runs: readonly Run[], run: Run): Run {
  const { parent } = run;
  const now = parent?.volume === volume ? runById(runs, parent.run) : null;
  if (parent === null || now === null) return run;
  const lsn = Math.min(parent.lsn, endOf(now)) as Lsn;
  return now.id === parent.run && lsn === parent.lsn ? run : { ...run, parent: { volume, run: now.id, lsn } };
}

function isEmpty(run: Run): boolean {
  return endOf(run) < run.firstLsn;
}

/** Returns the last LSN of a closed run. */
function endOf({ lastLsn, firstLsn }: Run): Lsn {
  return lastLsn ?? firstLsn;
}
