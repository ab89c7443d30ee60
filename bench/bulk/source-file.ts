/** Writes the SQLite file that the suite `bulk` imports, and finds what its queries return in plain SQLite. */
import { statSync } from 'node:fs';
import { openPlain, valueIn } from '../plain-sqlite.ts';

/** Four rows fill a page. A fifth of each is random, so a page compresses about four times. */
const ROW_BYTES = 1_024;
/** The file repeats these rows under new ids, which is fast. Pages are compressed singly, so no copy gains by it. */
const PATTERN_ROWS = 50_000;
/** The update changes one row in this many, all over the volume. */
export const UPDATE_STEP = 1_000;
/** It reads the first and the last bytes of each row. */
export const SCAN = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code) + unicode(substr(CAST(note AS BLOB), -1))))
  FROM event`;

export interface Source {
  readonly path: string;
  readonly sizeBytes: number;
  readonly rows: number;
  /** The result of SCAN. */
  readonly scanned: string;
  readonly update: string;
  /** Sums up some of the rows that the update changes. It returns `before` without the update, and `after` with it. */
  readonly sample: string;
  readonly before: string;
  readonly after: string;
}

export function writeSource(path: string, bytes: number): Source {
  const rows = Math.ceil(bytes / ROW_BYTES);
  const everyId = (step: number): string =>
    `id IN (WITH RECURSIVE n(i) AS (SELECT ${rows} UNION ALL SELECT i - ${step} FROM n WHERE i > ${step}) SELECT i FROM n)`;
  const update = `UPDATE event SET amount = amount + 7 WHERE ${everyId(UPDATE_STEP)}`;
  const sample = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code))) FROM event WHERE ${everyId(100 * UPDATE_STEP)}`;
  const db = openPlain(path);
  try {
    db.exec(`PRAGMA page_size = 4096; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA temp_store = MEMORY;
      CREATE TABLE event (id INTEGER PRIMARY KEY, code TEXT NOT NULL, amount INTEGER NOT NULL, note TEXT);
      CREATE TEMP TABLE pattern AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${PATTERN_ROWS})
      SELECT i, hex(randomblob(90)) AS code, printf('%.800c%015d', 'n', i * 7919) AS note FROM n`);
    for (let done = 0; done < rows; done += PATTERN_ROWS)
      db.exec(
        `INSERT INTO event SELECT ${done} + i, code, (${done} + i) % 997, note FROM pattern LIMIT ${rows - done}`,
      );
    const [scanned, before] = [valueIn(db, SCAN), valueIn(db, sample)];
    // A rollback needs a journal.
    db.exec(`PRAGMA journal_mode = DELETE; BEGIN; ${update}`);
    const after = valueIn(db, sample);
    db.exec('ROLLBACK');
    return { path, sizeBytes: statSync(path).size, rows, scanned, update, sample, before, after };
  } finally {
    db.close();
  }
}
