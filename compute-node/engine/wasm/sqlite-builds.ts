/**
 * The builds of SQLite that this release has, each with its patches. A compute node runs the one that its cluster's level
 * allows. docs/internals/sqlite-versions.md says how to add the next.
 */
import { createRequire } from 'node:module';
import { assert } from '../../../src/base/assert.ts';
import { NEWEST_SQLITE_LEVEL } from '../../../src/level/levels.ts';
import { type SqliteVersion, UNSTAMPED_SQLITE, versionText } from '../database-file/sqlite-stamp.ts';
import type { Insertion } from './insert-code.ts';
import { PLANNER_FIX } from './planner-fix.ts';
import { rowCounters } from './row-counters.ts';

interface SqliteBuild {
  readonly packageName: string;
  readonly importLoader: () => Promise<{ readonly default: unknown }>;
  readonly patches: readonly Insertion[];
  /** The offset of `pParse` in the struct `sqlite3` (worker/sqlite/private-structs.ts). */
  readonly parserAt: number;
}

export const NEWEST_SQLITE: SqliteVersion = 3_055_000;
export const PREVIOUS_SQLITE: SqliteVersion = UNSTAMPED_SQLITE;

const BUILDS: ReadonlyMap<SqliteVersion, SqliteBuild> = new Map([
  [
    NEWEST_SQLITE,
    {
      packageName: '@sqlite.org/sqlite-wasm',
      importLoader: () => import('@sqlite.org/sqlite-wasm'),
      patches: rowCounters({ afterRangeTest: '0d500c53', beforeVirtualNext: '0d8001' }),
      parserAt: 280,
    },
  ],
  [
    PREVIOUS_SQLITE,
    {
      packageName: 'sqlite-wasm-3.54',
      importLoader: () => import('sqlite-wasm-3.54'),
      patches: [PLANNER_FIX, ...rowCounters({ afterRangeTest: '0d4c0c4f', beforeVirtualNext: '0d7a' })],
      parserAt: 268,
    },
  ],
]);

/** Below the level, the previous release may still take any volume over. */
export function sqliteAtLevel(level: number): SqliteVersion {
  return level >= NEWEST_SQLITE_LEVEL ? NEWEST_SQLITE : PREVIOUS_SQLITE;
}

export function hasBuild(version: SqliteVersion): boolean {
  return BUILDS.has(version);
}

export function buildOf(version: SqliteVersion): SqliteBuild {
  const build = BUILDS.get(version);
  assert(build !== undefined, `this release has no build of SQLite ${versionText(version)}`);
  return build;
}

export function wasmPathOf(version: SqliteVersion): string {
  return createRequire(import.meta.url).resolve(`${buildOf(version).packageName}/sqlite3.wasm`);
}
