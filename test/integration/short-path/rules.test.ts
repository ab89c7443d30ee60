/** What the main thread leaves to the SQL threads, and how the two stay on one history. */
import { performance } from 'node:perf_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { AttemptRunner } from '../../../compute-node/engine/short-path/attempt-runner.ts';
import type { ShortLimits } from '../../../compute-node/engine/short-path/limits.ts';
import { CROWD_COMMITS } from '../../../compute-node/engine/short-path/short-volume.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { startFirstThread } from '../../support/engine/open-engine.ts';
import { eagerShortPath, outcomesOf } from '../../support/engine/short-path.ts';
import { Tenants, valuesOf } from '../../support/engine/tenants.ts';
import { until } from '../../support/until.ts';

const INSERT = 'INSERT INTO t (v) VALUES (1)';
const COUNT = 'SELECT count(*) FROM t';
const numbers = (n: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${n})`;
const list = (n: number, text: string) => Array(n).fill(text).join(', ');

const tenants = new Tenants(engineWorkerUrl);
beforeAll(() => startFirstThread(tenants.pool));
afterEach(async () => {
  vi.restoreAllMocks();
  await tenants.closeVolumes();
});
afterAll(() => tenants.close());

async function start(limits: Partial<ShortLimits> = {}, ...schema: string[]) {
  const path = await eagerShortPath(limits);
  const open = async () => {
    const tenant = await tenants.open({ shortPath: path });
    for (const sql of schema) await tenant.run(sql);
    const other = async (sql: string) => valuesOf(await tenant.engine.connect({ readonly: false }), sql);
    /** The second run finds in the shared cache what the first has missed. */
    const outcomeOf = async (sql: string) => {
      for (const warming of [COUNT, sql]) await tenant.run(warming);
      return outcomesOf(path.counts, () => tenant.run(sql));
    };
    /** Runs the statement until the main thread takes it. */
    const taken = (sql: string) =>
      expect.poll(() => outcomesOf(path.counts, () => tenant.run(sql))).toBe('taken');
    return { ...tenant, other, outcomeOf, taken };
  };
  return { path, open, ...(await open()) };
}

describe('results', () => {
  it('acknowledges and shows a commit only once it is durable', async () => {
    const { path, volume, run, other, taken } = await start();
    await taken(INSERT);
    const before = await run(COUNT);
    volume.hold();
    let isAcknowledged = false;
    const writing = outcomesOf(path.counts, () => other(INSERT)).finally(() => (isAcknowledged = true));
    await until(() => volume.waiting === 1);
    expect([await run(COUNT), isAcknowledged]).toEqual([before, false]);
    volume.release();
    expect(await writing).toBe('taken');
    expect(await run(COUNT)).toEqual([(before[0] as bigint) + 1n]);
  });

  it('leaves the writes of a crowd to the writer thread, and takes them again afterwards', async () => {
    const { path, volume, other, taken } = await start();
    await taken(INSERT);
    volume.hold();
    const before = path.counts.taken;
    const writes: Promise<unknown>[] = [];
    while (writes.length < CROWD_COMMITS + 1) {
      writes.push(other(INSERT));
      await until(() => volume.waiting === writes.length);
    }
    expect(path.counts.taken - before).toBe(CROWD_COMMITS);
    volume.release();
    await Promise.all(writes);
    await taken(INSERT);
  });

  it('leaves no trace of a statement that fails after SQLite has committed a part', async () => {
    const { run, taken } = await start();
    await taken(INSERT);
    await run('DELETE FROM t');
    await expect(run('INSERT OR FAIL INTO t VALUES (NULL, random()), (5, 0), (5, 0)')).rejects.toThrow(
      'UNIQUE',
    );
    const inThread = await run("SELECT * FROM t WHERE instr('a', 'a')");
    await taken('SELECT * FROM t');
    expect([await run('SELECT * FROM t'), inThread.length]).toEqual([inThread, 4]);
  });

  it('writes once if the returned rows are too many', async () => {
    const { path, run, taken } = await start();
    await taken(INSERT);
    await run('UPDATE t SET v = 0');
    const sql = `UPDATE t SET v = v + 1 WHERE id = 1 RETURNING ${list(3, 'zeroblob(30000)')}`;
    expect(await outcomesOf(path.counts, () => run(sql))).toBe('large');
    expect(await run('SELECT v FROM t WHERE id = 1')).toEqual([1n]);
  });

  it('keeps changes() while it reads the program of a new text', async () => {
    const { path, run, taken } = await start();
    await taken(INSERT);
    let attempt = 0;
    const store = async (): Promise<string> => {
      await run('INSERT INTO t (v) VALUES (1), (1)');
      attempt += 1;
      return outcomesOf(path.counts, () => run(`INSERT INTO t (v) VALUES (changes()) -- ${attempt}`));
    };
    await expect.poll(store).toBe('taken');
    expect(await run('SELECT v FROM t ORDER BY id DESC LIMIT 1')).toEqual([2n]);
  });

  it("carries a client's counts and settings between the threads", async () => {
    const { path, run, other, taken } = await start({}, 'CREATE TABLE c (t REFERENCES t)');
    await run('PRAGMA foreign_keys = OFF');
    await taken('INSERT INTO c VALUES (404)');
    await run('INSERT INTO t (id) VALUES (70)');
    const inThread = "SELECT last_insert_rowid(), instr('a', 'a'), foreign_keys FROM pragma_foreign_keys";
    expect(await run(inThread)).toEqual([70n, 1n, 0n]);
    await run("INSERT INTO t (id) VALUES (80 + instr('a', 'b'))");
    await tenants.unassignment();
    await taken('SELECT 1');
    expect(await run('SELECT last_insert_rowid()')).toEqual([80n]);
    expect(await other('SELECT last_insert_rowid()')).toEqual([0n]);
    await run('PRAGMA query_only = ON');
    await expect(run(INSERT)).rejects.toThrow('SQLITE_READONLY');
    expect(await outcomesOf(path.counts, () => other(INSERT))).toBe('taken');
  });

  it('checks a text again after a change of the schema', async () => {
    const { run, taken, outcomeOf } = await start();
    await taken(INSERT);
    await run("CREATE TRIGGER slow AFTER INSERT ON t BEGIN SELECT instr(new.v, 'a'); END");
    await taken(COUNT);
    expect(await outcomeOf(INSERT)).toBe('unfit');
  });
});

describe('one history', () => {
  it('writes nothing beside a transaction of the writer thread', async () => {
    const { path, run, other, taken } = await start();
    await taken(INSERT);
    await run('DELETE FROM t');
    await run('BEGIN EXCLUSIVE');
    await run("INSERT INTO t (v) VALUES ('first')");
    const { busy } = path.counts;
    const waiting = other("INSERT INTO t (v) VALUES ('second')");
    expect(await other(COUNT)).toEqual([0n]);
    await run('COMMIT');
    await waiting;
    expect([await run('SELECT v FROM t'), path.counts.busy]).toEqual([['first', 'second'], busy + 1]);
  });

  it("lets each thread build on the other's commits before they are durable", async () => {
    const { path, volume, run, other, taken } = await start();
    await taken(INSERT);
    await run('DELETE FROM t');
    volume.hold();
    const { taken: before } = path.counts;
    const writes = [];
    for (const value of ['1', "instr('ab', 'b')", '3', "instr('abcd', 'd')", '5']) {
      writes.push(other(`INSERT INTO t (v) VALUES (${value})`));
      await until(() => volume.waiting === writes.length);
    }
    volume.release();
    await Promise.all(writes);
    expect(path.counts.taken - before).toBe(3);
    expect(await run('SELECT v FROM t')).toEqual([1n, 2n, 3n, 4n, 5n]);
  });

  it('leaves writes to the writer thread under a block, in a deployment and at the maximum size', async () => {
    const { engine, run, taken, outcomeOf } = await start();
    await taken(INSERT);
    const error = { code: 'VOLUME_BLOCKED', message: 'blocked', extendedCode: null, offset: null };
    engine.applyBlock({ error, includesReads: false });
    await expect(run(INSERT)).rejects.toThrow('VOLUME_BLOCKED');
    engine.applyBlock(null);
    engine.recordFates(true);
    expect(await outcomeOf(INSERT)).toBe('busy');
    engine.recordFates(false);
    engine.applySettings({ ...sqlSettingsOf({}), maxBytes: 2 * 4_096 });
    await expect(run('INSERT INTO t (v) VALUES (zeroblob(9000))')).rejects.toThrow('maximum size');
  });

  it('reads no clock while a transaction of the writer thread is open', async () => {
    const { path, run, other, taken } = await start();
    await taken('SELECT unixepoch()');
    await run('BEGIN CONCURRENT');
    expect(await outcomesOf(path.counts, () => other('SELECT unixepoch()'))).toBe('busy');
  });

  it('fails no request when its SQLite crashes', async () => {
    const { run, taken, outcomeOf } = await start();
    await taken(INSERT);
    await run('DELETE FROM t');
    const crash = vi.spyOn(AttemptRunner.prototype, 'run').mockImplementation(() => {
      throw new RangeError('Maximum call stack size exceeded');
    });
    await run(INSERT);
    expect([await run(COUNT), await outcomeOf(COUNT), crash.mock.calls.length]).toEqual([[1n], 'cold', 1]);
  });
});

describe('the bounds of an attempt', () => {
  const SLOW = "instr(v, 'a')";
  const views = Array.from(
    { length: 9 },
    (_, i) => `CREATE VIEW v${i + 1} AS SELECT * FROM v${i} UNION ALL SELECT * FROM v${i}`,
  );

  it.each([
    ['a function in the text', [], `SELECT ${SLOW} FROM t`, 'unfit'],
    ['one in a view', [`CREATE VIEW u AS SELECT ${SLOW} FROM t`], 'SELECT * FROM u', 'unfit'],
    ['one in a CHECK', [`CREATE TABLE u (v CHECK (${SLOW} = 0))`], 'INSERT INTO u VALUES (1)', 'unfit'],
    [
      'one in a DEFAULT',
      ["CREATE TABLE u (v DEFAULT (instr('a', 'a')))"],
      'INSERT INTO u DEFAULT VALUES',
      'unfit',
    ],
    ['one in a generated column', [`CREATE TABLE u (v, w AS (${SLOW}))`], 'SELECT w FROM u', 'unfit'],
    ['one in an index', [`CREATE INDEX u ON t (${SLOW})`], INSERT, 'unfit'],
    [
      "one behind a foreign key's action",
      ['CREATE TABLE u (v REFERENCES t ON DELETE SET NULL)', `CREATE INDEX i ON u (${SLOW})`],
      'DELETE FROM t WHERE id = 1',
      'unfit',
    ],
    ["a feature's function", [], "SELECT v REGEXP 'a' FROM t", 'unfit'],
    [
      "a feature's function in a CHECK",
      ["CREATE TABLE u (v CHECK (v REGEXP '1'))"],
      'INSERT INTO u VALUES (1)',
      'unfit',
    ],
    ["a feature's function in an index", ["CREATE INDEX u ON t (v) WHERE v REGEXP '1'"], INSERT, 'unfit'],
    ['a virtual table', [], "SELECT * FROM json_each('[1]')", 'unfit'],
    ['twenty LIKEs', [], `SELECT ${list(20, "v LIKE '%a%b'")} FROM t`, 'unfit'],
    ['a long pattern', [], `SELECT 'a' LIKE '${'%a'.repeat(20)}'`, 'error'],
    [
      'a LIKE on a long value',
      ['INSERT INTO t (v) VALUES (hex(zeroblob(9000)))'],
      "SELECT v LIKE '%01' FROM t",
      'large',
    ],
    [
      'many changes',
      [`${numbers(40)} INSERT INTO t (v) SELECT zeroblob(3000) FROM n`],
      'UPDATE t SET v = CAST(random() || zeroblob(2900) AS BLOB)',
      'large',
    ],
    ['much output', [], `${numbers(9)} SELECT zeroblob(9000) FROM n`, 'large'],
    [
      'views that expand',
      ['CREATE VIEW v0 AS SELECT * FROM t', ...views],
      'SELECT 1 WHERE 0 AND EXISTS (SELECT * FROM v9) OR (WITH x AS (SELECT * FROM v9) SELECT 1 FROM x LIMIT 0)',
      'large',
    ],
    ['a savepoint', [], 'SAVEPOINT s', 'kind'],
  ])('leaves %s to a thread', async (_what, schema, sql, outcome) => {
    const { taken, outcomeOf } = await start({}, ...schema);
    await taken('SELECT 1');
    await expect.poll(() => outcomeOf(sql)).toBe(outcome);
  });
});

describe('the time budget', () => {
  const LOOP = `${numbers(99)} SELECT count(*) FROM n`;

  /** Lets the clock advance by `stepMs` whenever it is read. */
  function steppingClock() {
    const clock = { nowMs: performance.now(), stepMs: 0 };
    vi.spyOn(performance, 'now').mockImplementation(() => (clock.nowMs += clock.stepMs));
    return clock;
  }

  async function startTimed() {
    const clock = steppingClock();
    const started = await start({ budgetMs: 3, pauseFactor: 100 });
    await started.taken(LOOP);
    const outcomeOf = async (sql: string, stepMs = 0, on = started.run) => {
      await nextTurn();
      clock.stepMs = stepMs;
      return outcomesOf(started.path.counts, () => on(sql)).finally(() => (clock.stepMs = 0));
    };
    return { ...started, clock, outcomeOf };
  }

  it('ends an attempt, and leaves its text alone for longer each time', async () => {
    const { clock, outcomeOf } = await startTimed();
    const attempts = vi.spyOn(AttemptRunner.prototype, 'run');
    const outcomes = [];
    for (const stepMs of [0.1, 0.1, 0, 0]) {
      outcomes.push(await outcomeOf(LOOP, stepMs));
      clock.nowMs += 400;
    }
    expect([outcomes, attempts.mock.calls.length]).toEqual([['large', 'large', 'large', 'taken'], 3]);
  });

  it('pauses a volume whose slow attempts add up beside a neighbour, and no other', async () => {
    const { clock, open, outcomeOf } = await startTimed();
    const slowOutcomes = async () => {
      const outcomes = new Set<string>();
      for (let i = 0; i < 60; i += 1) outcomes.add(await outcomeOf(LOOP, 0.012));
      return [...outcomes];
    };
    expect(await slowOutcomes()).toEqual(['taken']);
    const neighbour = await open();
    await neighbour.taken(COUNT);
    expect(await slowOutcomes()).toEqual(['taken', 'paused']);
    expect(await outcomeOf(COUNT, 0, neighbour.run)).toBe('taken');
    clock.nowMs += 1_000;
    expect(await outcomeOf(COUNT)).toBe('taken');
  });

  it('does not count the time for which the thread had no core', async () => {
    const clock = steppingClock();
    const { path, run, taken } = await start({ budgetMs: 3, pauseFactor: 100 });
    await taken(LOOP);
    const { run: attempt } = AttemptRunner.prototype;
    vi.spyOn(AttemptRunner.prototype, 'run').mockImplementation(function (this: AttemptRunner, ...args) {
      clock.nowMs += 50;
      return attempt.apply(this, args);
    });
    for (let i = 0; i < 2; i += 1) expect(await outcomesOf(path.counts, () => run(LOOP))).toBe('taken');
  });

  it('lets the event loop turn during a loop of quick statements', async () => {
    const clock = steppingClock();
    const { path, run, taken } = await start({ budgetMs: 3 });
    await taken(COUNT);
    await nextTurn();
    clock.stepMs = 0.01;
    let hasTurned = false;
    setImmediate(() => {
      hasTurned = true;
    });
    const outcomes: string[] = [];
    while (!hasTurned && outcomes.length < 500)
      outcomes.push(await outcomesOf(path.counts, () => run(COUNT)));
    expect([outcomes[0], outcomes.at(-1), hasTurned]).toEqual(['taken', 'saturated', true]);
    await taken(COUNT);
  });
});

describe('places', () => {
  it('has one for each of many volumes', async () => {
    const { open } = await start();
    const volumes = [];
    for (let i = 0; i < 40; i += 1) volumes.push(await open());
    for (const { taken } of volumes) await taken(COUNT);
    for (const { outcomeOf } of volumes) expect(await outcomeOf(COUNT)).toBe('taken');
  });

  it('stays within its memory, and gives the place of an idle volume to a new one', async () => {
    const filled = `${numbers(60)} INSERT INTO t (v) SELECT zeroblob(3000) FROM n`;
    const SCAN = 'SELECT min(typeof(v)) FROM t';
    const { path, open } = await start({ memoryBytes: 2 ** 20 }, filled);
    const volumes = [];
    for (let i = 0; i < 8; i += 1) volumes.push(await open());
    const outcomes = [];
    for (const { outcomeOf } of volumes) outcomes.push(await outcomeOf(SCAN));
    expect(outcomes).toEqual(expect.arrayContaining(['taken', 'cold']));
    expect(path.usedBytes).toBeLessThan(2 ** 20);
    const laterMs = performance.now() + 61_000;
    vi.spyOn(performance, 'now').mockReturnValue(laterMs);
    await volumes[outcomes.lastIndexOf('cold')]!.taken(SCAN);
  });
});
