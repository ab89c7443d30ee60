/** Inserts instructions into a function of SQLite's WebAssembly. */
import { assert } from '../../../src/base/assert.ts';

export interface Insertion {
  /** The instructions on both sides of the place, in hexadecimal. */
  readonly after: string;
  readonly before: string;
  readonly code: readonly number[];
}

const HEADER_BYTES = 8;

/** An unsigned LEB128 number, and the bytes that hold it. */
interface Size {
  readonly value: number;
  readonly at: number;
  readonly end: number;
}

/** Throws unless the build has exactly one such place. */
export function insertCode(wasm: Buffer, { after, before, code }: Insertion): Buffer {
  const found = wasm.indexOf(after + before, 0, 'hex');
  assert(
    found >= 0 && wasm.indexOf(after + before, found + 1, 'hex') < 0,
    `a patch does not fit this build of SQLite: it has no single place ${after} ${before}`,
  );
  const at = found + after.length / 2;
  // A section has an id and a size. The code section has a count, and then each function after its size.
  let section = sizeAt(wasm, HEADER_BYTES + 1);
  while (section.end + section.value <= at) section = sizeAt(wasm, section.end + section.value + 1);
  let body = sizeAt(wasm, sizeAt(wasm, section.end).end);
  while (body.end + body.value <= at) body = sizeAt(wasm, body.end + body.value);
  const changed = Buffer.concat([wasm.subarray(0, at), Buffer.from(code), wasm.subarray(at)]);
  for (const size of [section, body]) overwrite(changed, size, size.value + code.length);
  return changed;
}

function sizeAt(wasm: Buffer, at: number): Size {
  let value = 0;
  for (let i = at; ; i += 1) {
    const byte = wasm.readUInt8(i);
    value |= (byte & 0x7f) << (7 * (i - at));
    if (byte < 0x80) return { value, at, end: i + 1 };
  }
}

function overwrite(wasm: Buffer, { at, end }: Size, value: number): void {
  assert(value < 2 ** (7 * (end - at)), 'a patched function of SQLite needs more bytes for its size');
  for (let i = at; i < end; i += 1) wasm[i] = ((value >> (7 * (i - at))) & 0x7f) | (i + 1 < end ? 0x80 : 0);
}
