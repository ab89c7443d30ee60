/** Fills a new volume with one table of a given size, by importing a file. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PAGE_SIZE_BYTES } from '../src/base/limits.ts';
import { AdminDriver } from './drivers/admin.ts';
import type { WsTarget } from './drivers/ws.ts';
import { metric } from './report.ts';
import type { SuiteContext } from './suite.ts';
import { writeDatabaseFile } from './workloads/database-file.ts';

/** Its columns are `id`, from 1 on, and `v`, a text of about 100 bytes. */
export const TABLE = 'items';
export const MB = 1e6;

export async function importTable(
  { scratch, say }: SuiteContext,
  target: WsTarget,
  megabytes: number,
): Promise<{ readonly rows: number; readonly sizeBytes: number }> {
  say(`Importing ${metric(megabytes)} MB into ${target.volume}…`);
  const path = join(scratch, `${target.volume}.sqlite`);
  const written = await writeDatabaseFile(path, TABLE, Math.ceil((megabytes * MB) / PAGE_SIZE_BYTES));
  const admin = new AdminDriver(target);
  await admin.importFile(target.volume, path).finally(() => admin.close());
  await rm(path);
  return written;
}
