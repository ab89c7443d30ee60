/** A migration's file: its text, its lines and its checksum. It is read once, when it is first needed. */
import { createHash } from 'node:crypto';
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { legacyHookDecode } from '@exodus/bytes/encoding.js';
import { fileError } from '../../../../src/adapters/file-errors.ts';
import { unlessThrown } from '../../../../src/base/errors.ts';
import { TextReader } from '../../../text/text-reader.ts';

/** This much of a file shows whether it is SQL. A database or an archive in the folder is not read in full. */
const HEAD_BYTES = 65_536;

export class SourceFile {
  readonly path: string;
  readonly #encoding: string | null;
  #bytes: Uint8Array | undefined;
  #text: string | undefined;
  #checksum: string | undefined;
  #fingerprint: string | undefined;

  constructor(path: string, encoding: string | null) {
    this.path = path;
    this.#encoding = encoding;
  }

  /** The text with Unix line ends, so that a checkout on Windows gives the same schema and rows. */
  get text(): string {
    if (this.#text === undefined) {
      const reader = new TextReader({ name: this.path, encoding: this.#encoding, takesEncoding: true });
      const text = reader.push(this.#read()) + reader.end();
      // Where line ends are mixed, a carriage return may be part of a value.
      const isMixed = /(?<!\r)\n/.test(text);
      this.#text = isMixed ? text : text.replaceAll(text.includes('\n') ? '\r\n' : '\r', '\n');
    }
    return this.#text;
  }

  /** The text of a file that need not run, and so may have any encoding. It is empty if the file cannot be read. */
  get lenientText(): string {
    return unlessThrown(() => this.#decodeLeniently(this.#read()), '');
  }

  /** The beginning of `lenientText`. */
  get head(): string {
    const bytes = Buffer.allocUnsafe(HEAD_BYTES);
    let descriptor: number | undefined;
    try {
      descriptor = openSync(this.path, 'r');
      return this.#decodeLeniently(bytes.subarray(0, readSync(descriptor, bytes)));
    } catch {
      return '';
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }

  /** Two files have the same fingerprint if they differ only in white space and encoding. */
  get fingerprint(): string {
    this.#fingerprint ??= sha256(this.lenientText.replace(/\s+/g, ' ').trim());
    return this.#fingerprint;
  }

  /** The SHA-256 of the file's bytes, as Drizzle and Prisma record it. */
  get checksum(): string {
    this.#checksum ??= sha256(this.#read());
    return this.#checksum;
  }

  /** Returns true if the checksum is that of this file, whatever its line ends and byte-order mark were. */
  hasChecksum(checksum: string): boolean {
    // Early releases of Prisma wrote each byte without its leading zero.
    const matches = (hex: string): boolean =>
      checksum === hex || checksum === hex.replace(/0(.)|(..)/g, '$1$2');
    if (matches(this.checksum)) return true;
    const unix = this.text.replaceAll('\r\n', '\n');
    const texts = [unix, unix.replaceAll('\n', '\r\n')];
    return texts.some((text) => matches(sha256(text)) || matches(sha256(`\ufeff${text}`)));
  }

  /** Without its NULs, UTF-16 that has no byte-order mark still shows its keywords, so it is not overlooked. */
  #decodeLeniently(bytes: Uint8Array): string {
    return legacyHookDecode(bytes, this.#encoding ?? 'utf-8')
      .replaceAll('\0', '')
      .replace(/\r\n?/g, '\n');
  }

  #read(): Uint8Array {
    try {
      this.#bytes ??= readFileSync(this.path);
    } catch (error) {
      throw fileError(`cannot read ${this.path}`, this.path, error, 'restore the file');
    }
    return this.#bytes;
  }
}

export function sha256(content: Uint8Array | string): string {
  return createHash('sha256').update(content).digest('hex');
}

/** Counts the line ends between two offsets. */
export function linesBetween(text: string, from: number, to: number): number {
  let count = 0;
  for (let at = from; at < to; at++) if (text[at] === '\n') count++;
  return count;
}
