/**
 * A cursor names a position in a volume's change stream: `VOLUME-ID.LSN.TIMESTAMP`. Inside a snapshot, `.s`
 * and the path to the next row follow. A snapshot's pages never change, so the path identifies the row in a
 * few bytes, however long its key is.
 */
import type { State } from '../../../../src/backup/piece.ts';
import type { Lsn, VolumeId } from '../../../../src/log/lsn.ts';

/** A table's root page, then the position in each page down to the next row. It is empty at the start. */
export type SnapshotPath = readonly number[];

export interface ChangeCursor extends State {
  readonly volume: VolumeId;
  /** Null if no snapshot is in progress. */
  readonly snapshot: SnapshotPath | null;
}

const CURSOR = /^([0-9a-z]{1,64})\.(\d{1,16})\.(\d{1,16})(?:\.s((?:\d{1,10}(?:-\d{1,4}){1,20})?))?$/;

export function formatCursor({ volume, lsn, micros, snapshot }: ChangeCursor): string {
  return `${volume}.${lsn}.${micros}${snapshot === null ? '' : `.s${snapshot.join('-')}`}`;
}

/** Returns null if the text is not a cursor. No point in time has the form of a cursor. */
export function parseCursor(text: string): ChangeCursor | null {
  const [, volume, lsn, micros, path] = CURSOR.exec(text) ?? [];
  if (volume === undefined || !Number.isSafeInteger(Number(lsn))) return null;
  const snapshot = path === undefined ? null : path.split('-').filter(Boolean).map(Number);
  return { volume: volume as VolumeId, lsn: Number(lsn) as Lsn, micros: Number(micros), snapshot };
}
