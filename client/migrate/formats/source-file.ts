/** A migration's file: its text, its lines and its checksum. It is read once, when it is first needed. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { fileError } from '../../../src/adapters/file-errors.ts';
import { TextReader } from '../../text/text-reader.ts';

export class SourceFile {
  readonly path: string;
  #bytes: Uint8Array | undefined;
  #text: string | undefined;
  #checksum: string | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** The text with Unix line ends, so that a checkout on Windows gives the same schema and rows. */
  get text(): string {
    if (this.#text === undefined) {
      const { path } = this;
      const reader = new TextReader({ name: path, path, encoding: null, takesEncoding: false });
      const text = reader.push(this.#read()) + reader.end();
      // Where line ends are mixed, a carriage return may be part of a value.
      const isMixed = /(?<!\r)\n/.test(text);
      this.#text = isMixed ? text : text.replaceAll(text.includes('\n') ? '\r\n' : '\r', '\n');
    }
    return this.#text;
  }

  /** The SHA-256 of the file's bytes, as Drizzle and Prisma record it. */
  get checksum(): string {
    this.#checksum ??= sha256(this.#read());
    return this.#checksum;
  }

  /** Returns true if the checksum is that of this file, whatever its line ends and byte-order mark were. */
  hasChecksum(checksum: string): boolean {
    if (checksum === this.checksum) return true;
    const unix = this.text.replaceAll('\r\n', '\n');
    const texts = [unix, unix.replaceAll('\n', '\r\n')];
    return texts.some((text) => sha256(text) === checksum || sha256(`\ufeff${text}`) === checksum);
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
