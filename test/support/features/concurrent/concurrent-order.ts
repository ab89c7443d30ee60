/**
 * Runs random interleavings of transactions that depend on the order of rowids and times, and then runs the
 * committed ones in commit order on plain SQLite, which picks its own rowids and times. Results and final
 * states name rows by their tags, and must be the same.
 */
import { deepStrictEqual, equal } from 'node:assert/strict';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import type { ScenarioCounts } from './concurrent-scenario.ts';
import { CoreHarness } from '../../engine/core-harness.ts';
import { SeededRandom } from '../../seeded-random.ts';

const NOW = "unixepoch('subsec')";
const ACCOUNTS = 3;
const SCHEMA = `
  CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, tag);
  CREATE TABLE line (tag PRIMARY KEY, order_id REFERENCES orders) WITHOUT ROWID;
  CREATE VIEW newest_order AS SELECT * FROM orders ORDER BY id DESC LIMIT 1;
  CREATE TABLE ledger (id INTEGER PRIMARY KEY, tag, total);
  CREATE TRIGGER totals AFTER INSERT ON ledger BEGIN
    UPDATE ledger SET total = (SELECT count(*) FROM ledger WHERE id <= new.id) WHERE id = new.id;
  END;
  CREATE TABLE timed (tag PRIMARY KEY, at DEFAULT (${NOW}), previous) WITHOUT ROWID;
  CREATE TABLE account (id INTEGER PRIMARY KEY, balance DEFAULT 0, last_entry, seen_at, seen_by);
  INSERT INTO account (id) VALUES (1), (2), (3);
  CREATE TABLE entry (id INTEGER PRIMARY KEY, account REFERENCES account, tag, balance);
  CREATE TABLE visit (account, tag, at);
  CREATE TRIGGER visits AFTER UPDATE OF seen_at ON account BEGIN
    INSERT INTO visit VALUES (new.id, new.seen_by, new.seen_at);
  END;
  CREATE TABLE event (id INTEGER PRIMARY KEY AUTOINCREMENT, tag, created_at DEFAULT (${NOW}));
  CREATE TABLE detail (id INTEGER PRIMARY KEY, event REFERENCES event DEFERRABLE INITIALLY DEFERRED, tag);
  CREATE TABLE event_log (id INTEGER PRIMARY KEY, event, at DEFAULT (${NOW}));
  CREATE TRIGGER logs AFTER INSERT ON event BEGIN INSERT INTO event_log (event) VALUES (new.id); END`;
const STATE = [
  'SELECT o.tag, line.tag FROM orders AS o LEFT JOIN line ON order_id = id ORDER BY id, line.tag',
  'SELECT tag, total FROM ledger ORDER BY id',
  'SELECT tag, previous FROM timed ORDER BY at',
  'SELECT account, tag, balance FROM entry ORDER BY account, id',
  'SELECT a.balance, seen_by, tag FROM account AS a LEFT JOIN entry ON entry.id = last_entry ORDER BY a.id',
  'SELECT account, tag FROM visit ORDER BY account, at',
  'SELECT e.tag, d.tag FROM event AS e JOIN detail AS d ON d.event = e.id JOIN event_log AS l ON l.event = e.id ORDER BY 1',
];
const NEWEST_ORDER = [
  'SELECT max(id) FROM orders',
  'SELECT id FROM newest_order',
  "SELECT seq FROM sqlite_sequence WHERE name = 'orders'",
  'SELECT o.id FROM orders AS o LEFT JOIN orders AS later ON later.id > o.id WHERE later.id IS NULL',
];

interface Transaction {
  readonly statements: readonly string[];
  readonly results: SqlValue[][][];
  readonly onlyInserts: boolean;
}

function randomTransaction(random: SeededRandom, tag: number): Transaction {
  const account = 1 + random.below(ACCOUNTS);
  const returning = (columns: string): string => (random.chance(0.5) ? ` RETURNING ${columns}` : '');
  const inserts = [
    `INSERT INTO event (tag) VALUES (${tag}) RETURNING id, created_at`,
    `INSERT INTO detail (event, tag) VALUES (last_insert_rowid(), ${tag})`,
  ];
  const body = random.pick([
    inserts,
    [
      `INSERT INTO orders (tag) VALUES (${tag})`,
      // The rest of the transaction then runs after its replay.
      ...(random.chance(0.2) ? ['PRAGMA user_version'] : []),
      `INSERT INTO line VALUES (${tag}, (${random.pick(NEWEST_ORDER)}))`,
    ],
    ['SELECT tag FROM newest_order', `UPDATE account SET balance = balance + 0 WHERE id = ${account}`],
    [`INSERT INTO ledger (tag) VALUES (${tag})`],
    [
      `INSERT INTO timed (tag) VALUES (${tag})${returning('at')}`,
      `UPDATE timed SET previous = (SELECT tag FROM timed AS t WHERE t.at < timed.at ORDER BY at DESC) WHERE tag = ${tag}`,
    ],
    [
      `UPDATE account SET balance = balance + 1 WHERE id = ${account}`,
      `INSERT INTO entry VALUES (NULL, ${account}, ${tag}, (SELECT balance FROM account WHERE id = ${account}))`,
      `UPDATE account SET last_entry = last_insert_rowid() WHERE id = ${account}`,
    ],
    [`UPDATE account SET seen_at = ${NOW}, seen_by = '#${tag}' WHERE id = ${account}${returning('seen_at')}`],
  ]);
  const onlyInserts = body === inserts;
  const begin = onlyInserts || random.chance(0.85) ? 'BEGIN CONCURRENT' : 'BEGIN IMMEDIATE';
  return { statements: [begin, ...body, 'COMMIT'], results: [], onlyInserts };
}

let oracleLibrary: Promise<SqliteLibrary> | null = null;

export async function compareWithPlainSqlite(seed: number, steps = 500): Promise<ScenarioCounts> {
  const h = await CoreHarness.create({ limits: { busyTimeoutMs: 0 } });
  oracleLibrary ??= SqliteLibrary.load();
  const plain = PlainDatabase.open(await oracleLibrary, ':memory:');
  // No two statements may read the same time, or the order by time would be undefined.
  const { now } = Date;
  let timeMs = now();
  Date.now = () => ++timeMs;
  try {
    equal(h.script(h.connect(), SCHEMA), null);
    const { committed, conflicts } = interleave(h, seed, steps);
    plain.execute(SCHEMA);
    for (const { statements, results } of committed) {
      for (const [i, sql] of statements.entries()) {
        const rows = plain.query(i === 0 ? 'BEGIN' : sql);
        if (sql.startsWith('SELECT')) deepStrictEqual(results[i], rows, `seed ${seed}: ${sql}`);
      }
    }
    const reader = h.connect();
    for (const sql of STATE) deepStrictEqual(h.rows(reader, sql), plain.query(sql), `seed ${seed}: ${sql}`);
    return { commits: committed.length, conflicts };
  } finally {
    Date.now = now;
    plain.close();
  }
}

function interleave(
  h: CoreHarness,
  seed: number,
  steps: number,
): { committed: readonly Transaction[]; conflicts: number } {
  const random = new SeededRandom(seed);
  const clients = Array.from({ length: 6 }, () => h.connect());
  const open = new Map<number, Transaction>();
  const committed: Transaction[] = [];
  let conflicts = 0;
  for (let step = 0; step < steps; step += 1) {
    const client = random.pick(clients);
    const transaction = open.get(client) ?? randomTransaction(random, step);
    open.set(client, transaction);
    const sql = transaction.statements[transaction.results.length] ?? '';
    const [{ error = null, rows = [] } = {}] = h.run(client, sql);
    if (error?.extendedCode === 'SQLITE_BUSY_SNAPSHOT') {
      equal(transaction.onlyInserts, false, `seed ${seed}: a transaction that only inserts conflicted`);
      conflicts += 1;
      h.ok(client, 'ROLLBACK');
      open.delete(client);
    } else if (error?.code !== 'SQLITE_BUSY') {
      equal(error, null, `seed ${seed}: ${sql}`);
      transaction.results.push(rows);
      if (sql === 'COMMIT' && open.delete(client)) committed.push(transaction);
    }
  }
  for (const client of open.keys()) h.run(client, 'ROLLBACK');
  return { committed, conflicts };
}
