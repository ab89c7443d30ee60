/** Writes value files in the format of releases 0.5.0 to 0.7.0. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { compressSync } from 'snappy';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KvEntry, KvOp, KvStore } from '../../../src/env/env.ts';
import { SECTOR_BYTES } from '../../../storage-node/adapters/journal-disk.ts';
import {
  LIST_HEAD_BYTES,
  type Pointer,
  type Summary,
  summaryKey,
} from '../../../storage-node/old-formats/value-files/format.ts';
import { compareKeys } from '../../../storage-node/core/api/keys.ts';

/** Puts the entries into the file with this number, and their pointers and its summary into the store. */
export async function addValueFile(
  store: Pick<KvStore, 'batch'>,
  storePath: string,
  file: number,
  entries: readonly KvEntry[],
  { valuesPerBlock = 1_000, isPacked = false } = {},
): Promise<void> {
  const ops: KvOp[] = [];
  const parts: Uint8Array[] = [];
  let [offset, valueBytes] = [0, 0];
  const append = (bytes: Uint8Array): void => {
    parts.push(bytes);
    offset += bytes.length;
  };
  for (let at = 0; at < entries.length; at += valuesPerBlock) {
    const block = entries
      .slice(at, at + valuesPerBlock)
      .map(({ key, value }) => ({ key, value: isPacked ? packed(value) : value, sizeBytes: value.length }));
    append(encodeList(block));
    for (const { key, value, sizeBytes } of block) {
      const pointer = { file, offset, storedBytes: value.length, sizeBytes, label: 0 };
      ops.push({ type: 'put', key, value: encodePointer(pointer) });
      append(value);
      valueBytes += value.length;
    }
    append(new Uint8Array(Math.ceil(offset / SECTOR_BYTES) * SECTOR_BYTES - offset));
  }
  await mkdir(`${storePath}.values`, { recursive: true });
  await writeFile(join(`${storePath}.values`, `${file}.values`), Buffer.concat(parts));
  const keys = entries.map(({ key }) => key).sort(compareKeys);
  const bounds = { lowestKey: keys[0]!, highestKey: keys.at(-1)! };
  const summary = { sizeBytes: offset, valueBytes, liveBytes: valueBytes, isPacked, ...bounds };
  await store.batch([...ops, { type: 'put', key: summaryKey(file), value: encodeSummary(summary) }], {
    sync: false,
  });
}

/** Returns the value compressed, unless that saves less than an eighth. */
export function packed(value: Uint8Array): Uint8Array {
  const compressed = compressSync(value);
  return compressed.length <= (value.length * 7) / 8 ? compressed : value;
}

export function encodePointer({ label, file, offset, storedBytes, sizeBytes }: Pointer): Uint8Array {
  const bytes = Buffer.alloc(18);
  bytes[1] = label;
  for (const [i, field] of [file, offset, storedBytes, sizeBytes].entries())
    bytes.writeUInt32BE(field, 2 + 4 * i);
  return bytes;
}

export function encodeList(entries: readonly KvEntry[]): Buffer {
  const list = Buffer.alloc(entries.reduce((sum, { key }) => sum + key.length + 6, LIST_HEAD_BYTES));
  let at = list.writeUInt32BE(list.length, 4);
  for (const { key, value } of entries) {
    at = list.writeUInt16BE(key.length, at);
    list.set(key, at);
    at = list.writeUInt32BE(value.length, at + key.length);
  }
  list.writeUInt32BE(nodeCrc32(list.subarray(4)), 0);
  return list;
}

export function encodeSummary(summary: Summary): Uint8Array {
  const head = Buffer.alloc(15);
  head.writeUInt32BE(summary.sizeBytes, 0);
  head.writeUInt32BE(summary.valueBytes, 4);
  head.writeUInt32BE(summary.liveBytes, 8);
  head.writeUInt8(Number(summary.isPacked), 12);
  head.writeUInt16BE(summary.lowestKey.length, 13);
  return Buffer.concat([head, summary.lowestKey, summary.highestKey]);
}
