/**
 * Records the progress of an import that is too large for one transaction. Each part updates the record in
 * the transaction that inserts its rows. The next import therefore knows exactly where to resume, even after
 * a lost connection or a power failure.
 */
import { createHash, type Hash } from 'node:crypto';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { query, type SqlClient, type SqlStatement } from '../../../../compute-node/sql-client/sql-client.ts';

const RECORDS = 'tidemark_import';

export interface Unfinished {
  /** The number of the file's rows that are in the table. */
  readonly rowCount: number;
  /** The digest of those rows, as they appear in the file. */
  readonly digest: string;
}

export class ImportRecord {
  readonly #table: string;
  readonly #path: string;
  readonly #hash: Hash = createHash('sha256');

  constructor(table: string, path: string) {
    this.#table = table.toLowerCase();
    this.#path = path;
  }

  /** Returns the unfinished import of this file into this table, or null if there is none. */
  async find(client: SqlClient): Promise<Unfinished | null> {
    const [exists] = await query(client, 'SELECT 1 FROM sqlite_schema WHERE name = ?', [RECORDS]);
    if (exists === undefined) return null;
    const [row] = await query(
      client,
      `SELECT row_count, digest FROM ${RECORDS} WHERE target = ? AND file = ?`,
      [this.#table, this.#path],
    );
    return row === undefined ? null : { rowCount: Number(row[0]), digest: String(row[1]) };
  }

  add(values: readonly SqlValue[]): void {
    for (const value of values) this.#hash.update(value === null ? '\0' : `${value}\0\0`);
  }

  /** Returns the digest of the rows added so far. */
  digest(): string {
    return this.#hash.copy().digest('hex');
  }

  /** Returns the statements that record progress in the transaction of a part. */
  written({ rowCount, digest }: Unfinished): readonly SqlStatement[] {
    return [
      {
        sql: `CREATE TABLE IF NOT EXISTS ${RECORDS}(target TEXT, file TEXT, row_count INTEGER, digest TEXT, PRIMARY KEY(target, file))`,
      },
      {
        sql: `INSERT OR REPLACE INTO ${RECORDS} VALUES (?, ?, ?, ?)`,
        args: [this.#table, this.#path, BigInt(rowCount), digest],
      },
    ];
  }

  /** Returns the statement that deletes the record in the transaction of the last part. */
  ended(): readonly SqlStatement[] {
    return [{ sql: `DELETE FROM ${RECORDS} WHERE target = ? AND file = ?`, args: [this.#table, this.#path] }];
  }

  /** Drops the progress table if it holds no more records. */
  async tidy(client: SqlClient): Promise<void> {
    await query(client, 'BEGIN EXCLUSIVE');
    const left = await query(client, `SELECT 1 FROM ${RECORDS} LIMIT 1`);
    if (left.length === 0) await query(client, `DROP TABLE ${RECORDS}`);
    await query(client, 'COMMIT');
  }
}
