/**
 * Reads Protobuf messages field by field. It never reads past a message's end and never alters a value:
 * 64-bit integers stay exact, and strings that are not UTF-8 are refused.
 */
import { isUtf8 } from 'node:buffer';
import { MalformedError } from '../protocol-error.ts';
import { WIRE } from './wire.ts';

/** The character that decoders substitute for invalid UTF-8. */
const REPLACEMENT = '\ufffd';
const MAX_VARINT_BYTES = 10;
/** The nesting limit for messages, which matches other implementations. */
const MAX_DEPTH = 100;

export class MessageReader {
  readonly #bytes: Buffer;
  readonly #end: number;
  readonly #depth: number;
  #at: number;
  #wire = -1;

  constructor(bytes: Buffer, start = 0, end = bytes.length, depth = 1) {
    if (depth > MAX_DEPTH) throw new MalformedError(`the message is nested deeper than ${MAX_DEPTH}`);
    this.#bytes = bytes;
    this.#depth = depth;
    this.#at = start;
    this.#end = end;
  }

  /** Returns the next field's number, or null at the end. The caller must then read or skip its value. */
  next(): number | null {
    if (this.#at === this.#end) return null;
    const key = this.#varint32();
    this.#wire = key & 7;
    return key >>> 3;
  }

  /** Reads the lowest 32 bits of the varint as a signed integer. */
  int32(): number {
    this.#expect(WIRE.varint);
    return this.#varint32() | 0;
  }

  uint32(): number {
    this.#expect(WIRE.varint);
    return this.#varint32();
  }

  bool(): boolean {
    this.#expect(WIRE.varint);
    return this.#varint64() !== 0n;
  }

  uint64(): bigint {
    this.#expect(WIRE.varint);
    return this.#varint64();
  }

  sint64(): bigint {
    this.#expect(WIRE.varint);
    const zigzag = this.#varint64();
    return (zigzag >> 1n) ^ -(zigzag & 1n);
  }

  double(): number {
    this.#expect(WIRE.fixed64);
    return this.#bytes.readDoubleLE(this.#skip(8));
  }

  string(): string {
    const [start, end] = this.#delimited();
    const text = this.#bytes.toString('utf8', start, end);
    if (text.includes(REPLACEMENT) && !isUtf8(this.#bytes.subarray(start, end))) {
      throw new MalformedError('a string in the message is not in UTF-8', 'send binary data as a blob');
    }
    return text;
  }

  /** Returns a copy, because sending a view to another thread would send the whole message. */
  bytes(): Uint8Array {
    const [start, end] = this.#delimited();
    return new Uint8Array(this.#bytes.subarray(start, end));
  }

  message(): MessageReader {
    const [start, end] = this.#delimited();
    return new MessageReader(this.#bytes, start, end, this.#depth + 1);
  }

  /** Skips the value of the current field. */
  skip(): void {
    switch (this.#wire) {
      case WIRE.varint:
        this.#varint64();
        break;
      case WIRE.fixed64:
        this.#skip(8);
        break;
      case WIRE.delimited:
        this.#delimited();
        break;
      case WIRE.fixed32:
        this.#skip(4);
        break;
      default:
        throw new MalformedError(`the message has a field with unknown wire type ${this.#wire}`);
    }
  }

  #expect(wire: number): void {
    if (this.#wire === wire) return;
    throw new MalformedError(`a field of the message has wire type ${this.#wire} instead of ${wire}`);
  }

  #delimited(): readonly [start: number, end: number] {
    this.#expect(WIRE.delimited);
    const length = this.#varint32();
    const start = this.#skip(length);
    return [start, start + length];
  }

  /** Advances by `length` bytes and returns their start offset. */
  #skip(length: number): number {
    const start = this.#at;
    if (length > this.#end - start) throw new MalformedError('the message ends in the middle of a field');
    this.#at = start + length;
    return start;
  }

  #byte(): number {
    return this.#bytes[this.#skip(1)]!;
  }

  #varint32(): number {
    let value = 0;
    for (let i = 0; i < MAX_VARINT_BYTES; i++) {
      const byte = this.#byte();
      if (i < 5) value |= (byte & 0x7f) << (7 * i);
      if (byte < 0x80) return value >>> 0;
    }
    throw new MalformedError('a number in the message has more than 64 bits');
  }

  #varint64(): bigint {
    const start = this.#at;
    const low = this.#varint32();
    const length = this.#at - start;
    if (length < 5) return BigInt(low);
    let value = 0n;
    for (let i = length - 1; i >= 0; i--) value = (value << 7n) | BigInt(this.#bytes[start + i]! & 0x7f);
    return BigInt.asUintN(64, value);
  }
}
