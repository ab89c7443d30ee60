import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { GIB } from '../../../src/base/limits.ts';
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { SegmentKeys } from '../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../storage-node/store-files.ts';

const root = await mkdtemp(join(tmpdir(), 'tidemark-store-'));
afterAll(() => rm(root, { recursive: true, force: true }));

const directory = { storePath: join(root, 'store'), logStorePath: join(root, 'log-store') };
const { manifest } = new SegmentKeys('vol00000' as VolumeId, 0 as PgIndex);

const opened = (freeBytes: number) =>
  StoreFiles.open({
    directory,
    encryptor: null,
    isExpected: false,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: async () => ({ freeBytes, totalBytes: 100 * GIB }),
    onProgress: () => undefined,
  });

test('a store is divided once the disk has room for a copy of the log, and stays so', async () => {
  for (const [freeBytes, isDivided] of [
    [0, false],
    [3 * GIB, true],
    [0, true],
  ] as const) {
    const files = await opened(freeBytes);
    await files.divide();
    expect(existsSync(directory.logStorePath)).toBe(isDivided);
    const written = (await files.store.get(manifest))?.[0] ?? 0;
    await files.store.batch([{ type: 'put', key: manifest, value: Uint8Array.of(written + 1) }], {
      sync: false,
    });
    expect((await files.store.get(manifest))?.[0]).toBe(written + 1);
    await files.close();
  }
  const files = await opened(0);
  await files.divide();
  expect((await files.store.get(manifest))?.[0]).toBe(3);
  await files.close();
});
