/** Inserts instructions into a function of SQLite's WebAssembly. */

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

/** Returns any other build of SQLite unchanged. */
export function insertCode(wasm: Buffer, { after, before, code }: Insertion): Buffer {
  const found = wasm.indexOf(after + before, 0, 'hex');
  if (found < 0) return wasm;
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

/** In this build, both new sizes fit into the bytes of the old ones. */
function overwrite(wasm: Buffer, { at, end }: Size, value: number): void {
  for (let i = at; i < end; i += 1) wasm[i] = ((value >> (7 * (i - at))) & 0x7f) | (i + 1 < end ? 0x80 : 0);
}
