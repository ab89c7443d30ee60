/** The table of the suite `large`, its statements, and their run in plain SQLite on a file. */
import { copyFileSync, rmSync, statSync } from 'node:fs';
import { openPlain, type PlainDatabase, valueIn } from './plain-sqlite.ts';

/** A row takes about this much of the file, unless a suite asks for longer ones. */
const ROW_BYTES = 125;
/** Such rows keep the time of SQLite itself small, in the suites that are about storage. */
export const LONG_ROW_BYTES = 1_000;
const COLUMNS = 'id INTEGER PRIMARY KEY, code TEXT NOT NULL, amount INTEGER NOT NULL, note TEXT';

export interface LargeStatement {
  readonly name: string;
  readonly sql: readonly string[];
}

export const UPDATE: LargeStatement = {
  name: 'UPDATE of every row',
  sql: ['UPDATE event SET amount = amount + 1'],
};

export const STATEMENTS: readonly LargeStatement[] = [
  UPDATE,
  { name: 'CREATE UNIQUE INDEX', sql: ['CREATE UNIQUE INDEX event_code ON event (code)'] },
  {
    name: 'table rebuild',
    sql: [
      'BEGIN IMMEDIATE',
      `CREATE TABLE rebuilt (${COLUMNS}, CHECK (amount > 0))`,
      'INSERT INTO rebuilt SELECT id, code, amount, note FROM event',
      'DROP TABLE event',
      'ALTER TABLE rebuilt RENAME TO event',
      'COMMIT',
    ],
  },
  { name: 'DELETE of half the rows', sql: ['DELETE FROM event WHERE id % 2 = 0'] },
  { name: 'VACUUM', sql: ['VACUUM'] },
];

/** Summarizes every column of every row, and the schema, in one text. */
export const DIGEST = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code) + unicode(substr(note, -1)) + length(note)))
  || ' ' || (SELECT group_concat(name) FROM sqlite_schema) FROM event`;

export interface PlainRun {
  readonly sizeBytes: number;
  /** The duration of each of the STATEMENTS, and the digest after it. */
  readonly statements: readonly { readonly tookMs: number; readonly digest: string }[];
}

export interface Rewritten {
  readonly path: string;
  readonly sizeBytes: number;
  readonly rows: number;
  /** The DIGEST after the statement. The file at `path` is from before it. */
  readonly digest: string;
}

/** Writes a database of about `bytes` to `path`, and returns its number of rows. */
export async function writePlain(path: string, bytes: number, rowBytes = ROW_BYTES): Promise<number> {
  const rows = Math.round(bytes / rowBytes);
  const scale = rowBytes / ROW_BYTES;
  const made = await openPlain(path);
  made.exec(`PRAGMA page_size = 4096; CREATE TABLE event (${COLUMNS});
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
    INSERT INTO event SELECT i, hex(randomblob(${16 * scale})), i % 1000, printf('%.${75 * scale - 15}c%015d', 'n', i * 7919) FROM n`);
  made.close();
  return rows;
}

/** Writes a database of about `bytes` to `path`, and finds its DIGEST after `sql` on a copy of it. */
export async function writeRewritten(path: string, bytes: number, sql: string): Promise<Rewritten> {
  const rows = await writePlain(path, bytes, LONG_ROW_BYTES);
  const digest = await onCopy(path, (db) => {
    db.exec(`PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; ${sql}`);
    return valueIn(db, DIGEST);
  });
  return { path, rows, digest, sizeBytes: statSync(path).size };
}

/** Writes a database of about `bytes` to `path`, and runs the statements on a copy of it. */
export async function runPlain(path: string, bytes: number, say: (text: string) => void): Promise<PlainRun> {
  await writePlain(path, bytes);
  const statements = await onCopy(path, (db) =>
    STATEMENTS.map(({ name, sql }) => {
      say(`${name} in plain SQLite…`);
      const startMs = performance.now();
      db.exec(sql.join(';'));
      const tookMs = performance.now() - startMs;
      return { tookMs, digest: valueIn(db, DIGEST) };
    }),
  );
  return { sizeBytes: statSync(path).size, statements };
}

async function onCopy<T>(path: string, work: (db: PlainDatabase) => T): Promise<T> {
  const copy = `${path}.copy`;
  copyFileSync(path, copy);
  const db = await openPlain(copy);
  try {
    return work(db);
  } finally {
    db.close();
    rmSync(copy);
  }
}
