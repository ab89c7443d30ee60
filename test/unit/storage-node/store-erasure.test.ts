/** Erasure from the real LevelDB. The oracle is a search of all files. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { freeSpaceOf } from '../../../src/adapters/free-space.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import type { Lsn, PageNumber, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { SegmentKeys } from '../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../storage-node/store-files.ts';
import { filesWith, marked } from '../../support/markers.ts';

const UNSYNCED = { sync: false };
const [GONE, KEPT] = [randomBytes(16), randomBytes(16)];
const isGone = (volume: string): boolean => volume.endsWith('gone');
let directory: string;
let files: StoreFiles;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tidemark-erasure-'));
});
afterEach(async () => {
  await files.close();
  await rm(directory, { recursive: true });
});

async function open(): Promise<void> {
  files = await StoreFiles.open({
    directory: { storePath: join(directory, 'store'), logStorePath: join(directory, 'log-store') },
    encryptor: null,
    isExpected: false,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: freeSpaceOf(directory),
    onProgress: () => {},
  });
}

function putsOf(volume: string, pages: number, sizeBytes = 4_000) {
  const keys = new SegmentKeys(volume as VolumeId, 0 as PgIndex);
  return Array.from({ length: pages }, (_, page) => keys.image(page as PageNumber, 1 as Lsn))
    .concat([keys.chunk(1 as Lsn)])
    .map((key) => ({ type: 'put' as const, key, value: marked(isGone(volume) ? GONE : KEPT, sizeBytes) }));
}
type Puts = ReturnType<typeof putsOf>;

/** The `neighbours` are in the same batch. */
async function write(volume: string, pages: number, neighbours: Puts = []): Promise<Puts> {
  const puts = putsOf(volume, pages);
  await files.store.batch([...puts, ...neighbours], UNSYNCED);
  return puts;
}

const remove = (puts: Puts) =>
  files.store.batch(
    puts.map(({ key }) => ({ type: 'del', key })),
    UNSYNCED,
  );

async function erase(between = async () => {}): Promise<void> {
  let count = 0;
  for await (const _ of files.erase(isGone)) {
    expect(++count).toBeLessThan(200);
    await between();
  }
}

async function expectIntact(puts: Puts): Promise<void> {
  const values = await files.store.getMany(puts.map(({ key }) => key));
  expect(puts.filter(({ value }, i) => !value.equals(values[i] ?? Buffer.of())).length).toBe(0);
}

it.each([
  ['in a write-ahead log', '.log', 2, false],
  ['in many tables', '.ldb', 40, false],
  ['in tables after a restart', '.ldb', 40, true],
])('erases values %s, and keeps the others', async (_, extension, count, restarts) => {
  await open();
  const [kept, gone]: [Puts, Puts] = [[], []];
  for (let i = 0; i < count; i += 1) {
    const stem = (i * 37) % 101;
    const doomed = i % 2 === 0 ? putsOf(`${stem}-gone`, 1, 40) : putsOf(`${stem}-gone`, 30);
    kept.push(...(await write(`${stem}-stays`, 60, doomed)));
    gone.push(...doomed);
  }
  await remove(gone);
  if (restarts) await files.close().then(open);
  expect((await filesWith(directory, GONE)).join()).toContain(extension);
  let added = 0;
  await erase(async () => void kept.push(...(await write(`${added++}-new`, 20))));
  expect(await filesWith(directory, GONE)).toEqual([]);
  await expectIntact(kept);
});

it('erases a table with a single key, and then rewrites nothing', async () => {
  await open();
  await remove(await write('gone', 1));
  await erase();
  expect(await filesWith(directory, GONE)).toEqual([]);
  await write('stays', 5);
  await files.store.flush();
  const tables = async () =>
    (await readdir(directory, { recursive: true })).filter((name) => name.endsWith('.ldb'));
  const before = await tables();
  await erase();
  expect(await tables()).toEqual(before);
});

it('loses no live value of a volume that is taken for gone', async () => {
  await open();
  const puts = await write('gone', 5);
  await erase();
  await expectIntact(puts);
});
