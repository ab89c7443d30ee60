/**
 * Runs many clients while SQLite is in the middle of one long statement. Their batches arrive, start, offload
 * reads, wait, are interrupted and are disconnected during it. A batch's rows must appear all or not at all,
 * a transaction must see one state, and every client must get a response.
 */
import { strict as assert } from 'node:assert';
import type { BatchSource } from '../../../compute-node/engine/worker-messages.ts';
import { LongReads } from '../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { CoreHarness, resultsOf, type StepResult, stepOf } from './core-harness.ts';
import { ReaderBeside } from './inline-reader.ts';
import { SeededRandom } from '../seeded-random.ts';

/** Each writing batch adds one group of this many rows. */
const GROUP = 3;
const COUNT = 'SELECT count(*), count(DISTINCT g) FROM t';
const insert = (group: number): string =>
  `INSERT INTO t (g, v) VALUES (${group}, 1), (${group}, 2), (${group}, 3)`;
const LONG_WRITE = (group: number): string =>
  `INSERT INTO t (g, v) WITH RECURSIVE m(k) AS (VALUES (1), (2), (3)), n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 10000) SELECT ${group}, max(i) + k FROM n, m GROUP BY k`;
/** This read uses a temporary table, so it cannot be offloaded. */
const LONG_READ =
  'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 20000) SELECT count(*) FROM n, own';

interface Running {
  readonly run: number;
  readonly connection: number;
  readonly group: number | null;
  readonly steps: number;
  isStopped: boolean;
}

export class CrowdScenario {
  readonly #random: SeededRandom;
  readonly #harness: CoreHarness;
  readonly #running: Running[] = [];
  #connections: number[] = [];
  #observer = 0;
  #groups = 0;
  #nested = 0;

  private constructor(random: SeededRandom, harness: CoreHarness) {
    this.#random = random;
    this.#harness = harness;
  }

  static async create(seed: number): Promise<CrowdScenario> {
    const random = new SeededRandom(seed);
    const harness = await CoreHarness.create({
      limits: {
        busyTimeoutMs: 1e9,
        transactionTimeoutMs: 1e9,
        pageCacheBytes: (16 + random.below(80)) * 4096,
      },
      longReads: new LongReads(),
    });
    await ReaderBeside.create(harness);
    const runElsewhere = harness.onOffload;
    harness.onOffload = (read) => (!read.isLong && random.chance(0.3) ? 'returned' : runElsewhere(read));
    const scenario = new CrowdScenario(random, harness);
    scenario.#begin();
    return scenario;
  }

  /** How often the core has served other clients in the middle of a statement. */
  get nested(): number {
    return this.#nested;
  }

  /** Runs one long statement, with other work arriving during it. */
  step(): void {
    const h = this.#harness;
    const random = this.#random;
    const owner = h.connect();
    const isRead = random.chance(0.3);
    if (isRead) h.ok(owner, 'CREATE TEMP TABLE own (v)', 'INSERT INTO own VALUES (1)');
    const inTransaction = random.chance(0.3);
    const middle = isRead ? [LONG_READ] : [LONG_WRITE(this.#nextGroup())];
    const statements = inTransaction ? ['BEGIN', ...middle, 'COMMIT'] : middle;
    this.#start(owner, statements, isRead ? null : this.#groups);
    h.onTakeMessages = () => {
      this.#nested += 1;
      h.runOffloaded();
      if (random.chance(0.5)) this.#somethingComes();
      if (random.chance(0.1)) h.volume.hold();
      if (random.chance(0.2)) h.volume.release();
    };
    h.tickMs = 1;
    h.turn();
    h.tickMs = 0;
    h.onTakeMessages = () => {};
    h.volume.release();
    for (const running of this.#running.splice(0)) this.#finish(running);
    h.disconnect(owner);
    const [[rows, groups] = []] = h.rows(this.#observer, COUNT);
    assert.equal(rows, BigInt(GROUP) * (groups as bigint));
    assert.equal(groups, BigInt(this.#kept.size));
  }

  readonly #kept = new Set<number>();

  #begin(): void {
    const h = this.#harness;
    h.ok(
      h.connect(),
      'CREATE TABLE t (id INTEGER PRIMARY KEY, g INTEGER, v INTEGER)',
      'CREATE INDEX tg ON t(g)',
    );
    this.#observer = h.connect();
    this.#connections = [h.connect(), h.connect(), h.connect()];
  }

  #connection(): number {
    return this.#random.pick(this.#connections);
  }

  #nextGroup(): number {
    this.#groups += 1;
    return this.#groups;
  }

  #somethingComes(): void {
    const random = this.#random;
    const h = this.#harness;
    if (random.chance(0.2)) this.#connections.push(h.connect());
    const victim =
      this.#running.length > 1 && random.chance(0.15) ? random.pick(this.#running.slice(1)) : null;
    if (victim !== null && !victim.isStopped) {
      victim.isStopped = true;
      if (random.chance(0.5)) {
        h.core.accept({ kind: 'cancel', connection: victim.connection, run: victim.run });
      } else {
        this.#connections = this.#connections.filter((connection) => connection !== victim.connection);
        if (this.#connections.length === 0) this.#connections.push(h.connect());
        for (const other of this.#running) if (other.connection === victim.connection) other.isStopped = true;
        h.core.accept({ kind: 'disconnect', connection: victim.connection });
      }
      return;
    }
    const connection = this.#connection();
    const group = this.#nextGroup();
    const kind = random.below(9);
    if (kind === 0) this.#start(connection, [insert(group)], group);
    else if (kind === 1) this.#start(connection, ['BEGIN', insert(group), COUNT, 'COMMIT'], group);
    else if (kind === 2) this.#start(connection, ['BEGIN IMMEDIATE', insert(group), 'ROLLBACK'], null);
    else if (kind === 3) this.#start(connection, ['SAVEPOINT s', insert(group), 'RELEASE s', COUNT], group);
    else if (kind === 4)
      this.#startSource(connection, { kind: 'script', sql: `${insert(group)}; ${COUNT}` }, group);
    else if (kind === 5) this.#startSource(connection, { kind: 'describe', sql: COUNT }, null);
    else if (kind === 6) this.#start(connection, [COUNT, 'SELECT nothing FROM t', COUNT], null);
    else if (kind === 7)
      this.#start(
        connection,
        ['CREATE TABLE IF NOT EXISTS u (x)', 'SELECT * FROM u', 'DROP TABLE IF EXISTS u'],
        null,
      );
    else this.#start(connection, ['BEGIN', COUNT, COUNT, 'COMMIT'], null);
  }

  #start(connection: number, statements: readonly string[], group: number | null): void {
    // An interrupted batch would leave its transaction open without this ROLLBACK.
    const steps = [...statements, 'ROLLBACK'].map((sql) => stepOf(sql));
    this.#startSource(connection, { kind: 'steps', steps }, group);
  }

  #startSource(connection: number, source: BatchSource, group: number | null): void {
    const run = this.#harness.start(connection, source);
    const steps = source.kind === 'steps' ? source.steps.length - 1 : 0;
    this.#running.push({ run, connection, group, steps, isStopped: false });
  }

  #finish({ run, group, steps, isStopped }: Running): void {
    const h = this.#harness;
    if (!isStopped) h.finish(run);
    const output = h.output(run);
    const results = resultsOf(output, steps);
    this.#check(results);
    if (group === null) return;
    const isThere = h.rows(this.#observer, `SELECT count(*) FROM t WHERE g = ${group}`)[0]?.[0] as bigint;
    assert.ok(isThere === 0n || isThere === BigInt(GROUP), `${isThere} rows of a group`);
    if (isThere > 0n) this.#kept.add(group);
    const isFine = output.done?.error === null && results.every(({ error }) => error === null);
    if (isFine && !isStopped) assert.ok(isThere > 0n, 'an acknowledged commit is missing');
  }

  #check(results: readonly StepResult[]): void {
    const counts = results.flatMap(({ rows }) => (rows[0]?.length === 2 ? [rows[0]] : []));
    for (const [rows, groups] of counts) assert.equal(rows, BigInt(GROUP) * (groups as bigint));
  }
}
