/**
 * Makes SQLite count the rows that it finds by a key or in a virtual table, for which it has no counters. The places are
 * in `sqlite3VdbeExec` of each build, where local 0 is the statement, local 5 is the instruction and local 1 is free.
 * rows-read.test.ts checks the counts.
 */
import type { Insertion } from './insert-code.ts';

/**
 * The address of the count of rows that virtual tables have returned, below SQLite's static data. It belongs to no
 * statement, because FTS5 ranks its matches in one of its own.
 */
export const VIRTUAL_ROWS_AT = 1_024;

/** Offsets as LEB128: the statement's counters of steps outside a full scan and of SQLITE_STMTSTATUS_AUTOINDEX. */
const STEPS = [0xa4, 1];
const LOOKUPS = [0xb0, 1];
const VIRTUAL_ROWS = [0x80, VIRTUAL_ROWS_AT >> 7];

const [GET, TEE, CONST, EQ, NE, ADD, SUB, AND] = [0x20, 0x22, 0x41, 0x46, 0x47, 0x6a, 0x6b, 0x71];
const [LOAD, STORE] = [0x28, 0x36];
const STATEMENT = [GET, 0];
const OPCODE = [GET, 5, 0x2d, 0, 0];
const [SEEK_ROWID, IDX_LE] = [29, 40];
const INCREMENT = [CONST, 1, ADD];

function update(base: readonly number[], offset: readonly number[], change: readonly number[]): number[] {
  return [...base, ...base, LOAD, 2, ...offset, ...change, STORE, 2, ...offset];
}

/** The branches next to two of the places, in hexadecimal. Their depths change with every build. */
interface Branches {
  readonly afterRangeTest: string;
  readonly beforeVirtualNext: string;
}

export function rowCounters({ afterRangeTest, beforeVirtualNext }: Branches): readonly Insertion[] {
  return [
    // SeekRowid has found its row. NotExists shares the code, but returns to rows that were counted already.
    {
      after: '3602b0020c310b',
      before: '20032802b002450d2c0c30',
      code: update(STATEMENT, LOOKUPS, [...OPCODE, CONST, SEEK_ROWID, EQ, ADD]),
    },
    // SeekGE or one of its kind has found an entry.
    { after: '0d250b', before: '20054114410020061b6a2105', code: update(STATEMENT, LOOKUPS, INCREMENT) },
    // IdxGT or one of its kind ends a range, whose next entry is no row of it. IdxLE also serves ORDER BY with LIMIT.
    {
      after: '4101711b41004a',
      before: afterRangeTest,
      code: [TEE, 1, ...update(STATEMENT, STEPS, [GET, 1, ...OPCODE, CONST, IDX_LE, NE, AND, SUB])],
    },
    // VNext leaves a row.
    {
      after: `2d0002${beforeVirtualNext}`,
      before: '20032001280224',
      code: update([CONST, 0], VIRTUAL_ROWS, INCREMENT),
    },
  ];
}
