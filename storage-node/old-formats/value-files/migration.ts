/**
 * Releases 0.5.0 to 0.7.0 could keep large values in files, and only pointers to them in LevelDB. Before a store serves,
 * those values move into LevelDB, one file at a time. A start that is interrupted continues with the files that are left.
 *
 * Invariants
 * 1. Every key that may point to a file is looked up before the file is deleted. A key that no longer does keeps its value.
 * 2. A file is deleted only after LevelDB is flushed, which makes the moved values durable.
 * 3. A moved value reads as it did before, damage included. Nothing here computes a value's checksum.
 * 4. Lost values are recorded as suspect before the summary that reveals their loss is deleted.
 */
import { existsSync } from 'node:fs';
import { readdir, rm, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { ReadFreeSpace } from '../../../src/adapters/free-space.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import type { KeyRange } from '../../core/api/effects.ts';
import { after, allOfKind, compareKeys, restOf } from '../../core/api/keys.ts';
import { SHARED_THREADS } from '../../adapters/disk-isolation.ts';
import type { FileStore } from '../../adapters/encrypted-store.ts';
import { FileReader } from '../../adapters/file-reader.ts';
import { SuspectRanges } from '../../adapters/leveldb-files/suspect-ranges.ts';
import { requireRoom } from '../undivided-store.ts';
import {
  decodePointer,
  decodeSummary,
  fileOfSummary,
  SUMMARIES,
  type Summary,
  summaryKey,
} from './format.ts';
import { ValueFile } from './value-file.ts';

const NAME = /^(\d+)\.values$/;
const KEYS_PER_STEP = 256;
const MAX_BATCH_BYTES = 1 * MIB;

interface MigrationOptions {
  readonly readSpace: ReadFreeSpace;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
}

export interface LostValues {
  readonly findings: string[];
  readonly suspectRanges: KeyRange[];
}

export const NONE_LOST: LostValues = { findings: [], suspectRanges: [] };

interface Source {
  readonly number: number;
  readonly file: ValueFile;
  /** It is absent if a crash came before the file's first pointers, or if damage has removed it. */
  readonly summary: Summary | undefined;
}

export function hasValueFiles(storePath: string): boolean {
  return existsSync(`${storePath}.values`);
}

/** A summary can outlast its directory. If the read fails, the check of the tables will find the damage. */
export async function listsValueFiles(store: Pick<FileStore, 'range'>): Promise<boolean> {
  return (await store.range({ ...SUMMARIES, limit: 1 }).catch(() => [])).length > 0;
}

export async function migrateValueFiles(
  store: FileStore,
  storePath: string,
  { readSpace, onProgress }: MigrationOptions,
): Promise<LostValues> {
  const reader = new FileReader(1, SHARED_THREADS);
  const sources = await findSources(store, storePath, reader);
  const lost: LostValues = { findings: [], suspectRanges: [] };
  const totalBytes = sources.reduce((sum, { file }) => sum + file.sizeBytes, 0);
  let doneBytes = 0;
  for (const source of sources) {
    const { number, file } = source;
    await requireRoom(liveBytesOf(source), `${source.file.path} into LevelDB`, readSpace);
    const loss = lossOf(source);
    const isReadable = await moveValues(store, source).finally(() => reader.open.close(file.path));
    if (loss !== null || !isReadable) {
      const record = SuspectRanges.beside(storePath);
      await record.write([...(await record.read()), ...rangesOf(source)]);
      lost.findings.push(`value file ${file.path} is ${loss ?? 'unreadable'}`);
      lost.suspectRanges.push(...rangesOf(source));
    }
    await store.batch([{ type: 'del', key: summaryKey(number) }], { sync: false });
    await store.flush();
    await rm(file.path, { force: true });
    doneBytes += file.sizeBytes;
    onProgress(doneBytes, totalBytes);
  }
  await rmdir(`${storePath}.values`).catch(() => undefined);
  return lost;
}

/** Returns the files that exist or should, the emptiest first, because those free space for the others. */
async function findSources(store: FileStore, storePath: string, reader: FileReader): Promise<Source[]> {
  const directory = `${storePath}.values`;
  const summaries = new Map(
    (await store.range(SUMMARIES)).map(({ key, value }) => [fileOfSummary(key), decodeSummary(value)]),
  );
  const names = hasValueFiles(storePath) ? await readdir(directory) : [];
  const present = new Set(names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number));
  const sources: Source[] = [];
  for (const number of new Set([...summaries.keys(), ...present])) {
    const path = join(directory, `${number}.values`);
    const file = new ValueFile(reader, path, present.has(number) ? (await stat(path)).size : 0);
    sources.push({ number, file, summary: summaries.get(number) ?? undefined });
  }
  return sources.sort((a, b) => liveBytesOf(a) - liveBytesOf(b));
}

function liveBytesOf({ file, summary }: Source): number {
  return summary?.liveBytes ?? file.sizeBytes;
}

function lossOf({ file, summary }: Source): string | null {
  if (file.sizeBytes >= (summary?.sizeBytes ?? 0)) return null;
  return file.sizeBytes === 0 ? 'missing' : 'too short';
}

function rangesOf({ summary }: Source): KvRange[] {
  if (summary === undefined) return [allOfKind('chunk'), allOfKind('page')];
  // The keys of other kinds lie between these two, and may look like pointers.
  return [allOfKind('chunk'), allOfKind('page')].flatMap(({ gte, lt }) => {
    const from = compareKeys(gte, summary.lowestKey) < 0 ? summary.lowestKey : gte;
    const to = compareKeys(summary.highestKey, lt) < 0 ? after(summary.highestKey) : lt;
    return compareKeys(from, to) < 0 ? [{ gte: from, lt: to }] : [];
  });
}

/** Returns false if the disk failed to read a value. That value becomes zeros, and the peers repair it. */
async function moveValues(store: FileStore, source: Source): Promise<boolean> {
  let isReadable = true;
  for await (const keys of candidates(store, source)) {
    const puts: KvOp[] = [];
    let bytes = 0;
    for (const [at, stored] of (await store.getMany(keys)).entries()) {
      const pointer = decodePointer(stored);
      if (pointer?.file !== source.number) continue;
      const value = await source.file.read(pointer);
      isReadable &&= value !== null;
      puts.push({
        type: 'put',
        key: keys[at] as Uint8Array,
        value: value ?? new Uint8Array(pointer.sizeBytes),
      });
      bytes += pointer.sizeBytes;
      if (bytes < MAX_BATCH_BYTES) continue;
      await store.batch(puts.splice(0), { sync: false });
      bytes = 0;
    }
    if (puts.length > 0) await store.batch(puts, { sync: false });
  }
  return isReadable;
}

/** Yields, in portions, all keys that may point to the file. If one of its lists is lost, it searches the store. */
async function* candidates(store: FileStore, source: Source): AsyncGenerator<readonly Uint8Array[]> {
  // A block that a crash tore lies beyond the summary's size.
  const listed = await source.file.keys((source.summary ?? source.file).sizeBytes);
  if (listed !== null) {
    listed.sort(compareKeys);
    for (let at = 0; at < listed.length; at += KEYS_PER_STEP) yield listed.slice(at, at + KEYS_PER_STEP);
    return;
  }
  for (const whole of rangesOf(source)) {
    for (let range: KvRange | null = { ...whole, limit: KEYS_PER_STEP }; range !== null;) {
      const entries = await store.range(range);
      yield entries.filter(({ value }) => decodePointer(value) !== null).map(({ key }) => key);
      range = restOf(range, entries);
    }
  }
}
