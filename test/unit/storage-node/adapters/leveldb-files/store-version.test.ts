/** Tests which MANIFEST is used after an interrupted opening. Nothing is damaged, and nothing is lost. */
import { cp, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { repairStore } from '../../../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';

const KEY = Buffer.from('key');
let root = '';
/** One store, before it was opened again and after. */
let before = '';
let after = '';
let directory = '';

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'tidemark-opening-'));
  [before, after, directory] = [join(root, 'before'), join(root, 'after'), join(root, 'store')];
  const store = await LevelStore.open(before);
  await store.batch([{ type: 'put', key: KEY, value: Buffer.from('value') }], { sync: false });
  await store.close();
  await cp(before, after, { recursive: true });
  await (await LevelStore.open(after)).close();
});
afterAll(() => rm(root, { recursive: true, force: true }));
beforeEach(async () => {
  await rm(directory, { recursive: true, force: true });
  await cp(before, directory, { recursive: true });
});

async function manifestOf(store: string): Promise<string> {
  return (await readdir(store)).find((name) => name.startsWith('MANIFEST')) as string;
}

async function expectWhole(value: string | undefined): Promise<void> {
  const repaired = await repairStore(directory, { isExpected: value !== undefined });
  expect(repaired).toMatchObject({ findings: [], suspectRanges: [], isSalvaged: false });
  const store = await LevelStore.open(directory);
  const found = await store.get(KEY);
  await store.close();
  expect(found && Buffer.from(found).toString()).toBe(value);
}

it('takes the one that CURRENT names, not a newer one that is empty', async () => {
  await writeFile(join(directory, await manifestOf(after)), '');
  await expectWhole('value');
});

it('takes the one that CURRENT names, not a newer one that is whole', async () => {
  const newer = await manifestOf(after);
  await cp(join(after, newer), join(directory, newer));
  await expectWhole('value');
});

it.each([
  ['and it', false],
  ['but not it', true],
])(
  'takes the newer one when what the old one needs was deleted, %s, and the renaming to CURRENT was lost',
  async (_, isOldThere) => {
    const number = (await manifestOf(after)).slice('MANIFEST-'.length);
    await rm(directory, { recursive: true });
    await cp(after, directory, { recursive: true });
    await rename(join(directory, 'CURRENT'), join(directory, `${number}.dbtmp`));
    const old = isOldThere ? ['CURRENT', await manifestOf(before)] : ['CURRENT'];
    for (const name of old) await cp(join(before, name), join(directory, name));
    await expectWhole('value');
  },
);

it('recreates a store whose first opening was interrupted', async () => {
  for (const name of await readdir(directory)) await writeFile(join(directory, name), '');
  await writeFile(join(directory, 'MANIFEST-000001'), '');
  await writeFile(join(directory, 'CURRENT'), 'MANIFEST-000001\n');
  await expectWhole(undefined);
});
