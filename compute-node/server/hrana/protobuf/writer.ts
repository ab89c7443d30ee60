/**
 * Writes Protobuf messages. Small ones are written in place. A message that encloses a large one only
 * prepends its header, so that a result is copied once, when it is sent.
 */
import { WIRE } from './wire.ts';

/** The bytes of a message, in pieces. */
export interface MessageBytes {
  readonly pieces: readonly Uint8Array[];
  readonly length: number;
}

export const EMPTY: MessageBytes = { pieces: [], length: 0 };

export function join({ pieces, length }: MessageBytes): Uint8Array {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces, length);
}

/** A larger message is sent in pieces instead of being concatenated. */
const JOINED_BYTES = 64 * 1024;

export function sendable(message: MessageBytes): Uint8Array | MessageBytes {
  return message.length <= JOINED_BYTES ? join(message) : message;
}

/** Concatenates messages, which yields one message with all their fields. */
export function together(messages: readonly MessageBytes[]): MessageBytes {
  return {
    pieces: messages.flatMap(({ pieces }) => pieces),
    length: messages.reduce((sum, { length }) => sum + length, 0),
  };
}

/** Wraps the message as a field of another. */
export function field(number: number, message: MessageBytes): MessageBytes {
  const head = new MessageWriter(16).head(number, message.length).take();
  return { pieces: [...head.pieces, ...message.pieces], length: head.length + message.length };
}

/** Prefixes the message with its length, for a stream of messages. */
export function delimited(message: MessageBytes): MessageBytes {
  const head = new MessageWriter(16).length32(message.length).take();
  return { pieces: [...head.pieces, ...message.pieces], length: head.length + message.length };
}

const INT64 = new BigInt64Array(1);
const HALVES = new Uint32Array(INT64.buffer);
const LITTLE_ENDIAN = new Uint8Array(Uint32Array.of(1).buffer)[0] === 1;
const [LOW, HIGH] = LITTLE_ENDIAN ? [0, 1] : [1, 0];

export class MessageWriter {
  #buffer: Buffer;
  #at = 0;

  constructor(capacityBytes = 256) {
    this.#buffer = Buffer.allocUnsafe(capacityBytes);
  }

  get length(): number {
    return this.#at;
  }

  /** Returns the bytes without copying them. Nothing may be written afterwards. */
  take(): MessageBytes {
    return { pieces: [this.#buffer.subarray(0, this.#at)], length: this.#at };
  }

  /** Returns an exact-size copy of the bytes written so far, and resets the writer. */
  cut(): MessageBytes {
    const written = Buffer.from(this.#buffer.subarray(0, this.#at));
    this.#at = 0;
    return { pieces: [written], length: written.length };
  }

  uint32(number: number, value: number): this {
    return this.#key(number, WIRE.varint).length32(value);
  }

  /** A negative value takes ten bytes, because it is sign-extended to 64 bits. */
  int32(number: number, value: number): this {
    this.#key(number, WIRE.varint);
    if (value >= 0) return this.length32(value);
    return this.#varint64(value >>> 0, 0xffff_ffff);
  }

  bool(number: number, value: boolean): this {
    return this.uint32(number, value ? 1 : 0);
  }

  /** `value` must be a safe integer. */
  uint64(number: number, value: number): this {
    return this.#key(number, WIRE.varint).#varint64(value >>> 0, Math.floor(value / 2 ** 32));
  }

  sint64(number: number, value: bigint): this {
    return this.int64(number, (value << 1n) ^ (value >> 63n));
  }

  int64(number: number, value: bigint): this {
    INT64[0] = value;
    return this.#key(number, WIRE.varint).#varint64(HALVES[LOW]!, HALVES[HIGH]!);
  }

  double(number: number, value: number): this {
    this.#key(number, WIRE.fixed64).#reserve(8);
    this.#at = this.#buffer.writeDoubleLE(value, this.#at);
    return this;
  }

  string(number: number, text: string): this {
    const length = Buffer.byteLength(text);
    this.head(number, length).#reserve(length);
    this.#at += this.#buffer.write(text, this.#at, length, 'utf8');
    return this;
  }

  bytes(number: number, bytes: Uint8Array): this {
    this.head(number, bytes.length).#reserve(bytes.length);
    this.#buffer.set(bytes, this.#at);
    this.#at += bytes.length;
    return this;
  }

  /** Writes a nested message in place. It should be small, because it may be moved to fit its length. */
  message(number: number, write: (writer: this) => void): this {
    this.#key(number, WIRE.delimited).#reserve(1);
    const start = this.#at + 1;
    this.#at = start;
    write(this);
    const length = this.#at - start;
    this.#at = start - 1;
    if (length >= 0x80) {
      const headBytes = varintBytes(length);
      this.#reserve(length + headBytes);
      this.#buffer.copyWithin(start - 1 + headBytes, start, start + length);
    }
    this.length32(length);
    this.#at += length;
    return this;
  }

  /** Writes the key and length of a length-delimited field. */
  head(number: number, length: number): this {
    return this.#key(number, WIRE.delimited).length32(length);
  }

  length32(value: number): this {
    this.#reserve(5);
    let rest = value;
    while (rest >= 0x80) {
      this.#buffer[this.#at++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    this.#buffer[this.#at++] = rest;
    return this;
  }

  #key(number: number, wire: number): this {
    return this.length32((number << 3) | wire);
  }

  #varint64(low: number, high: number): this {
    this.#reserve(10);
    let [rest, above] = [low, high];
    while (above > 0 || rest >= 0x80) {
      this.#buffer[this.#at++] = (rest & 0x7f) | 0x80;
      rest = ((rest >>> 7) | (above << 25)) >>> 0;
      above >>>= 7;
    }
    this.#buffer[this.#at++] = rest;
    return this;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, 2 * this.#buffer.length));
    this.#buffer.copy(grown);
    this.#buffer = grown;
  }
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 0x80; rest >>>= 7) bytes += 1;
  return bytes;
}
