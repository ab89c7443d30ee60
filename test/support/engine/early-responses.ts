/**
 * Checks responses that may be sent before the newest commit is durable. Such a response must still be true
 * if everything above VDL is lost: the same SQL must give the same result on the database at VDL.
 */
import { strict as assert } from 'node:assert';
import sqlite3InitModule from '@sqlite.org/sqlite-wasm';
import { CoreHarness, resultsOf } from './core-harness.ts';
import { SeededRandom } from '../seeded-random.ts';

const ROWS = 600;
const ROUNDS = 60;
/** SQLITE_DESERIALIZE_FREEONCLOSE and SQLITE_DESERIALIZE_RESIZEABLE. */
const DESERIALIZE_FLAGS = 1 | 2;

interface Reply {
  readonly rows: string;
  readonly changes: number;
  readonly failed: boolean;
}

interface World {
  answer(sql: string): Reply;
  content(): string;
  close(): void;
}

let loading: ReturnType<typeof sqlite3InitModule> | null = null;

function load(): ReturnType<typeof sqlite3InitModule> {
  loading ??= sqlite3InitModule().then((sqlite3) =>
    // SQLite would otherwise log every constraint violation.
    Object.assign(sqlite3, { config: { ...sqlite3.config, warn: () => {} } }),
  );
  return loading;
}

/** Returns the number of responses that were sent early. */
export async function checkEarlyResponses(seed: number): Promise<number> {
  const random = new SeededRandom(seed);
  const h = await CoreHarness.create();
  const connections = Array.from({ length: 4 }, () => h.connect());
  h.ok(
    connections[0] as number,
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, w TEXT UNIQUE, p TEXT)',
    'CREATE TABLE u (id INTEGER PRIMARY KEY AUTOINCREMENT, v)',
    `WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < ${ROWS}) INSERT INTO t SELECT i, 0, 'w' || i, printf('%0300d', i) FROM g`,
  );
  h.volume.hold();
  let early = 0;
  for (let round = 0; round < ROUNDS; round += 1) {
    if (random.chance(0.25)) {
      const { mtrs } = h.volume;
      h.volume.advanceTo(mtrs[mtrs.length - 1 - random.below(Math.min(4, mtrs.length))]?.cpl ?? 0);
    }
    if (random.chance(0.1)) {
      const at = random.below(connections.length);
      h.disconnect(connections[at] as number);
      connections[at] = h.connect();
    }
    const connection = random.pick(connections);
    const lost = await worldOf(h.volume.replay(h.volume.vdl));
    const before = lost.content();
    const begin = random.chance(0.5) ? 'BEGIN' : 'BEGIN IMMEDIATE';
    const work = Array.from({ length: 1 + random.below(4) }, () => statement(random));
    const sqls = [begin, ...work, random.chance(0.2) ? 'ROLLBACK' : 'COMMIT'];
    for (const sql of sqls) {
      const run = h.startSteps(connection, sql);
      h.finish(run);
      const output = h.output(run);
      const [result] = resultsOf(output, 1);
      const there = lost.answer(sql);
      if (output.lsn > h.volume.vdl) continue;
      early += 1;
      const context = `seed ${seed}, round ${round}: ${sqls.join('; ')} at ${sql}`;
      assert.equal(result?.error !== null, there.failed, context);
      assert.equal(textOf(result?.rows), there.rows, context);
      if (/^(UPDATE|DELETE|INSERT)/.test(sql)) assert.equal(result?.affectedRows, there.changes, context);
      if (sql === 'COMMIT') assert.equal(lost.content(), before, `${context}: it has changed something`);
    }
    lost.close();
  }
  return early;
}

function statement(random: SeededRandom): string {
  const id = 1 + random.below(ROWS);
  const word = `'w${random.below(900)}'`;
  return random.pick([
    `UPDATE t SET v = ${random.below(3)} WHERE id = ${id}`,
    `UPDATE t SET w = ${word} WHERE id = ${id}`,
    `DELETE FROM t WHERE id = ${id}`,
    `INSERT INTO t VALUES (${id}, ${random.below(3)}, ${word}, '${'x'.repeat(random.below(400))}')`,
    `INSERT OR REPLACE INTO t VALUES (${id}, ${random.below(3)}, 'n${random.below(9_000)}', '')`,
    `INSERT INTO u (v) VALUES (${random.below(9)}) RETURNING id`,
    `SELECT v, w FROM t WHERE id = ${id}`,
    `SELECT id FROM t WHERE w = ${word}`,
    'SELECT count(*) FROM u',
    'DELETE FROM u',
    'CREATE TABLE IF NOT EXISTS x (a)',
    'DROP TABLE IF EXISTS x',
    'SELECT count(*) FROM x',
    `PRAGMA user_version = ${random.below(2)}`,
    'PRAGMA user_version',
  ]);
}

/** Opens a database file in plain SQLite. */
async function worldOf(file: Uint8Array): Promise<World> {
  const { capi, oo1, wasm } = await load();
  const db = new oo1.DB(':memory:');
  const at = wasm.allocFromTypedArray(file);
  const code = capi.sqlite3_deserialize(
    db.pointer as never,
    'main',
    at,
    file.length,
    file.length,
    DESERIALIZE_FLAGS,
  );
  assert.equal(code, 0);
  const answer = (sql: string): Reply => {
    const changes = db.changes(true);
    try {
      const rows = db.exec({ sql, returnValue: 'resultRows', rowMode: 'array' });
      return { rows: textOf(rows), changes: db.changes(true) - changes, failed: false };
    } catch {
      return { rows: textOf([]), changes: 0, failed: true };
    }
  };
  return {
    answer,
    content: () =>
      ['t', 'u', 'sqlite_schema'].map((table) => answer(`SELECT * FROM ${table}`).rows).join('\n'),
    close: () => db.close(),
  };
}

function textOf(rows: unknown): string {
  return JSON.stringify(rows, (_, value) => (typeof value === 'bigint' ? Number(value) : value));
}
