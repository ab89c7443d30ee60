/** Writes value files in the format of releases 0.5.0 to 0.7.0, and runs their garbage collection without timers. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { compressSync } from 'snappy';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { makeDirectory, sync } from '../../../src/adapters/durable-files.ts';
import type { KvEntry, KvOp } from '../../../src/env/env.ts';
import type { Conditions, Load } from '../../../storage-node/adapters/file-collector.ts';
import { SECTOR_BYTES } from '../../../storage-node/adapters/journal-disk.ts';
import { LIST_HEAD_BYTES, type Pointer } from '../../../storage-node/adapters/value-files/format.ts';
import type { SeparatedStore } from '../../../storage-node/adapters/value-files/separated-store.ts';
import { maySeparate } from '../../../storage-node/adapters/value-files/value-index.ts';
import { compareKeys, KIND } from '../../../storage-node/core/api/keys.ts';
import type { StoreFiles } from '../../../storage-node/store-files.ts';

type Put = Extract<KvOp, { type: 'put' }>;

/** No number is used twice, and the names sort in the order of writing, so that seeded tests repeat. */
let nextFile = 4_000_000_000;

export interface WriterOptions {
  /** The smallest value that goes to a file. */
  readonly valueBytes?: number;
  /** A batch with fewer bytes in such values stays in LevelDB. */
  readonly batchBytes?: number;
  readonly valuesPerBlock?: number;
  readonly isPacked?: boolean;
}

/** From now on, the large values of each of the store's batches go to a new file. Batches must not overlap in keys. */
export function writeValueFiles(store: SeparatedStore, options: WriterOptions = {}): void {
  const { valueBytes = 1_000, batchBytes = 1 } = options;
  const batch = store.batch.bind(store);
  store.batch = async (ops, how) => {
    const large = ops.filter(
      (op): op is Put => op.type === 'put' && maySeparate(op.key) && op.value.length >= valueBytes,
    );
    if (large.reduce((sum, { value }) => sum + value.length, 0) < batchBytes) return batch(ops, how);
    const pointers = await addFile(store, large, options);
    const withPointer = (op: KvOp): KvOp[] => {
      const value = pointers.get(op);
      if (value === undefined) return [op];
      const put: KvOp = { type: 'put', key: op.key, value };
      // The deletion makes the store count an overwritten chunk as dead, as it does for a large one.
      return op.key[0] === KIND.chunk ? [{ type: 'del', key: op.key }, put] : [put];
    };
    return batch(ops.flatMap(withPointer), how);
  };
}

/** Writes a file and its summary, and returns the pointer for each put. */
async function addFile(
  { values }: SeparatedStore,
  puts: readonly Put[],
  { valuesPerBlock = 1_000, isPacked = false }: WriterOptions,
): Promise<Map<KvOp, Uint8Array>> {
  const file = nextFile++;
  const pointers = new Map<KvOp, Uint8Array>();
  const parts: Uint8Array[] = [];
  let [offset, valueBytes] = [0, 0];
  const append = (bytes: Uint8Array): void => {
    parts.push(bytes);
    offset += bytes.length;
  };
  for (let at = 0; at < puts.length; at += valuesPerBlock) {
    const block = puts
      .slice(at, at + valuesPerBlock)
      .map((put) => ({ put, key: put.key, value: isPacked ? packed(put.value) : put.value }));
    append(encodeList(block));
    for (const { put, value } of block) {
      const place = { file, offset, storedBytes: value.length };
      pointers.set(put, encodePointer({ ...place, sizeBytes: put.value.length, label: put.label ?? 0 }));
      append(value);
      valueBytes += value.length;
    }
    append(new Uint8Array(Math.ceil(offset / SECTOR_BYTES) * SECTOR_BYTES - offset));
  }
  await writeDurably(values.files.pathOf(file), parts);
  const keys = puts.map(({ key }) => new Uint8Array(key)).sort(compareKeys);
  const bounds = { lowestKey: keys[0]!, highestKey: keys.at(-1)! };
  await values.restore(file, { sizeBytes: offset, valueBytes, liveBytes: valueBytes, isPacked, ...bounds });
  // The store lists its files only when it opens.
  (values.files.sizes as Map<number, number>).set(file, offset);
  return pointers;
}

async function writeDurably(path: string, parts: Uint8Array[]): Promise<void> {
  await makeDirectory(dirname(path));
  const handle = await open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL);
  await handle.writev(parts, 0);
  await handle.sync();
  await handle.close();
  await sync(dirname(path));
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

/** Runs two passes, because a file is rewritten only once a pass has seen it. */
export async function collectFiles(
  files: StoreFiles,
  load: Load,
  over: Partial<Conditions> = {},
): Promise<void> {
  const conditions = { load: () => load, spareBytes: () => 1e9, pause: async () => undefined, ...over };
  for (const { collector } of [...files.separated, ...files.separated]) {
    await collector.deleteDead(conditions);
    await collector.rewrite(conditions);
  }
}
