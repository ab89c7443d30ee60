/**
 * A batch is one record of LevelDB's write-ahead log. Its operations are numbered from `sequence` on,
 * consecutively across all batches of a store.
 */
import { ByteReader, formatFault } from './byte-reader.ts';

export interface StoredEntry {
  readonly key: Uint8Array;
  /** The entry's sequence number. Among entries with the same key, the greatest wins. */
  readonly sequence: number;
  /** The value, or null if the key was deleted. */
  readonly value: Uint8Array | null;
}

export interface WriteBatch {
  readonly sequence: number;
  readonly entries: readonly StoredEntry[];
}

const DELETION = 0;
const VALUE = 1;

/** Decodes a batch. Throws CORRUPT if it is malformed. */
export function decodeWriteBatch(data: Uint8Array): WriteBatch {
  const reader = new ByteReader(data);
  const sequence = reader.fixed64();
  const count = reader.fixed32();
  const entries: StoredEntry[] = [];
  while (!reader.isAtEnd) {
    const type = reader.byte();
    if (type !== DELETION && type !== VALUE) throw formatFault(`an operation of unknown type ${type}`);
    const key = reader.string();
    const value = type === VALUE ? reader.string() : null;
    entries.push({ key, sequence: sequence + entries.length, value });
  }
  if (entries.length !== count) throw formatFault(`${entries.length} operations instead of ${count}`);
  return { sequence, entries };
}
