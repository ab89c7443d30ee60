/**
 * Corrects SQLite 3.54.1 as it is loaded. Delete this file with the move to 3.55, which does not have the fault, but
 * whose package no longer supports Node.js 20.
 *
 * The planner takes an index `WHERE state = 0` to cover the column `state`. In a branch of an OR, the program still
 * reads that column from the table, and a check in `sqlite3WhereEnd` reports "internal query planner error". The program
 * is right, because such a branch always seeks the table's row, and versions without the check run it. The correction
 * skips the check there, and only there. It changes no statement that could be compiled without it.
 */

/** `if (wsFlags & WHERE_IDX_ONLY) {`, and the call of `sqlite3ErrorMsg` with that message. */
const CONDITION = Buffer.from('200441c000710440', 'hex');
const REPORT = Buffer.from('200741a8f100410010bf02', 'hex');
/** `if (pWInfo->wctrlFlags & WHERE_OR_SUBCLAUSE) continue;` */
const SKIP = Buffer.from([
  ...[0x20, 0], // local.get 0
  ...[0x2f, 1, 40], // i32.load16_u offset=40
  ...[0x41, 0x20], // i32.const 32
  0x71, // i32.and
  ...[0x0d, 1], // br_if 1
]);
const HEADER_BYTES = 8;

/** An unsigned LEB128 number, and the bytes that hold it. */
interface Size {
  readonly value: number;
  readonly at: number;
  readonly end: number;
}

/** Returns any other build of SQLite unchanged. */
export function withPlannerFix(wasm: Buffer): Buffer {
  const found = wasm.indexOf(Buffer.concat([CONDITION, REPORT]));
  if (found < 0) return wasm;
  const at = found + CONDITION.length;
  // A section has an id and a size. The code section has a count, and then each function after its size.
  let section = sizeAt(wasm, HEADER_BYTES + 1);
  while (section.end + section.value <= at) section = sizeAt(wasm, section.end + section.value + 1);
  let body = sizeAt(wasm, sizeAt(wasm, section.end).end);
  while (body.end + body.value <= at) body = sizeAt(wasm, body.end + body.value);
  const fixed = Buffer.concat([wasm.subarray(0, at), SKIP, wasm.subarray(at)]);
  for (const size of [section, body]) overwrite(fixed, size, size.value + SKIP.length);
  return fixed;
}

function sizeAt(wasm: Buffer, at: number): Size {
  let value = 0;
  for (let i = at; ; i += 1) {
    const byte = wasm.readUInt8(i);
    value |= (byte & 0x7f) << (7 * (i - at));
    if (byte < 0x80) return { value, at, end: i + 1 };
  }
}

/** In this build, both new sizes fit into the bytes of the old ones. */
function overwrite(wasm: Buffer, { at, end }: Size, value: number): void {
  for (let i = at; i < end; i += 1) wasm[i] = ((value >> (7 * (i - at))) & 0x7f) | (i + 1 < end ? 0x80 : 0);
}
