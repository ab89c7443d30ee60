/**
 * Warms up a spare thread before it has a volume (engine-workers.ts). It runs typical statements on an empty volume that
 * exists only here, so that SQLite and the engine are already compiled when a volume arrives from a stalled thread.
 */
import { MIB } from '../../../src/base/limits.ts';
import { NO_LSN } from '../../../src/log/lsn.ts';
import type { EngineLimits } from '../api.ts';
import type { FromWorker, PageResponse } from '../worker-messages.ts';
import { EngineCore } from './core.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import type { Host } from './vfs/host.ts';
import type { ThreadFeature } from './thread-feature.ts';

const STATEMENTS = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT UNIQUE, n REAL)',
  'CREATE INDEX i ON t (n)',
  'BEGIN',
  "INSERT INTO t (name, n) VALUES ('a', 1.5), ('b', 2)",
  "UPDATE t SET n = n + 1 WHERE name = 'a'",
  'COMMIT',
  'SELECT a.name, upper(b.name) FROM t a JOIN t b ON a.id <= b.id WHERE a.n > 0 GROUP BY a.name ORDER BY b.n DESC LIMIT 5',
  'DELETE FROM t',
];
/** The statements reach none of these, and their clock stands still. */
const LIMITS: EngineLimits = {
  pageCacheBytes: MIB,
  cacheMemoryBytes: MIB,
  maxTransactionBytes: MIB,
  transactionMemoryBytes: MIB,
  tempDirectory: '',
  tempBytes: 0,
  sqlMemoryBytes: MIB,
  statementTimeoutMs: 0,
  busyTimeoutMs: 1,
  writableTimeoutMs: 1,
  transactionTimeoutMs: 1,
  maxRowBytes: MIB,
  maxSqlBytes: MIB,
  maxConnections: 1,
};

/** Returns the number of commits. */
export function warmUp(lib: SqliteLibrary, features: readonly ThreadFeature[]): number {
  const core = new EngineCore(lib, emptyHost(), {
    features,
    limits: LIMITS,
    headLsn: NO_LSN,
    databaseName: 'warm-up',
    readonlyReason: null,
    enforcesForeignKeys: true,
  });
  const steps = STATEMENTS.map((sql) => ({
    statement: { sql, args: [], namedArgs: [], wantRows: true },
    condition: null,
  }));
  core.accept({ kind: 'connect', connection: 1, slot: 1, options: { readonly: false, role: 'schema' } });
  core.accept({ kind: 'run', connection: 1, run: 1, source: { kind: 'steps', steps } });
  core.turn(Number.POSITIVE_INFINITY);
  core.abandon();
  return core.statistics.commits;
}

function emptyHost(): Host {
  const responses: PageResponse[] = [];
  const post = (message: FromWorker): void => {
    if (message.kind !== 'fetch') return;
    const { request, at, pages } = message;
    responses.push({
      request,
      at,
      pages,
      error: null,
      lsns: pages.map(() => NO_LSN),
      data: new Uint8Array(),
    });
  };
  return {
    post,
    nextPageResponse: () => responses.shift() ?? null,
    nowMs: () => 0,
    vdl: () => NO_LSN,
    mtrBytesTaken: () => 0,
    isWritable: () => true,
    isInterrupted: () => false,
    wantUpdates: () => {},
    flush: () => {},
    takeMessages: () => {},
  };
}
