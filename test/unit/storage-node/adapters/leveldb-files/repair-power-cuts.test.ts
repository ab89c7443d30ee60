/**
 * Cuts the power at every step of a store's repair. The next start still repairs it, and no suspect range is
 * forgotten.
 */
import { cp, mkdir, readFile, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { repairStore } from '../../../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { cutPowerAtEach, quickDirectory, writeImage } from '../../../../support/storage/power/cuts.ts';
import { DiskWitness } from '../../../../support/storage/power/disk-witness.ts';

const STORE = 'store';
const STORES = [STORE, 'store.new', 'store.damaged'];

let root = '';
/** A store with a table and a log, before it was opened again and after. */
let before = '';
let after = '';

beforeAll(async () => {
  root = await quickDirectory();
  [before, after] = [join(root, 'before'), join(root, 'after')];
  const store = await LevelStore.open(before);
  for (const table of ['first', 'second']) {
    await store.batch([put(table), put('both')], { sync: false });
    await store.flush();
  }
  await store.batch([put('logged')], { sync: false });
  await store.close();
  await cp(before, after, { recursive: true });
  await (await LevelStore.open(after)).close();
});
afterAll(() => rm(root, { recursive: true, force: true }));

function put(key: string) {
  return { type: 'put', key: Buffer.from(key), value: Buffer.from(`value of ${key}`) } as const;
}

interface Repaired {
  readonly keys: readonly string[];
  readonly suspectRanges: readonly string[];
}

async function repair(home: string): Promise<Repaired> {
  const directory = join(home, STORE);
  const { suspectRanges } = await repairStore(directory, { isExpected: true });
  const store = await LevelStore.open(directory);
  const entries = await store.range({ gte: Buffer.from('a'), lt: Buffer.from('z') });
  await store.close();
  return {
    keys: entries.map(({ key }) => Buffer.from(key).toString()),
    suspectRanges: [
      ...new Set(suspectRanges.map(({ gte, lt }) => `${Buffer.from(gte)} to ${Buffer.from(lt)}`)),
    ].sort(),
  };
}

async function namesIn(directory: string, kind: string): Promise<readonly string[]> {
  return (await readdir(directory)).filter((name) => name.includes(kind)).sort();
}

it.each<
  readonly [
    string,
    (home: string) => Promise<void>,
    { readonly keys: readonly string[]; readonly suspectRanges: number },
  ]
>([
  [
    'whose renaming to CURRENT was lost',
    async (home) => {
      await cp(after, join(home, STORE), { recursive: true });
      const [manifest] = await namesIn(after, 'MANIFEST');
      const temporary = `${manifest?.slice('MANIFEST-'.length)}.dbtmp`;
      await rename(join(home, STORE, 'CURRENT'), join(home, STORE, temporary));
      await cp(join(before, 'CURRENT'), join(home, STORE, 'CURRENT'));
    },
    { keys: ['both', 'first', 'logged', 'second'], suspectRanges: 0 },
  ],
  [
    'with a damaged table',
    async (home) => {
      await cp(before, join(home, STORE), { recursive: true });
      const [table] = await namesIn(before, '.ldb');
      const path = join(home, STORE, table as string);
      const bytes = await readFile(path);
      bytes[20] = (bytes[20] as number) ^ 1;
      await writeFile(path, bytes);
    },
    { keys: ['both', 'logged', 'second'], suspectRanges: 1 },
  ],
  [
    'that was renamed for a replacement that is lost',
    (home) => cp(before, join(home, 'store.damaged'), { recursive: true }),
    { keys: ['both', 'first', 'logged', 'second'], suspectRanges: 0 },
  ],
  ['that is gone', async () => undefined, { keys: [], suspectRanges: 1 }],
])('a store %s', async (_, damage, expected) => {
  const home = join(root, 'home');
  await rm(home, { recursive: true, force: true });
  await mkdir(home);
  await damage(home);
  const { steps, from, repaired } = await DiskWitness.watch(home, { stores: STORES }, async (witness) => {
    const adopted = witness.steps.length;
    return { steps: witness.steps, from: adopted, repaired: await repair(home) };
  });
  expect({ ...repaired, suspectRanges: repaired.suspectRanges.length }).toEqual(expected);
  const left = join(root, 'left');
  await cutPowerAtEach(steps, { from, phaseOf: () => 0 }, async (image) => {
    await writeImage(image, left);
    expect(await repair(left)).toEqual(repaired);
  });
});
