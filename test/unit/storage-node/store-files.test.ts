import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { createLogger } from '../../../src/adapters/logger.ts';
import { GIB } from '../../../src/base/limits.ts';
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { LevelStore } from '../../../storage-node/adapters/level-store.ts';
import { SegmentKeys } from '../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../storage-node/store-files.ts';

const root = await mkdtemp(join(tmpdir(), 'tidemark-store-'));
afterAll(() => rm(root, { recursive: true, force: true }));

const directory = { storePath: join(root, 'store'), logStorePath: join(root, 'log-store') };
const { manifest } = new SegmentKeys('vol00000' as VolumeId, 0 as PgIndex);

const lines: string[] = [];
const opened = (freeBytes: number) =>
  StoreFiles.open({
    directory,
    encryptor: null,
    isExpected: false,
    logger: createLogger({ level: 'info', write: (line) => void lines.push(line) }),
    clock: nodeClock,
    readSpace: async () => ({ freeBytes, totalBytes: 100 * GIB }),
    onProgress: () => undefined,
  });

test('an undivided store opens only with room for a copy of its log, and needs none afterwards', async () => {
  const value = new Uint8Array(1_000).fill(7);
  const old = await LevelStore.open(directory.storePath);
  await old.batch([{ type: 'put', key: manifest, value }], { sync: true });
  await old.close();

  await expect(opened(2_000)).rejects.toMatchObject({
    code: 'DISK_FULL',
    nextStep: expect.stringContaining('Free 1 MiB'),
  });
  expect(existsSync(directory.logStorePath)).toBe(false);
  for (const freeBytes of [3_000, 0]) {
    const files = await opened(freeBytes);
    expect(await files.store.get(manifest)).toEqual(Buffer.from(value));
    await files.close();
  }
  expect(lines.filter((line) => line.includes('moving the log'))).toHaveLength(1);
});
