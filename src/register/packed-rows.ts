/** The rows of the two lists that grow with a volume's past: the runs that backtracks leave, and pins (packed-list.ts). */
import { NO_EPOCH } from '../log/epoch.ts';
import type { Lsn, RunId, VolumeId } from '../log/lsn.ts';
import { isSealed, type ReadPoint, type Run } from '../log/run.ts';
import { MAX_ID_CHARS, MAX_NAME_CHARS } from './fields.ts';
import { PackedList, type Row } from './packed-list.ts';
import type { RetentionValue } from './values.ts';

type Pin = RetentionValue['pins'][number];

const NO_POINT: ReadPoint = { volume: '' as VolumeId, run: 0 as RunId, lsn: 0 as Lsn };
const NO_TAILS: readonly Lsn[] = [];
/** The gap before a run is the allocation limit, which is normally a small multiple of this. */
const GAP_UNIT = 1_000_000;

/** Only sealed runs without tails are packed. */
export function isPackable(run: Run): boolean {
  return isSealed(run) && run.closingTails?.length === 0 && run.parent !== null;
}

export const PACKED_RUNS = new PackedList<Run>({
  what: 'packed runs',
  toRow: (run, before) => [
    Math.floor(gapBefore(run, before) / GAP_UNIT),
    gapBefore(run, before) % GAP_UNIT,
    (run.lastLsn as Lsn) - run.firstLsn,
    run.openedAtMicros - (before?.lastCommitTimeMicros ?? 0),
    run.lastCommitTimeMicros - run.openedAtMicros,
    run.id - (before?.id ?? 0) - 1,
    ...pointRow(run.parent as ReadPoint, before?.parent ?? NO_POINT),
    (run.lastLsn as Lsn) - (run.lastCommitLsn ?? (run.lastLsn as Lsn)),
  ],
  fromRow: (row, before) => {
    const firstLsn = sum(row, (before?.lastLsn ?? 0) + 1 + row.number() * GAP_UNIT, 1) as Lsn;
    const lastLsn = sum(row, firstLsn, firstLsn - 1) as Lsn;
    const openedAtMicros = sum(row, before?.lastCommitTimeMicros ?? 0);
    const lastCommitTimeMicros = sum(row, openedAtMicros);
    const id = sum(row, (before?.id ?? 0) + 1) as RunId;
    const parent = readPoint(row, before?.parent ?? NO_POINT);
    const lastCommitLsn = (lastLsn - row.number()) as Lsn;
    row.check(
      lastCommitLsn >= firstLsn - 1 && lastCommitLsn <= lastLsn,
      'the last commit is not inside the run',
    );
    const run = {
      id,
      epoch: NO_EPOCH,
      firstLsn,
      lastLsn,
      parent,
      closingTails: NO_TAILS,
      openedAtMicros,
      lastCommitTimeMicros,
    };
    return lastCommitLsn === lastLsn ? run : { ...run, lastCommitLsn };
  },
});

/** A name is stored as the number of characters to remove from the end of the previous one, and those to add. */
export const PACKED_PINS = new PackedList<Pin>({
  what: 'packed pins',
  toRow: ({ name, point }, before) => {
    const previous = before?.name ?? '';
    let shared = 0;
    while (shared < name.length && name[shared] === previous[shared] && name.charCodeAt(shared) < 0x80)
      shared += 1;
    return [previous.length - shared, name.slice(shared), ...pointRow(point, before?.point ?? NO_POINT)];
  },
  fromRow: (row, before) => {
    const previous = before?.name ?? '';
    const shared = previous.length - row.number();
    // Unlike `+`, a join makes a flat string, which is fast to compare.
    const name = [previous.slice(0, shared), row.text(MAX_NAME_CHARS)].join('');
    row.check(
      shared >= 0 && shared <= previous.length && name !== '' && name.length <= MAX_NAME_CHARS,
      'invalid pin name',
    );
    return { name, point: readPoint(row, before?.point ?? NO_POINT) };
  },
});

function gapBefore(run: Run, before: Run | null): number {
  return run.firstLsn - (before?.lastLsn ?? 0) - 1;
}

function pointRow(point: ReadPoint, before: ReadPoint): readonly (number | string)[] {
  return [point.lsn - before.lsn, point.run - before.run, point.volume === before.volume ? '' : point.volume];
}

function readPoint(row: Row, before: ReadPoint): ReadPoint {
  const lsn = sum(row, before.lsn) as Lsn;
  const run = sum(row, before.run) as RunId;
  const volume = (row.text(MAX_ID_CHARS) || before.volume) as VolumeId;
  row.check(volume !== '', 'a point has no volume');
  return lsn === before.lsn && run === before.run && volume === before.volume ? before : { volume, run, lsn };
}

/** Adds the row's next number to `base`. */
function sum(row: Row, base: number, min = 0): number {
  const value = base + row.number();
  row.check(Number.isSafeInteger(value) && value >= min, 'a number is out of range');
  return value;
}
