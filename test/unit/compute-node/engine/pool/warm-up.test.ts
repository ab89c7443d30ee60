import { expect, it } from 'vitest';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { warmUp } from '../../../../../compute-node/engine/worker/warm-up.ts';
import { compiledSqlite } from '../../../../support/sqlite/compiled-sqlite.ts';

it('runs its statements, and leaves no connection in the instance', async () => {
  const lib = await SqliteLibrary.load(await compiledSqlite());
  expect(warmUp(lib)).toBe(4);
  const { usedBytes } = lib;
  warmUp(lib);
  expect(lib.usedBytes).toBe(usedBytes);
});
