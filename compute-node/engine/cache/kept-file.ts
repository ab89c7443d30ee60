/**
 * A cache file whose volume is closed: NAME.pages, and beside it NAME.index with the entries of its index and the state
 * of the volume for which they hold.
 *
 * The index file has the header's checksum and length (32 bits each), the header in JSON, and 16 bytes for each slot that
 * takes space: its page, its checksum and its LSN. A release that does not know the format deletes both files.
 */
import { open, readFile, rm, unlink, utimes } from 'node:fs/promises';
import { dirname } from 'node:path';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { replaceFile, sync } from '../../../src/adapters/durable-files.ts';
import { readUpTo } from '../../../src/adapters/read-file.ts';
import { KIB } from '../../../src/base/limits.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import type { Lsn, RunId, VolumeId } from '../../../src/log/lsn.ts';

export const PAGES_SUFFIX = '.pages';
export const INDEX_SUFFIX = '.index';
const FORMAT = 2;
const PREFIX_BYTES = 8;
const MAX_HEADER_BYTES = KIB;
const KEPT_ENTRY_BYTES = 16;

/** A state of a volume. A cluster that was restored from disk images can use a run's id and LSNs again. */
export interface CachedState {
  readonly run: RunId;
  readonly lsn: Lsn;
  /** The epoch of the newest run at that time. It has a random part, so only the same history has a run with it. */
  readonly headEpoch: Epoch;
}

export interface KeptHeader {
  readonly volume: VolumeId;
  readonly state: CachedState;
  readonly slots: number;
  /** The slots that take disk space, and the end of the last one. */
  readonly usedSlots: number;
  readonly endSlot: number;
  /** The id of the secret from which the key is derived, or null for plaintext (file-keys.ts). */
  readonly secretId: string | null;
  readonly salt: string;
  readonly keptAtMs: number;
}

/** The entries of a kept index. An LSN of 0 marks a slot that only takes space. */
export class KeptEntries {
  readonly bytes: Buffer;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  static allocate(count: number): KeptEntries {
    return new KeptEntries(Buffer.alloc(count * KEPT_ENTRY_BYTES));
  }

  get count(): number {
    return this.bytes.length / KEPT_ENTRY_BYTES;
  }

  first(count: number): KeptEntries {
    return new KeptEntries(this.bytes.subarray(0, count * KEPT_ENTRY_BYTES));
  }

  get(i: number): { readonly page: number; readonly checksum: number; readonly lsn: number } {
    const [{ bytes }, at] = [this, i * KEPT_ENTRY_BYTES];
    return {
      page: bytes.readUInt32LE(at),
      checksum: bytes.readUInt32LE(at + 4),
      lsn: bytes.readDoubleLE(at + 8),
    };
  }

  set(i: number, page: number, checksum: number, lsn: number): void {
    const [{ bytes }, at] = [this, i * KEPT_ENTRY_BYTES];
    bytes.writeUInt32LE(page, at);
    bytes.writeUInt32LE(checksum, at + 4);
    bytes.writeDoubleLE(lsn, at + 8);
  }
}

interface StoredHeader extends KeptHeader {
  readonly format: number;
  readonly entriesChecksum: number;
}

export class KeptFile {
  /** The path without a suffix. */
  readonly name: string;
  readonly header: KeptHeader;
  /** The entries of a file that goes straight to the volume's next engine, and so has no index file. */
  readonly #entries: KeptEntries | null;

  constructor(name: string, header: KeptHeader, entries: KeptEntries | null = null) {
    this.name = name;
    this.header = header;
    this.#entries = entries;
  }

  /** Syncs the pages first, so that no index describes pages that a power cut has lost. */
  static async save(name: string, header: KeptHeader, entries: KeptEntries): Promise<KeptFile> {
    const stored: StoredHeader = { ...header, format: FORMAT, entriesChecksum: nodeCrc32(entries.bytes) };
    const text = Buffer.from(JSON.stringify(stored));
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32LE(nodeCrc32(text), 0);
    prefix.writeUInt32LE(text.length, 4);
    await sync(name + PAGES_SUFFIX);
    await replaceFile(name + INDEX_SUFFIX, Buffer.concat([prefix, text, entries.bytes]));
    return new KeptFile(name, header);
  }

  /** Reads only the header. Returns null if it is damaged or has another format. */
  static async find(name: string): Promise<KeptFile | null> {
    const file = await open(name + INDEX_SUFFIX);
    const parsed = parse(Buffer.from(await readUpTo(file, 0, MAX_HEADER_BYTES).finally(() => file.close())));
    return parsed === null ? null : new KeptFile(name, parsed.header);
  }

  /**
   * Returns the entries, or null if they are damaged. The index is gone for good afterwards, so that it cannot describe
   * pages that have been overwritten since. Of two processes that try this, one fails.
   */
  async takeEntries(): Promise<KeptEntries | null> {
    if (this.#entries !== null) return this.#entries;
    const parsed = parse(await readFile(this.name + INDEX_SUFFIX));
    await touch(this.name + PAGES_SUFFIX);
    await unlink(this.name + INDEX_SUFFIX);
    await sync(dirname(this.name));
    if (parsed === null || nodeCrc32(parsed.rest) !== parsed.header.entriesChecksum) return null;
    return new KeptEntries(parsed.rest);
  }

  async remove(): Promise<void> {
    for (const suffix of [INDEX_SUFFIX, PAGES_SUFFIX]) await rm(this.name + suffix, { force: true });
  }
}

/** Marks a file or a folder as in use (cache-directory.ts). One that cannot be marked is deleted early at worst. */
export async function touch(path: string): Promise<void> {
  const now = new Date();
  await utimes(path, now, now).catch(() => undefined);
}

function parse(bytes: Buffer): { readonly header: StoredHeader; readonly rest: Buffer } | null {
  if (bytes.length <= PREFIX_BYTES) return null;
  const end = PREFIX_BYTES + bytes.readUInt32LE(4);
  const text = bytes.subarray(PREFIX_BYTES, end);
  if (text.length === 0 || nodeCrc32(text) !== bytes.readUInt32LE(0)) return null;
  const header = JSON.parse(text.toString()) as StoredHeader;
  return header.format === FORMAT ? { header, rest: bytes.subarray(end) } : null;
}
