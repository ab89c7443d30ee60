/**
 * Several clients work on a volume whose cache holds a few pages, and the responses of storage arrive late and in any
 * order. Plain SQLite runs each transaction when its last batch ends, and must return the same rows, counts and errors.
 * Half of the seeds have a cache file with colliding slots, which is damaged now and then.
 */
import { strict as assert } from 'node:assert';
import { statSync, writeFileSync } from 'node:fs';
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { CoreHarness, resultsOf, type StepResult } from './core-harness.ts';
import { SeededRandom } from '../seeded-random.ts';
import { tempCacheFile } from './temp-cache-file.ts';

const CLIENTS = 5;
const ROWS = 600;
const series = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS})`;
const SCHEMA = `
  CREATE TABLE item (id INTEGER PRIMARY KEY, k INTEGER UNIQUE, next INTEGER, body TEXT);
  CREATE TABLE "odd tag" (name TEXT PRIMARY KEY, item REFERENCES item ON DELETE CASCADE, note) WITHOUT ROWID;
  CREATE INDEX by_item ON "odd tag" (item);
  CREATE TABLE log (id INTEGER PRIMARY KEY, what);
  CREATE VIRTUAL TABLE words USING fts5 (body);
  CREATE VIRTUAL TABLE box USING rtree (id, low, high);
  ${series} INSERT INTO item SELECT i, i * 7919 % 10007, 1 + i * 37 % ${ROWS}, printf('w%d %.300c', i % 50, 'x') FROM n;
  ${series} INSERT INTO "odd tag" SELECT 't' || (i * 31 % 1009), i, printf('%.200c', 'n') FROM n;
  ${series} INSERT INTO box SELECT i, i, i + 3 FROM n;
  INSERT INTO words (rowid, body) SELECT id, 'w' || (id % 50) || ' ' || hex(id * k) FROM item;
  CREATE TRIGGER gone AFTER DELETE ON item BEGIN DELETE FROM words WHERE rowid = old.id; END;`;
const CONTENT = ['item', '"odd tag"', 'log', 'words', 'box'].map((table) => `SELECT * FROM ${table}`);

interface Client {
  readonly connection: number;
  /** The statements of the running batch, or null. */
  batch: readonly string[] | null;
  /** The statements of the open transaction that have run, with their results. */
  done: { readonly sql: string; readonly result: StepResult }[];
  lastRowid: bigint;
}

export interface RerunCounts {
  /** The responses that arrived while the thread was free. */
  readonly awaited: number;
  readonly fileHits: number;
}

export async function compareReruns(seed: number, steps = 500): Promise<RerunCounts> {
  const random = new SeededRandom(seed);
  const file = seed % 2 === 0 ? tempCacheFile({ isEncrypted: seed % 4 === 0 }) : null;
  const limits = { pageCacheBytes: (6 + random.below(30)) * PAGE_SIZE_BYTES, busyTimeoutMs: 1e9 };
  const h = await CoreHarness.create({ limits, file: file?.index.buffers ?? null });
  try {
    const lib = await SqliteLibrary.load();
    const plain = PlainDatabase.open(lib, ':memory:');
    plain.execute(`PRAGMA foreign_keys = ON; ${SCHEMA}`);
    assert.equal(h.script(h.connect(), SCHEMA), null);
    const clients = Array.from(
      { length: CLIENTS },
      (): Client => ({ connection: h.connect(), batch: null, done: [], lastRowid: 0n }),
    );
    const byRun = new Map<number, Client>();
    const ended: number[] = [];
    h.onDone = (run) => ended.push(run);
    const check = (run: number): void => {
      const client = byRun.get(run) as Client;
      const [batch, output] = [client.batch as string[], h.output(run)];
      const marks = output.events.flatMap((event) => (event.kind === 'step-begin' ? event.step : []));
      assert.equal(new Set(marks).size, marks.length, `seed ${seed}: a step began twice in ${batch}`);
      client.done.push(
        ...resultsOf(output, batch.length).map((result, i) => ({ sql: batch[i] as string, result })),
      );
      client.batch = null;
      if (output.done?.isAutocommit === true && output.done.isLost !== true)
        compareTransaction(seed, lib, plain, client);
    };
    const start = (client: Client, batch: readonly string[]): void => {
      client.batch = batch;
      byRun.set(h.startSteps(client.connection, ...batch), client);
    };
    let awaited = 0;
    h.holdsPages = true;
    for (
      let step = 0;
      step < steps || clients.some(({ batch, done }) => batch !== null || done.length > 0);
      step += 1
    ) {
      assert.ok(step < steps * 20, `seed ${seed}: the clients do not finish`);
      const client = random.pick(clients);
      if (client.batch === null && client.done.length > 0) start(client, continuationOf(random, client));
      else if (client.batch === null && step < steps) start(client, beginningOf(random));
      while (h.pendingResponses > 0 && random.chance(0.5)) {
        h.deliver(random.below(h.pendingResponses));
        awaited += 1;
      }
      if (file !== null && random.chance(0.02)) damage(file.index.buffers.path, random);
      // A transaction that waits for its turn goes on at a deadline.
      h.nowMs += 5;
      h.turn();
      for (const run of ended.splice(0)) check(run);
    }
    h.holdsPages = false;
    const reader = h.connect();
    for (const sql of CONTENT)
      assert.deepEqual(h.rows(reader, sql), plain.query(sql), `seed ${seed}: ${sql}`);
    assert.deepEqual(h.rows(reader, 'PRAGMA integrity_check'), [['ok']]);
    return { awaited, fileHits: h.core.statistics.cacheFileHits };
  } finally {
    h.pages.close();
    file?.remove();
  }
}

function compareTransaction(seed: number, lib: SqliteLibrary, plain: PlainDatabase, client: Client): void {
  const done = client.done.splice(0);
  const first = done[0]?.sql;
  // The rows of these transactions belong to a snapshot, or to nothing after a conflict.
  const isConflict = done.some(({ result }) => result.error?.extendedCode === 'SQLITE_BUSY_SNAPSHOT');
  const hasWritten = done.some(({ result }) => result.affectedRows > 0);
  const mayBeOlder = first === 'BEGIN CONCURRENT' || first === 'BEGIN';
  const isUnchecked = isConflict || (mayBeOlder && (!hasWritten || done.at(-1)?.sql === 'ROLLBACK'));
  lib.c.sqlite3_set_last_insert_rowid(plain.pointer, client.lastRowid);
  for (const { sql, result } of isUnchecked ? [] : done) {
    const what = `seed ${seed}: ${sql}, in ${done.map((statement) => statement.sql).join('; ')}`;
    let rows: SqlValue[][] | string;
    try {
      rows = plain.query(sql.replace('CONCURRENT', 'IMMEDIATE'));
    } catch (error) {
      rows = (error as Error).message;
    }
    assert.deepEqual(result.error?.message ?? result.rows, rows, what);
    if (typeof rows !== 'string' && /^(INSERT|UPDATE|DELETE)/.test(sql))
      assert.equal(result.affectedRows, Number(lib.c.sqlite3_changes64(plain.pointer)), what);
  }
  // Each transaction ends by telling the client's rowid, which a conflict leaves undefined.
  client.lastRowid = (done.at(-1)?.result.rows[0]?.[0] as bigint | undefined) ?? client.lastRowid;
}

const TELL_ROWID = 'SELECT last_insert_rowid()';

function beginningOf(random: SeededRandom): readonly string[] {
  const some = (most: number): string[] =>
    Array.from({ length: 1 + random.below(most) }, () => statementOf(random));
  switch (random.below(8)) {
    case 0:
      return [random.pick(['BEGIN IMMEDIATE', 'BEGIN']), ...some(4), 'COMMIT', TELL_ROWID];
    case 1:
      return [
        'SAVEPOINT s',
        writeOf(random),
        ...some(2),
        'ROLLBACK TO s',
        ...some(2),
        'RELEASE s',
        TELL_ROWID,
      ];
    case 2:
      return ['BEGIN IMMEDIATE', ...some(2)];
    case 3:
      return random.chance(0.5) ? ['BEGIN CONCURRENT'] : ['BEGIN CONCURRENT', ...some(2)];
    default:
      return [statementOf(random), TELL_ROWID];
  }
}

function continuationOf(random: SeededRandom, { done }: Client): readonly string[] {
  const isLost = done.some(({ result }) => result.error?.extendedCode === 'SQLITE_BUSY_SNAPSHOT');
  if (isLost) return ['ROLLBACK', TELL_ROWID];
  return random.chance(0.6) ? [statementOf(random)] : ['COMMIT', TELL_ROWID];
}

function statementOf(random: SeededRandom): string {
  const id = 1 + random.below(ROWS);
  if (random.chance(0.5)) return writeOf(random);
  return random.pick([
    `SELECT k, length(body) FROM item WHERE id = ${id}`,
    `SELECT name, k FROM "odd tag" JOIN item ON item.id = item WHERE item BETWEEN ${id} AND ${id + 3} ORDER BY 1`,
    `WITH RECURSIVE c(i, n) AS (SELECT ${id}, 0 UNION ALL SELECT next, n + 1 FROM c JOIN item ON id = i WHERE n < ${random.below(60)}) SELECT sum(i) FROM c`,
    `SELECT rowid FROM words WHERE words MATCH 'w${id % 50}' ORDER BY rowid`,
    `SELECT id FROM box WHERE low <= ${id} AND high >= ${id} ORDER BY id`,
    'SELECT count(*), sum(k) FROM item NOT INDEXED',
  ]);
}

function writeOf(random: SeededRandom): string {
  const [id, k] = [1 + random.below(ROWS + 50), random.below(10_007)];
  return random.pick([
    `UPDATE item SET k = ${k} WHERE id = ${id} RETURNING next`,
    `UPDATE item SET next = next % ${ROWS} + 1 WHERE id IN (${id}, ${1 + (k % ROWS)}, ${1 + ((k * 3) % ROWS)})`,
    `DELETE FROM item WHERE id = ${id}`,
    `INSERT INTO item VALUES (${id}, ${k}, 1, printf('%.${random.pick([10, 9_000])}c', 'y'))`,
    `INSERT INTO log SELECT ${k} * 1000 + id, last_insert_rowid() FROM item WHERE id IN (${id}, ${1 + (k % ROWS)})`,
    `INSERT OR REPLACE INTO "odd tag" VALUES ('t${k % 1009}', ${id}, NULL)`,
    `UPDATE words SET body = 'w${k % 50} changed' WHERE rowid = ${id}`,
    `UPDATE box SET low = ${k % ROWS}, high = ${(k % ROWS) + 2} WHERE id = ${id}`,
  ]);
}

function damage(path: string, random: SeededRandom): void {
  writeFileSync(path, Buffer.alloc(random.below(statSync(path).size + 1), random.below(3)), { flag: 'r+' });
}
