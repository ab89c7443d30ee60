/** Fills a new volume with one table of a given size, by importing a file. */
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { AdminDriver } from './drivers/admin.ts';
import type { WsTarget } from './drivers/ws.ts';
import { openPlain } from './plain-sqlite.ts';
import { metric } from './report.ts';
import type { SuiteContext } from './suite.ts';
import { PAYLOAD_CHARS } from './workloads/rows.ts';

/** Its columns are `id`, from 1 on, and `v`, a text of about 100 bytes. */
export const TABLE = 'items';
export const MB = 1e6;
/** What a row takes in a full page. */
const ROW_BYTES = PAYLOAD_CHARS + 11;

interface Written {
  readonly rows: number;
  readonly sizeBytes: number;
}

export function rowsIn(bytes: number): number {
  return Math.ceil(bytes / ROW_BYTES);
}

export function writeTable(path: string, table: string, bytes: number): Written {
  const rows = rowsIn(bytes);
  const db = openPlain(path);
  db.exec(`PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
    CREATE TABLE ${table} (id INTEGER PRIMARY KEY, v TEXT NOT NULL);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
    INSERT INTO ${table} SELECT i, hex(randomblob(${PAYLOAD_CHARS / 2})) FROM n`);
  db.close();
  return { rows, sizeBytes: statSync(path).size };
}

export async function importTable(
  { scratch, say }: SuiteContext,
  target: WsTarget,
  megabytes: number,
): Promise<Written> {
  say(`Importing ${metric(megabytes)} MB into ${target.volume}…`);
  const path = join(scratch, `${target.volume}.sqlite`);
  const written = writeTable(path, TABLE, megabytes * MB);
  const admin = new AdminDriver(target);
  await admin.importFile(target.volume, path).finally(() => admin.close());
  await rm(path);
  return written;
}
