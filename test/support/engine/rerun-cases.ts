/** One case for each rule of reruns (compute-node/engine/worker/miss-reruns.ts). Each throws if its rule is broken. */
import { strict as assert } from 'node:assert';
import { type EngineLimits, NO_USE, type StepEnd } from '../../../compute-node/engine/api.ts';
import { LongReads } from '../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { ColdAndWarm, SETTINGS } from './cold-and-warm.ts';
import { CoreHarness, resultsOf, type StepResult } from './core-harness.ts';
import { ReaderBeside } from './inline-reader.ts';
import { MemoryVolume } from './memory-volume.ts';

/** Each row has a page of its own, and names a row far from it. */
const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, next INTEGER, pad TEXT);
  CREATE TABLE note (id INTEGER PRIMARY KEY, what);
  CREATE TABLE child (parent REFERENCES note);
  CREATE TABLE keyed (id INTEGER PRIMARY KEY, name TEXT UNIQUE);
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300)
    INSERT INTO t SELECT i, 0, 1 + i * 113 % 299, printf('%.3000c', 'x') FROM n;
  INSERT INTO keyed SELECT id, printf('%03d%.900c', id, 'k') FROM t;`;
const WARM = 'SELECT v, (SELECT count(*) FROM note), (SELECT count(*) FROM child) FROM t WHERE id = 1';
const chain = (rows: number): string =>
  `WITH RECURSIVE c(i, n) AS (SELECT 7, 1 UNION ALL SELECT 1 + (next + n * 17) % 299, n + 1 FROM c JOIN t ON id = i WHERE n < ${rows}) SELECT count(*) FROM c`;

interface Cold {
  readonly h: CoreHarness;
  readonly a: number;
  readonly b: number;
  /** Runs a batch as far as it gets without a response from storage. */
  begin(connection: number, ...statements: string[]): number;
  /** Delivers responses until the batch has ended. */
  finish(run: number, count: number): StepResult[];
}

/** Opens an engine that has cached only the schema, the empty tables and row 1. */
async function cold(limits: Partial<EngineLimits> = {}, longReads?: LongReads): Promise<Cold> {
  const volume = new MemoryVolume();
  const loader = await CoreHarness.create({ volume });
  assert.equal(loader.script(loader.connect(), SCHEMA), null);
  const h = await CoreHarness.create({ volume, limits, ...(longReads === undefined ? {} : { longReads }) });
  const [a, b] = [h.connect(), h.connect()];
  h.ok(a, WARM);
  h.ok(b, WARM);
  h.holdsPages = true;
  h.blockings = 0;
  return {
    h,
    a,
    b,
    begin(connection, ...statements) {
      const run = h.startSteps(connection, ...statements);
      h.turn();
      return run;
    },
    finish(run, count) {
      h.finish(run);
      return resultsOf(h.output(run), count);
    },
  };
}

function endOf(h: CoreHarness, run: number, step = 0): StepEnd {
  return h.output(run).events.find((event) => event.kind === 'step-end' && event.step === step) as StepEnd;
}

export const RERUN_CASES: Readonly<Record<string, () => Promise<void>>> = {
  async 'a cached read is served while others miss, and their misses share a request'() {
    const { h, a, b, begin, finish } = await cold();
    const missing = [100, 200].map((id) => h.startSteps(h.connect(), `SELECT id FROM t WHERE id = ${id}`));
    h.turn();
    assert.equal(h.pendingResponses, 1);
    assert.ok(h.isDone(begin(a, WARM)) && h.isDone(begin(b, 'UPDATE t SET v = 1 WHERE id = 1')));
    assert.deepEqual(
      missing.map((run) => finish(run, 1)[0]?.rows),
      [[[100n]], [[200n]]],
    );
    assert.equal(h.blockings, 0);
  },

  async 'a transaction that began in the batch waits without the writer lock'() {
    const { h, a, b, begin, finish } = await cold();
    const add = 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v';
    const run = begin(
      a,
      'BEGIN IMMEDIATE',
      add,
      'SELECT v FROM t WHERE id = 100',
      'UPDATE t SET v = 5 WHERE id = 200',
      'COMMIT',
    );
    assert.ok(h.isDone(begin(b, add)) && !h.isDone(run));
    assert.deepEqual(finish(run, 5)[1]?.rows, [[2n]]);
    assert.equal(h.blockings, 0);
  },

  async 'a deferred transaction that writes later in its batch gets no conflict from its wait'() {
    const { a, b, begin, finish } = await cold();
    const run = begin(
      a,
      'BEGIN',
      WARM,
      'SELECT v FROM t WHERE id = 100',
      'UPDATE t SET v = v + 1 WHERE id = 1',
      'COMMIT',
    );
    begin(b, 'UPDATE t SET v = 7 WHERE id = 1');
    assert.deepEqual(
      finish(run, 5).flatMap(({ error }) => error ?? []),
      [],
    );
  },

  async 'the counts of an abandoned attempt are forgotten'() {
    const { h, a, begin, finish } = await cold();
    const note = 'INSERT INTO note (what) VALUES (last_insert_rowid()) RETURNING what';
    const run = begin(
      a,
      'BEGIN IMMEDIATE',
      note,
      'UPDATE t SET v = 1 WHERE id = 100',
      'COMMIT',
      'SELECT total_changes()',
    );
    const results = finish(run, 5);
    assert.deepEqual([results[1]?.rows, results[4]?.rows, h.blockings], [[[0n]], [[2n]], 0]);
  },

  async 'steps whose output has been sent do not run again'() {
    const { h, a, begin, finish } = await cold();
    const large = "SELECT printf('%.70000c', 'x')";
    const run = begin(a, 'BEGIN IMMEDIATE', large, 'UPDATE t SET v = 1 WHERE id = 100', 'COMMIT');
    assert.deepEqual(
      finish(run, 4).map(({ rows, error }) => error ?? rows.length),
      [0, 1, 0, 0],
    );
    assert.ok(h.blockings > 0);
  },

  async 'steps whose output a reader thread has sent do not run again'() {
    class OneLongRead extends LongReads {
      override has(sql: string): boolean {
        return sql === WARM;
      }
    }
    const { h, a, begin, finish } = await cold({}, new OneLongRead());
    await ReaderBeside.create(h);
    const run = begin(a, 'BEGIN', WARM, 'UPDATE t SET v = 1 WHERE id = 100', 'COMMIT');
    assert.deepEqual(
      finish(run, 4).map(({ rows, error }) => error ?? rows.length),
      [0, 1, 0, 0],
    );
  },

  async 'a statement that ignores a failed read neither returns nor commits what it saw'() {
    const { h, a, begin, finish } = await cold();
    const insert = "INSERT INTO note (what) SELECT * FROM pragma_integrity_check('t')";
    assert.equal(finish(begin(a, insert), 1)[0]?.error, null);
    assert.deepEqual(h.rows(a, 'SELECT what FROM note'), [['ok']]);
    assert.deepEqual(finish(begin(a, "SELECT * FROM pragma_integrity_check('keyed')"), 1)[0]?.rows, [['ok']]);
  },

  async 'a query that writes inside a virtual table keeps its transaction'() {
    const engines = await ColdAndWarm.create();
    for (const table of ['terms', 'columns', 'places'])
      engines.compare(SETTINGS['in a transaction that has written'](`SELECT * FROM ${table} LIMIT 1`));
  },

  async 'a query that has finished such a write does not run again'() {
    const { h, a, begin } = await cold();
    h.ok(
      a,
      'CREATE VIRTUAL TABLE doc USING fts5 (body)',
      'CREATE VIRTUAL TABLE terms USING fts5vocab (doc, row)',
    );
    h.ok(a, 'BEGIN IMMEDIATE', "INSERT INTO doc VALUES ('word')");
    assert.ok(h.isDone(begin(a, 'SELECT v FROM t WHERE id = 100 + (SELECT count(*) FROM terms)')));
  },

  async 'a full-text search outside a transaction does not block'() {
    const { h, a, begin } = await cold();
    const search = "SELECT rowid FROM doc('word')";
    h.ok(a, 'CREATE VIRTUAL TABLE doc USING fts5 (body)', "INSERT INTO doc VALUES ('word')");
    h.ok(a, search, 'PRAGMA shrink_memory');
    h.pages.clear(h.volume.headLsn);
    h.ok(a, WARM);
    h.blockings = 0;
    const run = begin(a, search);
    assert.ok(!h.isDone(run));
    h.finish(run);
    assert.equal(h.blockings, 0);
  },

  async 'the statistics that a statement has gathered are stored'() {
    const engines = await ColdAndWarm.create();
    engines.compare([['INSERT INTO note SELECT * FROM pragma_optimize(65538)']]);
  },

  async 'a statement that loads the schema again keeps the statistics, and so the order of its rows'() {
    const engines = await ColdAndWarm.create();
    const query = 'SELECT id, length(pad) FROM t WHERE k IN (1, 2, 3, 4, 5, 6) LIMIT 3';
    const [before, , after] = engines.compare([[query, 'ANALYZE', `${query} `]]);
    assert.notDeepEqual(before?.rows, after?.rows);
    engines.compare(SETTINGS['after SQLite has dropped its schema'](query));
  },

  async 'deferred foreign keys stay deferred'() {
    const { h, a, begin, finish } = await cold();
    h.ok(a, 'PRAGMA defer_foreign_keys = ON');
    const steps = [
      'BEGIN',
      'INSERT INTO child VALUES (9)',
      'UPDATE t SET v = 1 WHERE id = 100',
      'INSERT INTO note VALUES (9, 0)',
      'COMMIT',
    ];
    assert.deepEqual(
      finish(begin(a, ...steps), 5).flatMap(({ error }) => error ?? []),
      [],
    );
  },

  async 'a PRAGMA in the transaction does not run again'() {
    const { a, begin, finish } = await cold();
    const run = begin(
      a,
      'BEGIN IMMEDIATE',
      'PRAGMA busy_timeout',
      'PRAGMA busy_timeout = 7',
      'UPDATE t SET v = 1 WHERE id = 100',
      'COMMIT',
    );
    assert.deepEqual(finish(run, 5)[1]?.rows, [[1_000n]]);
  },

  async 'a write in an interactive transaction blocks, and its query does not'() {
    const { h, a, begin, finish } = await cold();
    h.ok(a, 'BEGIN IMMEDIATE', 'UPDATE t SET v = 1 WHERE id = 1');
    finish(begin(a, 'SELECT v FROM t WHERE id = 100'), 1);
    assert.equal(h.blockings, 0);
    assert.ok(h.isDone(begin(a, 'UPDATE t SET v = 1 WHERE id = 200', 'COMMIT')));
    assert.deepEqual(h.rows(a, 'SELECT v FROM t WHERE id IN (1, 200)'), [[1n], [1n]]);
  },

  async 'a concurrent transaction keeps its writes, its snapshot and its rowids'() {
    const { h, a, b, begin, finish } = await cold();
    h.ok(a, 'BEGIN CONCURRENT');
    h.ok(a, 'UPDATE t SET v = 1 WHERE id = 1', 'SELECT max(id) FROM keyed');
    h.ok(b, 'INSERT INTO note VALUES (1, 0)');
    const run = begin(a, "INSERT INTO keyed (name) VALUES ('150') RETURNING id");
    assert.ok(!h.isDone(run));
    assert.deepEqual(finish(run, 1)[0]?.rows, [[301n]]);
    assert.deepEqual(h.rows(a, WARM), [[1n, 0n, 0n]]);
  },

  async 'a long chain of misses stops being run again'() {
    const { h, a, begin, finish } = await cold();
    let awaited = 0;
    const run = begin(a, chain(200));
    for (; !h.isDone(run); awaited += 1) {
      h.deliver();
      h.turn();
    }
    assert.deepEqual(finish(run, 1)[0]?.rows, [[200n]]);
    assert.ok(awaited > 1 && awaited <= 34 && h.blockings > 0, `${awaited} reruns`);
  },

  async 'expensive work is not discarded, and moves to a reader thread if it can'() {
    const { h, a, begin, finish } = await cold({}, new LongReads());
    const reader = await ReaderBeside.create(h);
    const busy =
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 50000) SELECT max(i) / 500 FROM n';
    assert.deepEqual(finish(begin(a, `SELECT id FROM t WHERE id = (${busy})`), 1)[0]?.rows, [[100n]]);
    assert.deepEqual([reader.outcomes, h.blockings], [['ok'], 0]);
    assert.ok(h.isDone(begin(a, `UPDATE t SET v = 1 WHERE id = 2 * (${busy})`)));
  },

  async 'the attempts count as one statement, with all their waits'() {
    const { h, a, begin, finish } = await cold();
    const before = h.core.statistics.statements;
    h.pageMs = 40;
    const run = begin(
      a,
      'BEGIN IMMEDIATE',
      'UPDATE t SET v = 1 WHERE id IN (100, 200)',
      'UPDATE t SET v = 1 WHERE id = 250',
      'COMMIT',
    );
    finish(run, 4);
    const uses = [1, 2]
      .map((step) => endOf(h, run, step))
      .map(({ durationMs, use }) => [durationMs, use?.storageMs, use?.pagesFetched]);
    assert.deepEqual(uses, [
      [80, 80, 2],
      [40, 40, 1],
    ]);
    assert.deepEqual([h.core.statistics.statements - before, h.blockings], [4, 0]);
  },

  async 'a read that moves to a reader thread keeps the waits of its first attempt'() {
    const { h, a, b, begin, finish } = await cold({}, new LongReads());
    const reader = await ReaderBeside.create(h);
    h.disconnect(b);
    h.pageMs = 40;
    h.tickMs = 1;
    const run = begin(
      a,
      'WITH RECURSIVE n(i) AS (SELECT id FROM t WHERE id = 100 UNION ALL SELECT i + 1 FROM n LIMIT 50000) SELECT max(i) FROM n',
    );
    assert.deepEqual([finish(run, 1)[0]?.rows, reader.outcomes], [[[50_099n]], ['ok']]);
    const { pagesFetched, storageMs } = endOf(h, run).use ?? NO_USE;
    assert.ok(pagesFetched === 1 && storageMs >= 40, `${pagesFetched} pages took ${storageMs} ms`);
  },

  async 'the attempts share the statement timeout, and do not use up the transaction timeout'() {
    const { h, a, begin, finish } = await cold({ statementTimeoutMs: 100, transactionTimeoutMs: 50 });
    h.pageMs = 40;
    h.ok(a, 'BEGIN', 'SELECT count(*) FROM t WHERE id IN (100, 200)', 'COMMIT');
    const startMs = h.nowMs;
    assert.match(finish(begin(a, chain(20)), 1)[0]?.error?.message ?? '', /longer than its time limit/);
    assert.ok(h.nowMs - startMs <= 120, `it ran for ${h.nowMs - startMs} ms`);
  },

  async 'the attempts share the busy timeout'() {
    const { h, a, b, begin, finish } = await cold();
    h.ok(b, 'BEGIN IMMEDIATE');
    const startMs = h.nowMs;
    const run = begin(a, 'UPDATE t SET v = 1 WHERE id = 100');
    h.nowMs += 600;
    begin(b, 'COMMIT');
    begin(b, 'BEGIN IMMEDIATE');
    assert.equal(finish(run, 1)[0]?.error?.code, 'SQLITE_BUSY');
    assert.equal(h.nowMs - startMs, 1_000);
  },

  async 'a waiting statement can be killed'() {
    const { h, a, begin } = await cold();
    const run = begin(a, 'UPDATE t SET v = 1 WHERE id = 100');
    h.core.accept({ kind: 'cancel', connection: a, run });
    h.turn();
    assert.equal(resultsOf(h.output(run), 1)[0]?.error?.code, 'SQLITE_INTERRUPT');
    assert.deepEqual(h.rows(a, 'SELECT v FROM t WHERE id = 100'), [[0n]]);
  },

  async 'a failed request fails its own statement only, without blocking'() {
    const { h, a, b, begin, finish } = await cold();
    h.pageError = { code: 'NO_QUORUM', message: 'no storage node responds' };
    assert.equal(finish(begin(a, 'SELECT id FROM t WHERE id = 250'), 1)[0]?.error?.code, 'NO_QUORUM');
    const runs = [
      h.startSteps(a, 'SELECT id FROM t WHERE id = 100'),
      begin(b, 'SELECT id FROM t WHERE id = 200'),
    ];
    h.pageError = null;
    assert.deepEqual(
      runs.map((run) => finish(run, 1)[0]?.rows),
      [[[100n]], [[200n]]],
    );
    assert.equal(h.blockings, 0);
  },
};
