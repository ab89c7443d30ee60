/**
 * Records the suspect key ranges that earlier starts found and that are not yet repaired: their newest values
 * may be lost. They are kept in one small file next to the store, which is replaced whole. If that file is
 * unreadable, all keys are suspect.
 *
 *     {"format": 1, "crc32": …, "ranges": [["<first key, hex>", "<end, hex>"], …]}
 */
import { readFile, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KeyRange } from '../../core/api/effects.ts';
import { replaceFile, sync } from '../../../src/adapters/durable-files.ts';
import { EVERYTHING } from './store-survey.ts';

const FORMAT = 1;

export class SuspectRanges {
  readonly #path: string;

  private constructor(path: string) {
    this.#path = path;
  }

  static beside(storeDirectory: string): SuspectRanges {
    return new SuspectRanges(`${storeDirectory}.doubts`);
  }

  async read(): Promise<readonly KeyRange[]> {
    let text: string;
    try {
      text = await readFile(this.#path, 'utf8');
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? [] : [EVERYTHING];
    }
    return decode(text) ?? [EVERYTHING];
  }

  /** Replaces the file and resolves once it is durable. */
  async write(ranges: readonly KeyRange[]): Promise<void> {
    const hex = ranges.map(({ gte, lt }) => [gte.toHex(), lt.toHex()]);
    await replaceFile(
      this.#path,
      Buffer.from(JSON.stringify({ format: FORMAT, crc32: checksum(hex), ranges: hex })),
    );
  }

  async clear(): Promise<void> {
    await rm(this.#path, { force: true });
    await sync(dirname(this.#path));
  }
}

function decode(text: string): readonly KeyRange[] | null {
  try {
    const { format, crc32, ranges } = JSON.parse(text) as {
      format: unknown;
      crc32: unknown;
      ranges: unknown;
    };
    if (format !== FORMAT || crc32 !== checksum(ranges) || !Array.isArray(ranges)) return null;
    return ranges.map(([gte, lt]: [string, string]) => ({
      gte: Uint8Array.fromHex(gte),
      lt: Uint8Array.fromHex(lt),
    }));
  } catch {
    return null;
  }
}

function checksum(ranges: unknown): number {
  return nodeCrc32(Buffer.from(JSON.stringify(ranges)));
}
