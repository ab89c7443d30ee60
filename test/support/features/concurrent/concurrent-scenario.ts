/**
 * Runs random concurrent, deferred and immediate transactions in random interleavings, and then runs the
 * committed ones one after another in commit order. Every result and the final state must be the same. A
 * transaction that only read takes its place in that order at its snapshot. An operator changes the volume's foreign
 * keys, statistics and indexes between any two steps.
 */
import { deepStrictEqual } from 'node:assert/strict';
import { CoreHarness, resultsOf, SMALL_LIMITS, type StepResult } from '../../engine/core-harness.ts';
import { SeededRandom } from '../../seeded-random.ts';

const CLIENTS = 5;
const KEYS = 25;
/** A run takes at most this multiple of its steps. */
const MAX_EXTENSION = 10;
const SCHEMA = `
  CREATE TABLE r (id INTEGER PRIMARY KEY, k UNIQUE, v, pad);
  CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, r REFERENCES r DEFERRABLE INITIALLY DEFERRED);
  CREATE TABLE part (r REFERENCES r ON DELETE CASCADE);
  CREATE TABLE log (what);
  CREATE TRIGGER logs AFTER UPDATE ON r BEGIN INSERT INTO log VALUES (new.id || ':' || new.v); END`;
const STATE = [
  'SELECT id, k, v, length(pad) FROM r',
  'SELECT * FROM child',
  'SELECT r FROM part ORDER BY r',
  'SELECT rowid, * FROM log',
  'PRAGMA integrity_check',
];
const BEGINS = [
  'BEGIN CONCURRENT',
  'BEGIN CONCURRENT',
  'BEGIN CONCURRENT',
  'BEGIN',
  'BEGIN',
  'BEGIN IMMEDIATE',
];
/** Stands for a key that the engine chooses. The serial run uses the key that the client received. */
const ANY_KEY = 'NULL /* key */';
/** They change plans, and no result of a statement here. */
const TUNINGS = ['ANALYZE', 'CREATE INDEX by_r ON part (r)', 'DROP INDEX by_r'];
const CREATE_EXTRA = 'CREATE TABLE IF NOT EXISTS extra (x)';
const DROP_EXTRA = 'DROP TABLE IF EXISTS extra';

interface Transaction {
  readonly results: { readonly sql: string; readonly result: StepResult }[];
  readonly isDeferred: boolean;
  /** The volume's setting when the transaction began. */
  readonly foreignKeys: boolean;
  firstReadStep: number | null;
  /** It does not count a deferred transaction's DDL statements, which write only if they have something to do. */
  hasWritten: boolean;
}

/** A place in the serial order. A transaction has one at its snapshot and one at its commit, and runs at one of them. */
interface Turn {
  readonly step: number;
  readonly transaction: Transaction;
  readonly isSnapshot: boolean;
}

export interface ScenarioCounts {
  readonly commits: number;
  readonly conflicts: number;
}

export async function compareWithSerialRun(seed: number, steps = 600): Promise<ScenarioCounts> {
  const random = new SeededRandom(seed);
  const h = await CoreHarness.create({ limits: { ...SMALL_LIMITS, busyTimeoutMs: 0 } });
  const clients = Array.from({ length: CLIENTS }, () => h.connect());
  h.script(h.connect(), SCHEMA);
  const open = new Map<number, Transaction>();
  const turns: Turn[] = [];
  let conflicts = 0;
  let foreignKeys = true;
  const operator = h.connect();

  // A run without a conflict would prove little, so it continues until it has had one.
  for (let step = 0; step < steps * (conflicts === 0 ? MAX_EXTENSION : 1); step += 1) {
    if (random.chance(0.05)) h.volume.hold();
    if (random.chance(0.2)) h.volume.release();
    if (random.chance(0.03)) foreignKeys = !foreignKeys;
    h.configure({ foreignKeys });
    if (random.chance(0.03)) h.run(operator, random.pick(TUNINGS));
    const client = random.pick(clients);
    const transaction = open.get(client);
    if (transaction === undefined) {
      const begin = random.pick(BEGINS);
      if (h.errorOf(client, begin) === null)
        open.set(client, {
          results: [],
          isDeferred: begin === 'BEGIN',
          foreignKeys,
          firstReadStep: null,
          hasWritten: begin === 'BEGIN IMMEDIATE',
        });
      continue;
    }
    const sql = random.chance(0.3) ? 'COMMIT' : randomStatement(random);
    const run = h.startSteps(client, sql);
    h.finish(run);
    const [result] = resultsOf(h.output(run), 1) as [StepResult];
    const { isAutocommit = true } = h.output(run).done ?? {};
    if (result.error?.extendedCode === 'SQLITE_BUSY_SNAPSHOT') conflicts += 1;
    if (sql === 'COMMIT' && result.error === null) {
      turns.push(
        { step: transaction.firstReadStep ?? 0, transaction, isSnapshot: true },
        { step, transaction, isSnapshot: false },
      );
      open.delete(client);
    } else if (isAutocommit || (sql === 'COMMIT' && random.chance(0.5))) {
      h.run(client, 'ROLLBACK');
      open.delete(client);
    } else if (sql !== 'COMMIT' && result.error?.code !== 'SQLITE_BUSY') {
      transaction.results.push({ sql, result });
      const isDdl = sql === CREATE_EXTRA || sql === DROP_EXTRA;
      // Any error fixes the snapshot of a concurrent transaction.
      if (result.error !== null && !transaction.isDeferred) transaction.firstReadStep ??= step;
      if (sql.startsWith('SELECT') || (isDdl && transaction.isDeferred)) transaction.firstReadStep ??= step;
      else if (!/^(?:SAVEPOINT|ROLLBACK|RELEASE)/.test(sql)) transaction.hasWritten = true;
    }
  }
  for (const client of open.keys()) h.ok(client, 'ROLLBACK');
  h.volume.release();

  const serial = await CoreHarness.create();
  const only = serial.connect();
  serial.script(only, SCHEMA);
  const committed = new Set<Transaction>();
  for (const { transaction, isSnapshot } of turns.sort((a, b) => a.step - b.step)) {
    if (committed.has(transaction) || (isSnapshot && writes(transaction, serial, only))) continue;
    committed.add(transaction);
    serial.configure({ foreignKeys: transaction.foreignKeys });
    serial.ok(only, 'BEGIN IMMEDIATE');
    for (const { sql, result } of transaction.results) {
      const keys = result.rows.map(([key]) => String(key));
      // With its key, a row must not replace another one.
      const exact = sql
        .replaceAll(ANY_KEY, () => keys.shift() ?? 'NULL')
        .replace('REPLACE INTO child', 'INSERT INTO child');
      deepStrictEqual(
        serial.run(only, exact)[0],
        result,
        `seed ${seed}: ${exact} has another result in a serial run`,
      );
    }
    serial.ok(only, 'COMMIT');
  }
  deepStrictEqual(
    h.run(h.connect(), ...STATE),
    serial.run(only, ...STATE),
    `seed ${seed}: the final states differ`,
  );
  return { commits: committed.size, conflicts };
}

/** Returns true if the transaction may have written. The serial run must be at the transaction's snapshot. */
function writes({ hasWritten, results }: Transaction, serial: CoreHarness, connection: number): boolean {
  if (hasWritten) return true;
  const [found] = serial.run(connection, "SELECT 1 FROM sqlite_schema WHERE name = 'extra'");
  const effective = found?.rows.length === 0 ? CREATE_EXTRA : DROP_EXTRA;
  return results.some(({ sql }) => sql === effective);
}

function randomStatement(random: SeededRandom): string {
  const key = (): number => 1 + random.below(KEYS);
  const pad = `zeroblob(${random.below(6_000)})`;
  return random.pick([
    `SELECT v FROM r WHERE id = ${key()}`,
    `SELECT id FROM r WHERE k BETWEEN ${key()} AND ${key()} ORDER BY id`,
    `SELECT count(*) FROM child WHERE r = ${key()}`,
    `UPDATE r SET v = v + 1 WHERE id = ${key()}`,
    `UPDATE r SET v = v - 1 WHERE k = ${key()} AND v > 0`,
    `UPDATE r SET v = ${random.below(3)}, pad = ${pad} WHERE id = ${key()} RETURNING k`,
    `DELETE FROM r WHERE id = ${key()}`,
    `DELETE FROM child WHERE r = ${key()}`,
    `INSERT INTO part SELECT id FROM r WHERE id = ${key()}`,
    `INSERT ${random.pick(['', '', 'OR IGNORE', 'OR ROLLBACK'])} INTO r VALUES (${key()}, ${key()}, 0, ${pad})`,
    `INSERT INTO r VALUES (${key()}, ${key()}, 0, ${pad}) ON CONFLICT DO UPDATE SET v = v + 2`,
    `REPLACE INTO child VALUES (${ANY_KEY}, NULL), (${ANY_KEY}, ${random.chance(0.5) ? key() : 'NULL'}) RETURNING id`,
    `INSERT INTO child SELECT ${ANY_KEY}, id FROM r WHERE id = ${key()} RETURNING id`,
    random.pick(['SAVEPOINT s', 'SAVEPOINT s', 'ROLLBACK TO s', 'RELEASE s']),
    ...(random.chance(0.1) ? [CREATE_EXTRA, DROP_EXTRA] : []),
  ]);
}
