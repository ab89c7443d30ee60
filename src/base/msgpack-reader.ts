/**
 * Reads the MessagePack subset of strict-msgpack.ts one value at a time. Formats with thousands of values use
 * it to avoid allocating an object for each.
 *
 * Invariant: every method either returns the decoded value or throws TidemarkError CORRUPT. None reads past
 * the end of the input.
 */
import { TidemarkError } from './errors.ts';

const textDecoder = new TextDecoder();
const floatBytes = new Uint8Array(8);
const floatView = new DataView(floatBytes.buffer);

export class MsgpackReader {
  /** The offset of the next value. */
  at = 0;
  /** The start and end offsets of the last byte string read. */
  start = 0;
  end = 0;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at === this.#bytes.length;
  }

  /** Reads an array header and returns its length. Throws CORRUPT if that exceeds the bytes left. */
  arrayLength(): number {
    const token = this.#token();
    const length =
      token >= 0x90 && token <= 0x9f
        ? token & 0x0f
        : token === 0xdc
          ? this.#uint(2)
          : token === 0xdd
            ? this.#uint(4)
            : unexpected(token, 'an array');
    if (length > this.#bytes.length - this.at) throw corrupt('an array is truncated');
    return length;
  }

  number(): number {
    const token = this.#token();
    if (token < 0x80) return token;
    switch (token) {
      case 0xcc:
        return this.#uint(1);
      case 0xcd:
        return this.#uint(2);
      case 0xce:
        return this.#uint(4);
      case 0xcb:
        return this.#float();
      default:
        return unexpected(token, 'a number');
    }
  }

  /** Skips a byte string and sets `start` and `end` to its position. */
  byteString(): void {
    const token = this.#token();
    const length =
      token === 0xc4
        ? this.#uint(1)
        : token === 0xc5
          ? this.#uint(2)
          : token === 0xc6
            ? this.#uint(4)
            : unexpected(token, 'a byte string');
    this.#skip(length);
  }

  text(): string {
    this.skipText();
    return textDecoder.decode(this.#bytes.subarray(this.start, this.end));
  }

  /** Works like `byteString` for a text. */
  skipText(): void {
    const token = this.#token();
    const length =
      token >= 0xa0 && token <= 0xbf
        ? token & 0x1f
        : token === 0xd9
          ? this.#uint(1)
          : token === 0xda
            ? this.#uint(2)
            : unexpected(token, 'a text');
    this.#skip(length);
  }

  #token(): number {
    const token = this.#bytes[this.at];
    if (token === undefined) throw corrupt('a value is truncated');
    this.at += 1;
    return token;
  }

  #skip(length: number): void {
    this.start = this.at;
    this.end = this.at + length;
    if (this.end > this.#bytes.length) throw corrupt('a value is truncated');
    this.at = this.end;
  }

  #uint(width: number): number {
    let value = 0;
    for (let i = 0; i < width; i += 1) value = value * 256 + this.#token();
    return value;
  }

  #float(): number {
    for (let i = 0; i < 8; i += 1) floatBytes[i] = this.#token();
    return floatView.getFloat64(0);
  }
}

function unexpected(token: number, wanted: string): never {
  throw corrupt(`found type byte 0x${token.toString(16)} instead of ${wanted}`);
}

export function corrupt(what: string): TidemarkError {
  return new TidemarkError('CORRUPT', `malformed MessagePack: ${what}`);
}
