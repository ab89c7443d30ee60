/** Runs statements both in plain SQLite and, as `tidemark analyze` does, on a copy of that database. */
import { isUtf8 } from 'node:buffer';
import { CopyClient } from '../../../../cli/features/analytics/copy-client.ts';
import type { DuckSession } from '../../../../cli/features/analytics/duckdb.ts';
import type { LocalCopy } from '../../../../cli/features/analytics/local-copy.ts';
import type { SqlError, SqlValue } from '../../../../compute-node/engine/api.ts';
import { MemoryChanges } from '../changes/memory-changes.ts';
import { MemoryCopy } from './memory-copy.ts';

export type Rows = readonly (readonly SqlValue[])[];

export class AnalyzedVolume {
  #volume!: MemoryChanges;
  #client!: CopyClient;

  static async open(sql: string): Promise<AnalyzedVolume> {
    const analyzed = new AnalyzedVolume();
    analyzed.#volume = await MemoryChanges.open();
    analyzed.#volume.commit(sql);
    const attach = async (session: DuckSession) => {
      const copy = await MemoryCopy.open(analyzed.#volume, undefined, session);
      await copy.take({ kind: 'snapshot' });
      return copy.state;
    };
    const copy = { path: 'memory', attach };
    analyzed.#client = await CopyClient.open(
      copy as unknown as LocalCopy,
      false,
      new AbortController().signal,
    );
    return analyzed;
  }

  inSqlite(sql: string): Rows {
    return this.#volume.database.rows(sql);
  }

  async inCopy(sql: string): Promise<{ rows: Rows; error: SqlError | null }> {
    const result = { rows: [] as Rows, error: null as SqlError | null };
    await this.#client.run([{ sql, args: [] }], (event) => {
      if (event.kind === 'rows') result.rows = [...result.rows, ...event.rows];
      if (event.kind === 'step-error') result.error = event.error;
    });
    return result;
  }

  close(): void {
    this.#client.close();
    this.#volume.database.close();
  }
}

/**
 * Returns a line for each row. As docs/reference/analytics-sql.md says, an integer beside reals may be shown as a real, a number
 * beside text as text, and text that is not UTF-8 as a blob, so a line does not tell these apart. It has every digit.
 */
export function linesOf(rows: Rows): string[] {
  const textOf = (value: SqlValue): string => {
    if (value instanceof Uint8Array)
      return isUtf8(value) ? `x'${Buffer.from(value).toString('hex')}'` : Buffer.from(value).toString();
    if (typeof value === 'string' && /^\d\.\d+e\+\d+$/.test(value)) return textOf(Number(value));
    if (typeof value === 'number' && Number.isInteger(value)) return String(BigInt(value));
    return value === null
      ? 'NULL'
      : Buffer.from(String(value))
          .toString()
          .replace(/^(-?\d+)\.0$/, '$1');
  };
  return rows.map((row) => row.map(textOf).join('|'));
}
