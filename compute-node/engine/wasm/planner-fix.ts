/**
 * Corrects SQLite 3.54.1 as it is loaded. Later versions do not have the fault.
 *
 * The planner takes an index `WHERE state = 0` to cover the column `state`. In a branch of an OR, the program still
 * reads that column from the table, and a check in `sqlite3WhereEnd` reports "internal query planner error". The program
 * is right, because such a branch always seeks the table's row, and versions without the check run it. The correction
 * skips the check there, and only there. It changes no statement that could be compiled without it.
 */
import type { Insertion } from './insert-code.ts';

/** `if (wsFlags & WHERE_IDX_ONLY) {`, and the call of `sqlite3ErrorMsg` with that message. */
const CONDITION = '200441c000710440';
const REPORT = '200741a8f100410010bf02';
/** `if (pWInfo->wctrlFlags & WHERE_OR_SUBCLAUSE) continue;` */
const SKIP = [
  ...[0x20, 0], // local.get 0
  ...[0x2f, 1, 40], // i32.load16_u offset=40
  ...[0x41, 0x20], // i32.const 32
  0x71, // i32.and
  ...[0x0d, 1], // br_if 1
];

export const PLANNER_FIX: Insertion = { after: CONDITION, before: REPORT, code: SKIP };
