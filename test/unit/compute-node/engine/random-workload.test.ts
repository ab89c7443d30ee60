/**
 * Runs random SQL through the engine and through plain SQLite. The rows must match after every transaction,
 * the database must be valid, and a replay of the log must reproduce it. Tiny caches force reads from
 * storage, and VDL is held back at random so that states above it are kept.
 */
import { describe, it } from 'vitest';
import { compareWithPlainSqlite } from '../../../support/engine/random-sql.ts';

describe('random work', () => {
  for (const seed of [1, 2, 3, 4, 5, 6]) {
    it(`gives what plain SQLite gives (seed ${seed})`, () => compareWithPlainSqlite(seed));
  }
});
