/**
 * Imports that are too large for one transaction go in by parts, and each part writes down, in its own
 * transaction, how far the file is in. So whatever stops such an import, a lost connection as well as a power
 * cut, the next one knows exactly where to go on.
 */
import { createHash, type Hash } from 'node:crypto';
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { query, type SqlClient, type SqlStatement } from '../../../compute-node/dump/sql-client.ts';

const RECORDS = 'tidemark_import';

export interface Unfinished {
  /** Rows of the file that are in the table. */
  readonly rowCount: number;
  /** Of these rows, as they stand in the file. */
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

  /** Null: all of the file's imports have ended. */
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

  /** Of the rows so far. */
  digest(): string {
    return this.#hash.copy().digest('hex');
  }

  /** For the transaction of a part. */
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

  /** For that of the last one. */
  ended(): readonly SqlStatement[] {
    return [{ sql: `DELETE FROM ${RECORDS} WHERE target = ? AND file = ?`, args: [this.#table, this.#path] }];
  }

  /** The table of records goes with the last one. */
  async tidy(client: SqlClient): Promise<void> {
    await query(client, 'BEGIN IMMEDIATE');
    const left = await query(client, `SELECT 1 FROM ${RECORDS} LIMIT 1`);
    if (left.length === 0) await query(client, `DROP TABLE ${RECORDS}`);
    await query(client, 'COMMIT');
  }
}
