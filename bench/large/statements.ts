/** The table of the suite `large`, its statements, and their run in plain SQLite on a file. */
import { statSync } from 'node:fs';
import { onCopy, openPlain, valueIn } from './plain-sqlite.ts';

/** A row takes about this much of the file. */
const ROW_BYTES = 125;
export const COLUMNS = 'id INTEGER PRIMARY KEY, code TEXT NOT NULL, amount INTEGER NOT NULL, note TEXT';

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

async function writePlain(path: string, bytes: number): Promise<void> {
  const made = await openPlain(path);
  made.exec(`PRAGMA page_size = 4096; CREATE TABLE event (${COLUMNS});
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${Math.round(bytes / ROW_BYTES)})
    INSERT INTO event SELECT i, hex(randomblob(16)), i % 1000, printf('%.60c%015d', 'n', i * 7919) FROM n`);
  made.close();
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
