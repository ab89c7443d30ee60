/** Generated programs give the same results with the short path as without it, and leave the same database. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { BatchEvent, EngineConnection, SqlValue, Step } from '../../../compute-node/engine/api.ts';
import type { ShortPath } from '../../../compute-node/engine/short-path/short-path.ts';
import { Placement } from '../../../compute-node/engine/volume/placement.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { stepOf } from '../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../support/engine/memory-volume.ts';
import { startFirstThread } from '../../support/engine/open-engine.ts';
import { eagerShortPath, NEVER_MOVED } from '../../support/engine/short-path.ts';
import { type Tenant, Tenants } from '../../support/engine/tenants.ts';
import { fullRuns } from '../../support/property-runs.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

const SCHEMA = [
  'CREATE TABLE "odd parent" (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE COLLATE NOCASE, n DEFAULT 0 CHECK (n < 6))',
  'CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES "odd parent" ON DELETE CASCADE, body, size AS (length(body)))',
  'CREATE TABLE late (k TEXT PRIMARY KEY, parent REFERENCES "odd parent" DEFERRABLE INITIALLY DEFERRED) WITHOUT ROWID',
  'CREATE TABLE log (what)',
  'CREATE INDEX by_parent ON child (parent, size)',
  'CREATE INDEX by_size ON child (size DESC)',
  'CREATE VIRTUAL TABLE search USING fts5 (body)',
  `CREATE TRIGGER logged AFTER INSERT ON child BEGIN INSERT INTO log VALUES (new.id); SELECT RAISE(FAIL, 'thirteen') WHERE new.parent = 13; END`,
  'CREATE VIEW families AS SELECT p.id, json_group_array(c.id) AS children FROM "odd parent" p JOIN child c ON c.parent = p.id GROUP BY 1',
];
const CHANGES = [
  'ALTER TABLE child ADD COLUMN extra DEFAULT 1.5',
  'ALTER TABLE child DROP COLUMN extra',
  'CREATE INDEX trimmed ON child (replace(body, 1, 2))',
  'DROP INDEX trimmed',
  'CREATE TRIGGER found AFTER UPDATE ON child BEGIN INSERT INTO search VALUES (new.body); END',
  'DROP TRIGGER found',
  'PRAGMA foreign_keys = OFF',
  'PRAGMA foreign_keys = ON',
  'PRAGMA recursive_triggers = ON',
  'VACUUM',
  'ANALYZE',
  'ANALYZE',
  "UPDATE sqlite_stat1 SET stat = iif(idx = 'by_parent', '900 900 900', '900 1')",
];
const BLOCK = { code: 'VOLUME_BLOCKED', message: 'blocked', extendedCode: null, offset: null };
const TABLES = ['"odd parent"', 'child', 'late', 'log', 'search', 'sqlite_sequence'];
const CONNECTIONS = 6;

function value(random: SeededRandom): SqlValue {
  const long = 'é"x'.repeat(random.pick([1, 20, 300, 3_000, 30_000]));
  return random.pick([
    null,
    7n,
    -(2n ** 63n),
    0.1,
    'Ab',
    `${random.below(99)}`,
    long,
    long,
    Uint8Array.of(0, 255),
  ]);
}

function read(random: SeededRandom): Step {
  const id = BigInt(random.below(16));
  return stepOf(
    random.pick<Parameters<typeof stepOf>[0]>([
      ['SELECT * FROM "odd parent" WHERE id = ?', id],
      ['SELECT * FROM child WHERE parent = ? ORDER BY id', id],
      ['SELECT id FROM "odd parent" WHERE name LIKE ? ORDER BY id', random.pick(['a%', 'A%', '%1'])],
      'SELECT last_insert_rowid(), changes(), total_changes()',
      'SELECT * FROM families ORDER BY id',
      // The statistics decide the order.
      'SELECT id FROM child WHERE parent BETWEEN 0 AND 99 AND size BETWEEN 0 AND 1e9',
      'SELECT count(*), sum(size) FROM child',
      'SELECT count(*) FROM log',
      "SELECT count(*) FROM search WHERE search MATCH 'ab'",
      ['SELECT abs(?), substr(?, 2)', value(random), value(random)],
      "SELECT CAST(x'61c3' AS TEXT)",
      'SELECT * FROM missing',
      'SELECT ?',
      'SELECT 1; SELECT 2',
    ]),
  );
}

function write(random: SeededRandom): Step {
  const [id, name] = [BigInt(random.below(16)), `${random.pick(['a', 'A', 'b'])}${random.below(12)}`];
  const onConflict = random.pick(['ABORT', 'FAIL', 'IGNORE', 'REPLACE', 'ROLLBACK']);
  return stepOf(
    random.pick<Parameters<typeof stepOf>[0]>([
      [`INSERT OR ${onConflict} INTO "odd parent" (id, name) VALUES (?, ?), (NULL, ?)`, id, name, `${name}1`],
      ['INSERT INTO child (parent, body) VALUES (?, ?) RETURNING *', id, value(random)],
      ['INSERT INTO child (parent, body) VALUES (?, ?), (13, 1)', id, value(random)],
      ['UPDATE child SET body = ? WHERE parent = ? RETURNING id, body', value(random), id],
      ['UPDATE OR FAIL "odd parent" SET n = n + 1 WHERE id >= ?', id],
      ['INSERT INTO late VALUES (?, ?) ON CONFLICT DO UPDATE SET parent = excluded.parent', name, id],
      ['WITH old AS (SELECT ?) DELETE FROM "odd parent" WHERE id IN old', id],
      'INSERT INTO log VALUES (last_insert_rowid())',
      'INSERT INTO log SELECT id FROM child WHERE parent BETWEEN 0 AND 99 AND size BETWEEN 0 AND 1e9 LIMIT 1',
      'UPDATE log SET what = what WHERE rowid = 1',
    ]),
  );
}

/** As libSQL's clients send a batch. */
function transaction(begin: string, body: readonly Step[]): Step[] {
  const steps = [stepOf(begin), ...body, stepOf('COMMIT')].map(
    ({ statement }, i): Step => ({ statement, condition: i === 0 ? null : { kind: 'ok', step: i - 1 } }),
  );
  return [...steps, { ...stepOf('ROLLBACK'), condition: { kind: 'not', cond: { kind: 'is-autocommit' } } }];
}

function batch(random: SeededRandom): Step[] {
  const some = (next: () => Step): Step[] => Array.from({ length: 1 + random.below(3) }, next);
  const mixed = (): Step => (random.chance(0.7) ? write(random) : read(random));
  return random.pick([
    () => [read(random)],
    () => [read(random)],
    () => [write(random)],
    () => [write(random)],
    () => [write(random)],
    () => some(mixed),
    () => transaction('BEGIN IMMEDIATE', some(mixed)),
    () => transaction('BEGIN', [write(random), ...some(mixed)]),
    () =>
      transaction(
        'BEGIN TRANSACTION READONLY',
        some(() => (random.chance(0.1) ? write(random) : read(random))),
      ),
  ])();
}

/** The requests of an interactive transaction. Its statements may end it early, so it ends with a ROLLBACK in any case. */
function interactive(random: SeededRandom): Step[][] {
  const next = (): Step => (random.chance(0.6) ? write(random) : read(random));
  const begin = stepOf(random.pick(['BEGIN IMMEDIATE', 'BEGIN IMMEDIATE', 'BEGIN']));
  const first = random.chance(0.5)
    ? [begin]
    : [begin, { ...next(), condition: { kind: 'ok', step: 0 } } as const];
  const middle = Array.from({ length: random.below(4) }, () =>
    random.chance(0.8) ? [next()] : [next(), next()],
  );
  return [first, ...middle, [stepOf(random.chance(0.8) ? 'COMMIT' : 'ROLLBACK')], [stepOf('ROLLBACK')]];
}

/** Leaves out times, LSNs and page counts, and ignores where the rows are divided. */
function comparable(events: readonly BatchEvent[]): unknown[] {
  return events.flatMap((event): unknown[] => {
    if (event.kind === 'rows') return [...event.rows];
    if (event.kind === 'step-error') return [{ step: event.step, error: event.error, counts: event.counts }];
    if (event.kind !== 'step-end') return [event];
    const { step, affectedRows, lastInsertRowid, rowsRead, rowsWritten } = event;
    return [{ step, affectedRows, lastInsertRowid, rowsRead, rowsWritten }];
  });
}

class Side {
  readonly tenant: Tenant;
  readonly connections: EngineConnection[] = [];
  readonly results: Promise<unknown>[] = [];
  readonly waiting = new Set<number>();

  constructor(tenant: Tenant) {
    this.tenant = tenant;
  }

  /** Resolves when the batch has run, even if its result still waits for the quorum. */
  async start(index: number, steps: readonly Step[]): Promise<void> {
    const { volume, engine } = this.tenant;
    this.connections[index] ??= await engine.connect({
      readonly: false,
      role: index === 0 ? 'read' : 'admin',
    });
    const events: BatchEvent[] = [];
    const isHeldUp = new Promise<void>((resolve) => {
      volume.whenDurable = (lsn) => {
        if (lsn > volume.vdl) resolve();
        return MemoryVolume.prototype.whenDurable.call(volume, lsn);
      };
    });
    const options = {
      consistency: 'strong',
      onEvent: (event: BatchEvent) => void events.push(event),
    } as const;
    this.waiting.add(index);
    const connection = this.connections[index];
    const ran = connection.run(steps, options).finally(() => this.waiting.delete(index));
    const texts = steps.map(({ statement }) => statement.sql);
    this.results.push(
      ran.then(() => [texts, comparable(events), connection.isAutocommit, connection.holdsWriterLock]),
    );
    await Promise.race([ran, isHeldUp]);
  }
}

const tenants = new Tenants(engineWorkerUrl, { maxSqlThreads: 1 });
// So would a read that moves to a reader thread, which depends on the machine's speed.
tenants.pool.takeReader = () => null;
let path: ShortPath;
beforeAll(async () => {
  await startFirstThread(tenants.pool);
  path = await eagerShortPath(NEVER_MOVED);
});
afterAll(() => tenants.close());

async function compare(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const limits = { pageCacheBytes: random.pick([24, 4_096]) * 4_096 };
  const sides = [
    new Side(await tenants.open({ limits, shortPath: path })),
    new Side(await tenants.open({ limits })),
  ];
  const both = async (index: number, steps: readonly Step[]): Promise<void> => {
    for (const side of sides) await side.start(index, steps);
  };
  const release = async (): Promise<void> => {
    for (const { tenant } of sides) tenant.volume.release();
    const [short, usual] = await Promise.all(sides.map(({ results }) => Promise.all(results.splice(0))));
    expect(short, `seed ${seed}`).toEqual(usual);
  };
  let settings = sqlSettingsOf({});
  /** Any news of the settings moves a transaction to the writer thread. */
  const applySettings = (): void => {
    for (const { tenant } of sides) tenant.engine.applySettings(settings);
  };
  /** Changes one of the things besides the rows on which a statement depends. */
  const changeInputs = async (other: number, isLocked: boolean): Promise<void> => {
    const input = random.pick(['none', 'keys', 'keys', 'block', 'schema']);
    if (input === 'keys') settings = { ...settings, foreignKeys: !settings.foreignKeys };
    if (input === 'schema' && !isLocked) await both(other, [stepOf(random.pick(CHANGES))]);
    else if (input === 'block') {
      // A block that is lifted before the thread's next turn ends no transaction, so a read waits for that turn.
      for (const { tenant } of sides) tenant.engine.applyBlock({ error: BLOCK, includesReads: false });
      await both(other, [stepOf('PRAGMA user_version')]);
      for (const { tenant } of sides) tenant.engine.applyBlock(null);
    } else applySettings();
  };
  /** Runs the transaction once with a move before each of its requests, and once with other clients in between. */
  const runInteractive = async (index: number, requests: readonly Step[][]): Promise<void> => {
    const other = (index % (CONNECTIONS - 1)) + 1;
    for (let moveAt = 1; moveAt <= requests.length; moveAt += 1) {
      let waiting: Promise<unknown> | null = null;
      for (const [i, steps] of requests.entries()) {
        if (i === moveAt) await changeInputs(other, sides[1]?.connections[index]?.holdsWriterLock === true);
        await both(index, steps);
        const isLocked = sides[1]?.connections[index]?.holdsWriterLock === true;
        if (!isLocked) {
          await waiting;
          waiting = null;
        }
        if (moveAt < requests.length || waiting !== null || random.chance(0.5)) continue;
        const between = [random.chance(0.5) ? read(random) : write(random)];
        const started = Promise.all(sides.map((side) => side.start(other, between)));
        if (isLocked && !between[0]?.statement.sql.startsWith('SELECT')) waiting = started;
        else await started;
      }
      for (const table of TABLES.slice(0, 4)) await both(other, [stepOf(`SELECT * FROM ${table}`)]);
      await release();
    }
  };
  for (const sql of SCHEMA) await both(1, [stepOf(sql)]);
  for (let round = 0; round < 40; round += 1) {
    await release();
    const index = 1 + random.below(CONNECTIONS - 1);
    if (random.chance(0.3)) await both(index, [stepOf(random.pick(CHANGES))]);
    if (random.chance(0.2)) for (const { connections } of sides) connections[index]?.renew();
    if (random.chance(0.1)) await tenants.unassignment();
    if (random.chance(0.1)) {
      settings = { ...settings, foreignKeys: random.chance(0.7) };
      applySettings();
    }
    if (random.chance(0.5)) await runInteractive(index, interactive(random));
    // A volume without an assignment would wait for the held commits before it gets one.
    await both(index, [stepOf('PRAGMA user_version')]);
    // Both threads then build on commits of the other that are not durable.
    if (random.chance(0.6)) for (const { tenant } of sides) tenant.volume.hold();
    for (let i = 0; i < 8; i += 1) {
      const next = random.below(CONNECTIONS);
      const steps = batch(random);
      if (!sides.some(({ waiting }) => waiting.has(next))) await both(next, steps);
    }
  }
  await release();
  await tenants.closeVolumes();
  // A new engine has nothing but the log.
  const [short, usual] = await Promise.all(
    sides.map(({ tenant }) => tenants.open({ volume: tenant.volume })),
  );
  for (const sql of ['PRAGMA integrity_check', ...TABLES.map((table) => `SELECT * FROM ${table}`)]) {
    expect(await short?.run(sql), `seed ${seed}: ${sql}`).toEqual(await usual?.run(sql));
  }
  await tenants.closeVolumes();
}

it('gives the results of the SQL threads for generated programs', async () => {
  const moves = vi.spyOn(Placement.prototype, 'continueInThread');
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + fullRuns(5); seed += 1) await compare(seed);
  for (const outcome of ['taken', 'kind', 'unfit', 'large', 'error'] as const)
    expect(path.counts[outcome], outcome).toBeGreaterThan(outcome === 'taken' ? 200 : 0);
  expect(moves.mock.calls.filter(([, { statements }]) => statements.length > 0).length).toBeGreaterThan(20);
});
