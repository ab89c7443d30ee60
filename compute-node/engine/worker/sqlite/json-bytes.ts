/**
 * Writes JSON as UTF-8 into a buffer, with the same result as JSON.stringify. Each method takes the offset at which to
 * write, and returns the offset after its text. It may overwrite up to 32 bytes beyond that.
 */
import { encodeFloat } from '../../json-values.ts';
import type { Pointer } from './sqlite-library.ts';

/** The most bytes that JSON needs for one byte of text. */
export const ESCAPE_BYTES = 6;
/** `integer` takes smaller magnitudes than this. */
export const INTEGER_LIMIT = 1e15;

const CONTROL_ESCAPES = Array.from({ length: 0x20 }, (_, code) =>
  JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);

/** Up to 32 ASCII characters, which are copied as four doubles. ASCII never forms a NaN, whose bits might change. */
export class Literal {
  readonly words: Readonly<Record<'first' | 'second' | 'third' | 'fourth', number>>;
  readonly length: number;

  constructor(text: string) {
    const wordAt = (at: number): number => Buffer.from(text.padEnd(32)).readDoubleLE(at);
    this.words = { first: wordAt(0), second: wordAt(8), third: wordAt(16), fourth: wordAt(24) };
    this.length = text.length;
  }
}

export class JsonBytes {
  readonly bytes: Buffer;
  /** `text` adds to this how many more bytes than UTF-16 code units it has written. */
  surplus = 0;
  readonly #view: DataView;

  constructor(sizeBytes: number) {
    this.bytes = Buffer.alloc(sizeBytes);
    this.#view = new DataView(this.bytes.buffer, this.bytes.byteOffset, sizeBytes);
  }

  literal(at: number, { words, length }: Literal): number {
    const view = this.#view;
    view.setFloat64(at, words.first, true);
    if (length > 8) {
      view.setFloat64(at + 8, words.second, true);
      view.setFloat64(at + 16, words.third, true);
      view.setFloat64(at + 24, words.fourth, true);
    }
    return at + length;
  }

  /** Writes a short text that needs no escapes. */
  ascii(at: number, text: string): number {
    const view = this.#view;
    for (let i = 0; i < text.length; i += 1) view.setUint8(at + i, text.charCodeAt(i));
    return at + text.length;
  }

  integer(start: number, value: number): number {
    const at = value < 0 ? this.ascii(start, '-') : start;
    const size = Math.abs(value);
    if (size < 1e8) return this.#digits(at, size | 0, 1);
    // Each half fits in 32 bits, where division is cheap.
    const high = (size / 1e8) | 0;
    return this.#digits(this.#digits(at, high, 1), (size - high * 1e8) | 0, 8);
  }

  /** Writes what `encodeFloat` returns. A decimal of up to 15 digits that gives the same double is its shortest form. */
  float(start: number, value: number): number {
    const size = Math.abs(value);
    const millionths = Math.round(size * 1e6);
    if (size === 0 || size >= 1e9 || millionths / 1e6 !== size) return this.ascii(start, encodeFloat(value));
    const whole = size | 0;
    const point = this.#digits(value < 0 ? this.ascii(start, '-') : start, whole, 1);
    this.#view.setUint8(point, 0x2e);
    let end = this.#digits(point + 1, (millionths - whole * 1e6) | 0, 6);
    while (end > point + 2 && this.#view.getUint8(end - 1) === 0x30) end -= 1;
    return end;
  }

  /** Writes the inside of a string from SQLite's memory. Returns -1 if it is not UTF-8. */
  text(start: number, heap: DataView, data: Pointer, length: number): number {
    const view = this.#view;
    const end = (data + length) | 0;
    let from = data | 0;
    let at = start | 0;
    while (from < end) {
      if (end - from >= 4) {
        const four = heap.getInt32(from, true);
        view.setInt32(at, four, true);
        // The lowest bit of this is in the first byte that is beyond ASCII, a control character, `"` or `\`.
        const special =
          (four |
            (four - 0x20202020) |
            ((four ^ 0x22222222) - 0x01010101) |
            ((four ^ 0x5c5c5c5c) - 0x01010101)) &
          0x80808080;
        if (special === 0) {
          from = (from + 4) | 0;
          at = (at + 4) | 0;
          continue;
        }
        const plain = (31 - Math.clz32(special & (~special + 1))) >> 3;
        from += plain;
        at += plain;
      }
      const byte = heap.getUint8(from);
      if (byte >= 0x80) {
        const size = sequenceLength(heap, from, end);
        if (size === 0) return -1;
        this.surplus += size === 2 ? 1 : 2;
        for (let i = 0; i < size; i += 1) view.setUint8(at++, heap.getUint8(from++));
        continue;
      }
      from += 1;
      if (byte === 0x22 || byte === 0x5c) view.setUint8(at++, 0x5c);
      if (byte >= 0x20) view.setUint8(at++, byte);
      else at = this.ascii(at, CONTROL_ESCAPES[byte] as string);
    }
    return at;
  }

  #digits(at: number, value: number, leastCount: number): number {
    const view = this.#view;
    let count = 1;
    for (let limit = 10; value >= limit; limit *= 10) count += 1;
    const end = at + Math.max(count, leastCount);
    for (let i = end - 1, rest = value; i >= at; i -= 1) {
      const tenth = (rest / 10) | 0;
      view.setUint8(i, 0x30 + rest - tenth * 10);
      rest = tenth;
    }
    return end;
  }
}

/** Returns the length of the character at `from`, which is beyond ASCII, or 0 if it is not UTF-8. */
function sequenceLength(heap: DataView, from: Pointer, end: Pointer): number {
  const lead = heap.getUint8(from);
  const size = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  if (lead < 0xc2 || lead > 0xf4 || from + size > end) return 0;
  for (let i = 1; i < size; i += 1) if ((heap.getUint8(from + i) & 0xc0) !== 0x80) return 0;
  const second = heap.getUint8(from + 1);
  const isOverlong = (lead === 0xe0 && second < 0xa0) || (lead === 0xf0 && second < 0x90);
  const isNoCharacter = (lead === 0xed && second > 0x9f) || (lead === 0xf4 && second > 0x8f);
  return isOverlong || isNoCharacter ? 0 : size;
}
