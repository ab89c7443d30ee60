/** Runs the same statements on two engines, of which one has lost its cached pages, and compares all that a client sees. */
import { strict as assert } from 'node:assert';
import { CoreHarness, resultsOf, type StepResult } from './core-harness.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, k, body, pad, e F32_BLOB(2));
  CREATE INDEX by_k ON t (k);
  CREATE INDEX near ON t (libsql_vector_idx(e));
  CREATE TABLE child (parent REFERENCES t);
  CREATE TABLE note (what);
  CREATE VIRTUAL TABLE doc USING fts5 (body);
  CREATE VIRTUAL TABLE external USING fts5 (body, content = t, content_rowid = id);
  CREATE VIRTUAL TABLE contentless USING fts5 (body, content = '', contentless_delete = 1, tokenize = trigram);
  CREATE VIRTUAL TABLE terms USING fts5vocab (doc, row);
  CREATE VIRTUAL TABLE columns USING fts5vocab (external, col);
  CREATE VIRTUAL TABLE places USING fts5vocab (contentless, instance);
  CREATE VIRTUAL TABLE box USING rtree (id, low, high, +label);
  CREATE VIRTUAL TABLE grid USING rtree_i32 (id, low, high);
  INSERT INTO t SELECT value, value % 7, 'w' || (value % 50) || ' ' || hex(md5(value)), zeroblob(100),
    vector(json_array(1, value)) FROM generate_series(1, 200);
  INSERT INTO child SELECT id FROM t;
  INSERT INTO doc (rowid, body) SELECT id, body FROM t;
  INSERT INTO external (external) VALUES ('rebuild');
  INSERT INTO contentless (rowid, body) SELECT id, body FROM t;
  INSERT INTO box SELECT id, id, id + 3, body FROM t;
  INSERT INTO grid SELECT id, id, id + 3 FROM t;
  ANALYZE child;`;

/** A full-text index holds these in memory, and writes them when a later statement needs them. */
const WRITES = [
  "INSERT INTO doc VALUES ('w5 again')",
  "INSERT INTO external (rowid, body) SELECT max(id) + 1, 'new' FROM external_docsize",
  "INSERT INTO contentless (body) VALUES ('w5 again')",
  'UPDATE box SET high = high + 1 WHERE id = 1',
];
const COUNTS = 'SELECT changes(), total_changes(), last_insert_rowid()';
const LATER_MISS = 'UPDATE child SET parent = parent % 200 + 1 WHERE rowid = 1';
const CONTENT = [
  'SELECT count(*), max(rowid) FROM note',
  "SELECT count(*) FROM doc('again')",
  "SELECT count(*) FROM external('new')",
  "SELECT count(*) FROM contentless('again')",
  'SELECT * FROM sqlite_stat1',
];

type Batches = readonly (readonly string[])[];

/** The batches that surround a statement. */
export const SETTINGS = {
  'in autocommit mode': (sql) => [[sql]],
  'in a transaction that has only read': (sql) => [['BEGIN', 'SELECT count(*) FROM note'], [sql], ['COMMIT']],
  'in a transaction that has written': (sql) => [['BEGIN IMMEDIATE', ...WRITES], [sql, COUNTS], ['COMMIT']],
  'in a transaction of one batch': (sql) => [
    ['BEGIN', ...WRITES.slice(0, 1), sql, LATER_MISS, COUNTS, 'COMMIT'],
  ],
  'in a concurrent transaction': (sql) => [['BEGIN CONCURRENT'], WRITES, [sql], [LATER_MISS], ['COMMIT']],
  'after SQLite has dropped its schema': (sql) => [
    ['BEGIN', sql, 'CREATE TABLE undone (a)', 'ROLLBACK', 'PRAGMA shrink_memory'],
    [sql],
  ],
} satisfies Record<string, (sql: string) => Batches>;

export class ColdAndWarm {
  /** The responses that arrived while a batch of the cold engine was waiting to run again. */
  awaited = 0;
  readonly warm: CoreHarness;
  readonly #cold: CoreHarness;

  private constructor(warm: CoreHarness, cold: CoreHarness) {
    this.warm = warm;
    this.#cold = cold;
  }

  static async create(): Promise<ColdAndWarm> {
    const [warm, cold] = [await CoreHarness.create(), await CoreHarness.create()];
    // This connection stays open, because a connection that is alone always blocks on a miss.
    for (const h of [warm, cold]) assert.equal(h.script(h.connect(), SCHEMA), null);
    cold.holdsPages = true;
    return new ColdAndWarm(warm, cold);
  }

  /** Throws if the engines differ. Otherwise it returns the results of all statements, in order. */
  compare(batches: Batches): StepResult[] {
    const [warm, cold] = [this.#run(this.warm, batches), this.#run(this.#cold, batches)];
    const statements = [...batches.flat(), COUNTS, ...CONTENT];
    for (const [i, sql] of statements.entries())
      assert.deepEqual(cold[i], warm[i], `${sql} differs in ${batches.flat().join('; ')}`);
    return warm;
  }

  #run(h: CoreHarness, batches: Batches): StepResult[] {
    const connection = h.connect();
    h.ok(connection, 'PRAGMA shrink_memory');
    const results = batches.flatMap((batch) => {
      if (h === this.#cold) h.pages.clear(h.volume.headLsn);
      const run = h.startSteps(connection, ...batch);
      for (h.turn(); h.pendingResponses > 0; h.turn()) {
        if (!h.isDone(run)) this.awaited += 1;
        h.deliver();
      }
      h.finish(run);
      return resultsOf(h.output(run), batch.length);
    });
    results.push(...h.run(connection, COUNTS, ...CONTENT));
    h.disconnect(connection);
    return results;
  }
}
