import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { freeSpaceOf } from '../../../../../src/adapters/free-space.ts';
import { DirectoryStore } from '../../../../../src/adapters/object-store/directory-store.ts';

let folder: string;
/** Each function lets one running write go on. */
let running: (() => void)[];
let store: DirectoryStore;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-directory-store-'));
  running = [];
  store = new DirectoryStore(folder, () =>
    new Promise<void>((resolve) => running.push(resolve)).then(freeSpaceOf(folder)),
  );
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
});

afterEach(async () => {
  vi.useRealTimers();
  await rm(folder, { recursive: true });
});

function putSix(): Promise<string[]> {
  const outcomeOf = (key: string) => store.put(key, Uint8Array.of(1)).then(() => 'written', String);
  return Promise.all([...'abcdef'].map(outcomeOf));
}

async function letTwoRun(ms: number): Promise<void> {
  while (running.length < 2) await nextTurn();
  vi.advanceTimersByTime(ms);
}

test('a long queue of slow writes is not taken for a hung file system', async () => {
  const outcomes = putSix();
  for (let pair = 0; pair < 3; pair += 1) {
    await letTwoRun(50_000);
    for (const goOn of running.splice(0)) goOn();
  }
  expect(await outcomes).toEqual(Array(6).fill('written'));
});

test('a hung file system fails the running calls and the waiting ones after a minute', async () => {
  const outcomes = putSix();
  await letTwoRun(60_000);
  expect(await outcomes).toEqual(Array(6).fill(expect.stringContaining('has not responded for 60 s')));
});
