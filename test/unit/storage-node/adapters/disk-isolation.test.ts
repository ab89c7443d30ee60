import { execFileSync } from 'node:child_process';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { isolatedThreads } from '../../../../storage-node/adapters/disk-isolation.ts';
import { LevelStore } from '../../../../storage-node/adapters/level-store.ts';

const ALL = { gte: Uint8Array.of(0), lt: Uint8Array.of(9) };

async function storeOf(nodeId: string) {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-isolation-'));
  const threads = isolatedThreads(nodeId, silentLogger);
  const store = await LevelStore.open(directory, { threads, isCompressed: false });
  onTestFinished(() => store.close().then(() => rm(directory, { recursive: true })));
  await store.batch([{ type: 'put', key: Uint8Array.of(1), value: new Uint8Array(2 * MIB) }], {
    sync: false,
  });
  return { directory, threads, store };
}

it("flushes one node's store while LevelDB hangs in that of another", async () => {
  const [hung, sound] = [await storeOf('a'), await storeOf('b')];
  // This is the name of the first table. A write to a full pipe does not return.
  const table = join(hung.directory, '000005.ldb');
  execFileSync('mkfifo', [table]);
  const flushing = hung.store.flush().catch(() => undefined);
  const pipe = await open(table);
  onTestFinished(async () => {
    await rm(table);
    await pipe.readFile();
    await Promise.all([pipe.close(), flushing]);
  });
  await sound.store.flush();
  expect([sound.store.tables().length, hung.store.tables().length]).toEqual([1, 0]);
});

it('gives the reads of a node a third of the pool, and shows a waiting read no later write', async () => {
  vi.stubEnv('UV_THREADPOOL_SIZE', '12');
  const [hung, sound] = [await storeOf('a'), await storeOf('b')];
  vi.unstubAllEnvs();
  const releases: (() => void)[] = [];
  for (let i = 0; i < 4; i++)
    void hung.threads.limitRead(() => new Promise<void>((resolve) => releases.push(resolve)));
  const waiting = hung.store.range(ALL);
  await hung.store.batch([{ type: 'del', key: Uint8Array.of(1) }], { sync: false });
  expect(await sound.store.range(ALL)).toHaveLength(1);
  expect(await Promise.race([waiting, 'waiting'])).toBe('waiting');
  for (const release of releases) release();
  expect(await waiting).toHaveLength(1);
});
