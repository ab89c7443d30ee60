/** Rows in JSON, which takes a fraction of the memory of their values and can be stored in a scratch file. */
import {
  decodeReplayRow,
  type EncodedRow,
  encodeReplayRow,
  type ReplayRow,
} from '../../changes/format/replay.ts';
import { pick } from '../plan/sql.ts';

export type RowText = string;

export function rowOf(text: RowText): ReplayRow {
  return decodeReplayRow(JSON.parse(text));
}

export function textOf(row: ReplayRow): RowText {
  return JSON.stringify(encodeReplayRow(row));
}

/** Returns the id of a row whose primary key has the positions `key`. A key that contains NULL identifies no row. */
export function idOf(row: EncodedRow, key: readonly number[]): string {
  const values = pick(row, key);
  return JSON.stringify(values.length === 0 || values.includes(null) ? row.at(-1) : values);
}

/** Returns the row without its rowid. */
export function valuesOf(text: RowText): string {
  return text.slice(0, text.endsWith(']]') ? text.lastIndexOf(',[') : text.lastIndexOf(','));
}

export function rowidOf(text: RowText): string {
  return text.slice(valuesOf(text).length);
}

export function textAt(row: EncodedRow, positions: readonly number[]): string {
  return JSON.stringify(pick(row, positions));
}
