/** Reads the schema and the tables of a past state straight from its pages, which needs no SQL engine. */

import {
  BtreePage,
  type Cell,
  OVERFLOW_CONTENT_BYTES,
  type Payload,
  varint,
} from '../../../engine/database-file/btree-page.ts';
import { decodeRecord } from '../../../engine/database-file/record.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../../../engine/database-file/sqlite-header.ts';
import { foldName } from '../../../engine/sql/names.ts';
import { type RawIndex, rawIndexesOf } from '../../../engine/sql/raw-indexes.ts';
import { toSqlValue } from '../raw-values.ts';
import type { SchemaObject } from '../schema.ts';
import type { DiffSide, Row } from '../side.ts';

export type PastPages = Pick<DiffSide, 'readPages'>;

/** A row of sqlite_schema. ALTER TABLE keeps a table's `rowid` and `rootPage`, and most rebuilds change them. */
export interface SchemaEntry extends SchemaObject {
  readonly rowid: bigint;
  readonly rootPage: number;
}

const BATCH_PAGES = 256;

/** Returns the number that SQLite raises by one with each statement that changes the schema, and with VACUUM. */
export async function schemaCookie(source: PastPages): Promise<number> {
  const [header] = await source.readPages([1]);
  return header ? u32(header, SCHEMA_COOKIE_AT) : 0;
}

/** Returns the objects that users have created. */
export async function readEntries(source: PastPages): Promise<readonly SchemaEntry[]> {
  return (await readAllEntries(source)).filter(({ name }) => !/^sqlite_/i.test(name));
}

export async function readRawIndexes(
  pages: PastPages,
): Promise<readonly (RawIndex & { readonly rootPage: number })[]> {
  const tables = (await readAllEntries(pages)).filter(({ type }) => type === 'table');
  const roots = new Map(tables.map(({ name, rootPage }) => [foldName(name), rootPage]));
  return rawIndexesOf(tables).flatMap((index) => {
    const rootPage = roots.get(foldName(index.table));
    return rootPage === undefined ? [] : [{ ...index, rootPage }];
  });
}

/** Includes SQLite's own tables. */
async function readAllEntries(source: PastPages): Promise<readonly SchemaEntry[]> {
  const entries: SchemaEntry[] = [];
  for (const row of await readCells(source, 1)) {
    const [type, name, table, rootPage, sql] = await valuesOf(source, row);
    if (sql === null) continue;
    entries.push({
      ...{ type: String(type), name: String(name), table: String(table), sql: String(sql) },
      ...{ rowid: row.rowid ?? 0n, rootPage: Number(rootPage) },
    });
  }
  return entries;
}

/** Returns all cells of a b-tree, which must be small. */
export async function readCells(source: PastPages, rootPage: number): Promise<readonly Cell[]> {
  const levels: (readonly Cell[])[] = [];
  for (let level = [rootPage]; level.length > 0;) {
    const pages = await readAll(source, level);
    level = pages.flatMap(([page, data]) => childrenOf(page, data));
    levels.push(pages.flatMap(([page, data]) => cellsOf(page, data)));
  }
  return levels.flat();
}

/** Returns true if no page of the b-tree is among `changed`. It reads the interior pages and one leaf. */
export async function isUntouched(
  source: PastPages,
  rootPage: number,
  changed: ReadonlySet<number>,
): Promise<boolean> {
  for (let level = [rootPage]; ;) {
    if (level.some((page) => changed.has(page))) return false;
    // All leaves of a b-tree are at the same depth.
    const [first] = await readAll(source, level.slice(0, 1));
    if (first === undefined || childrenOf(...first).length === 0) return true;
    level = (await readAll(source, level)).flatMap(([page, data]) => childrenOf(page, data));
  }
}

/** Returns the stored values of the rows in the b-tree's first leaf. */
export async function firstRecords(source: PastPages, rootPage: number): Promise<readonly Row[]> {
  const [[page, data] = [0, new Uint8Array()]] = await readAll(source, [rootPage]);
  const [child] = childrenOf(page, data);
  if (child !== undefined) return firstRecords(source, child);
  const payloads = cellsOf(page, data);
  return Promise.all(payloads.filter(isSmall).map((payload) => valuesOf(source, payload)));
}

function isSmall({ sizeBytes }: Payload): boolean {
  return sizeBytes <= 16 * OVERFLOW_CONTENT_BYTES;
}

function childrenOf(page: number, data: Uint8Array): readonly number[] {
  return BtreePage.parse(page, data)?.contents()?.children ?? [];
}

function cellsOf(page: number, data: Uint8Array): readonly Cell[] {
  return BtreePage.parse(page, data)?.contents()?.cells ?? [];
}

/** Leaves out pages that were never written. */
async function readAll(source: PastPages, pages: readonly number[]): Promise<[number, Uint8Array][]> {
  const found: [number, Uint8Array][] = [];
  for (let at = 0; at < pages.length; at += BATCH_PAGES) {
    const batch = pages.slice(at, at + BATCH_PAGES);
    for (const [index, data] of (await source.readPages(batch)).entries())
      if (data !== null) found.push([batch[index] as number, data]);
  }
  return found;
}

async function valuesOf(source: PastPages, { local, sizeBytes, overflowPage }: Payload): Promise<Row> {
  const record = new Uint8Array(sizeBytes);
  record.set(local);
  for (let at = local.length, page = overflowPage; at < sizeBytes; at += OVERFLOW_CONTENT_BYTES) {
    const [data] = await source.readPages([page]);
    if (!data) break;
    record.set(data.subarray(4, 4 + Math.min(OVERFLOW_CONTENT_BYTES, sizeBytes - at)), at);
    page = u32(data, 0);
  }
  const header = varint(record, 0);
  let count = 0;
  for (let type = header; type !== null && type.end < Number(header?.value); type = varint(record, type.end))
    count += 1;
  return decodeRecord(record, count).map(toSqlValue);
}
