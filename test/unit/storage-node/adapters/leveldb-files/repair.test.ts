/**
 * Flips one bit in a real LevelDB directory and repairs it. The store then shows the same state as before, or
 * an earlier state of its unsynced tail, or differs only in keys that are reported as suspect.
 */
import { cp, mkdtemp, readFile, readdir, rm, truncate, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { repairStore } from '../../../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { SuspectRanges } from '../../../../../storage-node/adapters/leveldb-files/suspect-ranges.ts';
import { surveyStore } from '../../../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import type { KvOp } from '../../../../../src/env/env.ts';
import { compareKeys } from '../../../../../storage-node/core/api/keys.ts';
import type { KeyRange } from '../../../../../storage-node/core/api/effects.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const random = new SeededRandom(7);
let root = '';
let original = '';
/**
 * What the store showed after each batch that is in its write-ahead log only; the last is its newest state.
 */
const states: Map<string, string>[] = [];

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'tidemark-repair-'));
  original = join(root, 'original');
  const state = new Map<string, string>();
  const store = await LevelStore.open(original, { writeBufferBytes: 64 * 1024 });
  const write = async (count: number): Promise<void> => {
    const ops: KvOp[] = [];
    for (let i = 0; i < count; i += 1) {
      const key = `key${String(Math.floor(random.next() * 120)).padStart(4, '0')}`;
      if (random.next() < 0.15) {
        ops.push({ type: 'del', key: Buffer.from(key) });
        state.delete(key);
      } else {
        const value = `${random.id(8)} `.repeat(1 + Math.floor(random.next() * 40)) + random.id(60);
        ops.push({ type: 'put', key: Buffer.from(key), value: Buffer.from(value) });
        state.set(key, value);
      }
    }
    await store.batch(ops, { sync: false });
  };
  for (let table = 0; table < 3; table += 1) {
    for (let i = 0; i < 10; i += 1) await write(8);
    await store.flush();
  }
  // The last write of a flush is in the log as well.
  states.push(new Map(state));
  for (let i = 0; i < 6; i += 1) {
    await write(5);
    states.push(new Map(state));
  }
  await cp(original, join(root, 'copy'), { recursive: true });
  await store.close();
  await rm(original, { recursive: true });
  original = join(root, 'copy');
});
afterAll(() => rm(root, { recursive: true, force: true }));

async function shown(directory: string): Promise<Map<string, string>> {
  const store = await LevelStore.open(directory);
  try {
    const entries = await store.range({ gte: Buffer.from('key'), lt: Buffer.from('kez') });
    return new Map(
      entries.map(({ key, value }) => [Buffer.from(key).toString(), Buffer.from(value).toString()]),
    );
  } finally {
    await store.close();
  }
}

function isSuspect(suspectRanges: readonly KeyRange[], key: string): boolean {
  const bytes = Buffer.from(key);
  return suspectRanges.some(({ gte, lt }) => compareKeys(gte, bytes) <= 0 && compareKeys(bytes, lt) < 0);
}

function judge(found: Map<string, string>, suspectRanges: readonly KeyRange[]): string | null {
  const faults = states.map((state) => {
    for (const key of new Set([...state.keys(), ...found.keys()])) {
      if (state.get(key) !== found.get(key) && !isSuspect(suspectRanges, key)) return key;
    }
    return null;
  });
  return faults.includes(null) ? null : `${faults.at(-1)} differs and is not in doubt`;
}

async function damaged(damage: (directory: string) => Promise<void>): Promise<string> {
  const directory = join(root, 'store');
  for (const suffix of ['', '.doubts', '.new', '.damaged'])
    await rm(directory + suffix, { recursive: true, force: true });
  await cp(original, directory, { recursive: true });
  await damage(directory);
  return directory;
}

async function checkRepaired(damage: (directory: string) => Promise<void>): Promise<readonly string[]> {
  const directory = await damaged(damage);
  const repaired = await repairStore(directory, { isExpected: true });
  const survey = await surveyStore(directory);
  expect(survey.findings).toEqual([]);
  expect(judge(await shown(directory), repaired.suspectRanges)).toBeNull();
  return repaired.findings;
}

const isChecked = (name: string): boolean => /\.(ldb|log)$|^MANIFEST|^CURRENT$/.test(name);

describe('a store as it was written', () => {
  it('is found intact and left alone', async () => {
    const directory = await damaged(async () => undefined);
    const before = await readdir(directory);
    const repaired = await repairStore(directory, { isExpected: true });
    expect(repaired).toMatchObject({ findings: [], suspectRanges: [], isSalvaged: false });
    expect(await readdir(directory)).toEqual(before);
    expect(judge(await shown(directory), [])).toBeNull();
    expect(await shown(directory)).toEqual(states.at(-1));
  });

  it('has several tables and a write-ahead log', async () => {
    const survey = await surveyStore(original);
    expect(survey.tables.length).toBeGreaterThan(1);
    expect(survey.logs.flatMap(({ batches }) => batches).length).toBeGreaterThanOrEqual(6);
  });
});

describe('one flipped bit', () => {
  it('in any file is found, or harmless', async () => {
    for (const name of (await readdir(original)).filter(isChecked)) {
      const { length } = await readFile(join(original, name));
      const step = Math.max(1, Math.floor(length / 40));
      for (let at = Math.floor(random.next() * step); at < length; at += step) {
        await checkRepaired((directory) => flip(join(directory, name), at, Math.floor(random.next() * 8)));
      }
    }
  });

  it('in a table always marks lost keys as suspect', async () => {
    const table = (await readdir(original)).find((name) => name.endsWith('.ldb')) as string;
    const directory = await damaged((copy) => flip(join(copy, table), 10, 3));
    const repaired = await repairStore(directory, { isExpected: true });
    expect(repaired.isSalvaged).toBe(true);
    expect(repaired.suspectRanges).toHaveLength(1);
    const read = await SuspectRanges.beside(directory).read();
    expect(read.map(({ gte }) => Buffer.from(gte))).toEqual(
      repaired.suspectRanges.map(({ gte }) => Buffer.from(gte)),
    );
    expect(read.map(({ lt }) => Buffer.from(lt))).toEqual(
      repaired.suspectRanges.map(({ lt }) => Buffer.from(lt)),
    );
  });
});

describe('files that are gone', () => {
  it.each(['MANIFEST', 'CURRENT', '.log', '.ldb'])('%s', async (kind) => {
    const findings = await checkRepaired(async (directory) => {
      const name = (await readdir(directory)).find((file) => file.includes(kind)) as string;
      await unlink(join(directory, name));
    });
    expect(findings.length).toBeGreaterThan(0);
  });

  it('all of them: every key is suspect, if there was a store', async () => {
    const directory = await damaged(async (copy) => rm(copy, { recursive: true }));
    expect((await repairStore(directory, { isExpected: false })).suspectRanges).toEqual([]);
    expect((await repairStore(directory, { isExpected: true })).suspectRanges).toHaveLength(1);
  });

  it.each(['.ldb', '.log', 'MANIFEST'])('the end of %s', async (kind) => {
    for (const cutBytes of [1, 3, 48, 100]) {
      await checkRepaired(async (directory) => {
        const name = (await readdir(directory)).find((file) => file.includes(kind)) as string;
        const { length } = await readFile(join(directory, name));
        await truncate(join(directory, name), Math.max(0, length - cutBytes));
      });
    }
  });
});

async function flip(path: string, at: number, bit: number): Promise<void> {
  const bytes = await readFile(path);
  bytes[at] = (bytes[at] as number) ^ (1 << bit);
  await writeFile(path, bytes);
}
