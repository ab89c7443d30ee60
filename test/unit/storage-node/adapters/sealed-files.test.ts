/** Tests what an encrypted directory's store and journal write to disk, and how they handle damage. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { Vault } from '../../../../src/adapters/encryption/vault.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { payloadOf } from '../../../../src/base/envelope.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { SECTOR_BYTES } from '../../../../storage-node/adapters/journal-disk.ts';
import { Journal } from '../../../../storage-node/adapters/journal.ts';
import { LevelStore } from '../../../../storage-node/adapters/level-store.ts';
import { EncryptedStore } from '../../../../storage-node/adapters/encrypted-store.ts';
import type { DurableOp, JournalRecovery } from '../../../../storage-node/core/api/effects.ts';
import {
  emptyImage,
  type JournalImage,
  MemoryJournalDisk,
} from '../../../support/storage/memory-journal-disk.ts';

const folder = await mkdtemp(join(tmpdir(), 'tidemark-sealed-'));
afterAll(() => rm(folder, { recursive: true, force: true }));

const SECRET = 'the tide is high at six';
const key = (name: string): Uint8Array => Buffer.from(name);
const EVERYTHING = { gte: key(''), lt: Uint8Array.of(0xff) };

it('a store exposes only its keys, and reports a value that fails to decrypt as damaged', async () => {
  const plain = await LevelStore.open(join(folder, 'store'), { isCompressed: false });
  const vault = Vault.create();
  const store = new EncryptedStore(plain, vault);
  const value = Buffer.from(SECRET);
  const put = (name: string) => ({ type: 'put', key: key(name), value }) as const;
  await store.batch([put('a'), put('b'), put('c')], { sync: false });
  const stored = await plain.range(EVERYTHING);
  expect(stored.map((entry) => Buffer.from(entry.key).toString())).toEqual(['a', 'b', 'c']);
  for (const entry of stored) expect(Buffer.from(entry.value).includes('tide')).toBe(false);
  expect(await store.getMany([key('a'), key('x')])).toEqual([value, undefined]);

  // The cases: a flipped bit, another key's value, and a value that was never encrypted.
  const flipped = Uint8Array.from(stored[0]!.value);
  flipped[flipped.length >> 1]! ^= 1;
  await plain.batch(
    [
      { type: 'put', key: key('a'), value: flipped },
      { type: 'put', key: key('b'), value: stored[2]!.value },
      { type: 'put', key: key('d'), value },
    ],
    { sync: false },
  );
  const read = await store.range(EVERYTHING);
  expect(read.map((entry) => Buffer.from(entry.value).toString())).toEqual(['', '', SECRET, '']);
  const [damaged] = await store.getMany([key('a')]);
  // This is the error that every reader of a damaged value gets.
  expect(() => payloadOf({ what: 'a value', tag: 1, version: 1 }, damaged!, nodeCrc32)).toThrow(
    expect.toSatisfy((error) => isTidemarkError(error, 'CORRUPT')),
  );
  await store.close();
});

interface Opened {
  readonly disk: MemoryJournalDisk;
  readonly journal: Journal;
  readonly recovery: JournalRecovery;
}

async function openJournal(image: JournalImage, encryptor: Vault): Promise<Opened> {
  const disk = new MemoryJournalDisk(image);
  const opened = await Journal.open({
    disk,
    crc32: nodeCrc32,
    encryptor,
    timers: nodeTimers,
    flushStore: async () => undefined,
    onFatal: (error) => {
      throw error;
    },
  });
  return { disk, ...opened };
}

const shows = (image: JournalImage): boolean =>
  [image.ring, ...image.guards.values()].some((bytes) => Buffer.from(bytes).includes('tide'));

it('a journal returns what was appended, and stores no plaintext', async () => {
  const vault = Vault.create();
  const ops: readonly DurableOp[] = [
    { kind: 'home', key: key('page'), value: Buffer.from(SECRET) },
    { kind: 'guard', key: 'register', value: Buffer.from(SECRET) },
    { kind: 'guard', key: 'marks', value: Buffer.from(SECRET) },
  ];
  const first = await openJournal(emptyImage(16 * SECTOR_BYTES), vault);
  first.journal.replayed();
  await new Promise<void>((resolve) => first.journal.append(ops, resolve));
  // After this crash, the data is only in the ring.
  first.journal.abandon();
  const second = await openJournal(first.disk.image(), vault);
  const replayed = second.recovery.entries.flat();
  expect(replayed.map(({ value }) => Buffer.from(value!).toString())).toEqual([SECRET]);
  second.journal.replayed();
  await second.journal.close();
  const left = second.disk.image();
  expect([left.guards.size, shows(first.disk.image()), shows(left)]).toEqual([2, false, false]);

  const third = await openJournal(left, vault);
  expect(third.recovery.damaged).toBe(false);
  expect([...third.recovery.hardState]).toEqual([
    ['register', Buffer.from(SECRET)],
    ['marks', Buffer.from(SECRET)],
  ]);
});
