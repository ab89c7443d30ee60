import { expect, it } from 'vitest';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { warmUp } from '../../../../../compute-node/engine/worker/warm-up.ts';
import { compiledSqlite } from '../../../../support/sqlite/compiled-sqlite.ts';
import { THREAD_FEATURES } from '../../../../../compute-node/features/thread-list.ts';

it('runs its statements, and leaves no connection in the instance', async () => {
  const lib = await SqliteLibrary.load(await compiledSqlite());
  expect(warmUp(lib, THREAD_FEATURES)).toBe(4);
  const { usedBytes } = lib;
  warmUp(lib, THREAD_FEATURES);
  expect(lib.usedBytes).toBe(usedBytes);
});
