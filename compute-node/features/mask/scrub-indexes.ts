/**
 * Removes the parts of deleted rows from raw indexes (sql/raw-indexes.ts). The caller runs the statements, on a
 * connection that may write shadow tables. The old bytes end up in unused space, which live-pages.ts clears.
 *
 * Invariant: every query of a virtual table returns the same rows afterwards. No content is needed for that.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { SqlFailure, SqlValue } from '../../engine/api.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { RawIndex } from '../../engine/sql/raw-indexes.ts';
import { skipVarint, smallVarint } from '../../engine/database-file/btree-page.ts';

/** Yields statements, and expects the rows of each. */
export type Scrub = Generator<string, void, readonly (readonly SqlValue[])[]>;

/** An R-tree node has a header that ends with its number of cells, and each cell has a rowid and the coordinates. */
const NODE = { headerBytes: 4, countAt: 2, rowidBytes: 8, coordinateBytes: 4 } as const;
/** SQL's `instr` turns a byte into a number with this blob. SQLite puts at most 51 cells into a node. */
const BYTE_VALUES = `x'${Uint8Array.from({ length: 255 }, (_, i) => i + 1).toHex()}'`;

/** FTS5's structure record lists the segments by level. Its second format has more numbers for each segment. */
const STRUCTURE = { rowid: 10, cookieBytes: 4, secondFormat: 'ff000001', numbers: 3, secondNumbers: 8 };
/** FTS5 gives a new segment the lowest free id, and this is the highest. */
const SPARE_SEGMENT = 2_000;

export function* scrubIndex(index: RawIndex): Scrub {
  if (index.kind === 'text') yield* mergeSegments(index);
  else if (index.kind === 'rtree') yield* clearUnusedCells(index);
  else yield `DELETE FROM main.${quoted(index.table)}`;
}

export function cannotScrub(cause: SqlFailure): TidemarkError {
  const message = `the clone's indexes cannot be cleared of its source's deleted rows: ${cause.message}`;
  return new TidemarkError('UNAVAILABLE', message, {
    cause,
    nextStep: 'Try again. If an index is damaged, rebuild or drop it first.',
  });
}

/** An R-tree leaves a removed cell's bytes behind the cells that remain in its node. */
function* clearUnusedCells({ name, table }: RawIndex): Scrub {
  const columnsOf = (of: string): string =>
    `(SELECT count(*) FROM pragma_table_info('${of.replaceAll("'", "''")}', 'main'))`;
  // The table of rowids has two columns of its own, and then the auxiliary ones.
  const rows = yield `SELECT ${columnsOf(name)} - 1 - (${columnsOf(`${name}_rowid`)} - 2)`;
  const cellBytes = NODE.rowidBytes + Number(rows[0]?.[0]) * NODE.coordinateBytes;
  const byteAt = (offset: number): string => `instr(${BYTE_VALUES}, substr(data, ${offset + 1}, 1))`;
  const used = `(${NODE.headerBytes} + ${cellBytes} * (256 * ${byteAt(NODE.countAt)} + ${byteAt(NODE.countAt + 1)}))`;
  const zeros = `zeroblob(length(data) - ${used})`;
  yield `UPDATE main.${quoted(table)} SET data = unhex(hex(substr(data, 1, ${used})) || hex(${zeros}))
    WHERE nodeno > 0 AND substr(data, ${used} + 1) <> ${zeros}`;
}

/** FTS5 drops the words of deleted rows when it merges all segments into a level above all others. */
function* mergeSegments({ name, table }: RawIndex): Scrub {
  const command = `INSERT INTO main.${quoted(name)}(${quoted(name)}`;
  // This merges nothing, but makes FTS5 forget the structure that it has cached.
  yield `${command}, rank) VALUES ('merge', 0)`;
  const rows = yield `SELECT block FROM main.${quoted(table)} WHERE id = ${STRUCTURE.rowid}`;
  const structure = forFullMerge(rows[0]?.[0] as Uint8Array);
  if (structure === null) return;
  yield `UPDATE main.${quoted(table)} SET block = x'${structure.toHex()}' WHERE id = ${STRUCTURE.rowid}`;
  yield `${command}) VALUES ('optimize')`;
}

/**
 * By itself, `optimize` skips a single segment, and keeps the deleted words if all segments are in one level below an
 * empty one. This returns a structure without either case: all segments and an empty one are in the last level.
 * It returns null for an index without segments.
 */
function forFullMerge(record: Uint8Array): Uint8Array | null {
  const isSecond = record.subarray(STRUCTURE.cookieBytes).subarray(0, 4).toHex() === STRUCTURE.secondFormat;
  const numbers = isSecond ? STRUCTURE.secondNumbers : STRUCTURE.numbers;
  let at = STRUCTURE.cookieBytes + (isSecond ? 4 : 0);
  const header = record.subarray(0, at);
  const take = (count: number): Uint8Array => {
    const start = at;
    for (let i = 0; i < count; i += 1) at = skipVarint(record, at);
    return record.subarray(start, at);
  };
  const [levels, segments, writeCounter] = [smallVarint(take(1), 0), smallVarint(take(1), 0), take(1)];
  if (segments === 0) return null;
  const oldestFirst: Uint8Array[] = [];
  let lastLevel = 0;
  for (let level = 0; level < levels; level += 1) {
    // A level begins with the number of its segments that are being merged.
    take(1);
    const count = smallVarint(take(1), 0);
    oldestFirst.unshift(take(count * numbers));
    if (count > 0) lastLevel = level;
  }
  return Buffer.concat([
    ...[header, varintOf(lastLevel + 1), varintOf(segments + 1), writeCounter],
    ...[new Uint8Array(2 * lastLevel), varintOf(0), varintOf(segments + 1)],
    ...[...oldestFirst, varintOf(SPARE_SEGMENT), new Uint8Array(numbers - 1)],
  ]);
}

/** Encodes a number below 16,384. */
function varintOf(value: number): Uint8Array {
  return value < 0x80 ? Uint8Array.of(value) : Uint8Array.of(0x80 | (value >> 7), value & 0x7f);
}
