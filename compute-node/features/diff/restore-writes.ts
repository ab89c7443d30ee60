/** Writes the rows of a restore (restore-rows.ts) in its open transaction. */
import { TidemarkError } from '../../../src/base/errors.ts';
import { quoted } from '../../engine/sql/names.ts';
import { runWithoutTriggers } from './without-triggers.ts';
import { canTakeNewIds, type NewId, NewIds } from './new-ids.ts';
import { isSameValue, textOfRow } from './rows.ts';
import type { Schema, TableShape } from './schema.ts';
import { OutcomeDigest } from './seen.ts';
import { type DiffSide, type Query, queryOne, type Row } from './side.ts';

export interface RestorePlan {
  readonly table: TableShape;
  /** The columns that exist both at the point in time and now. */
  readonly columns: readonly string[];
  readonly omittedColumns: readonly string[];
  /** The columns that identify a row: the primary key, or the name of the rowid. */
  readonly keyColumns: readonly string[];
  /** The names that are inserted: the rowid if there is no primary key, then `columns`. */
  readonly values: readonly string[];
  /** The names that the table, `values` and `keyColumns` had at the point in time. */
  readonly past: Pick<RestorePlan, 'table' | 'values' | 'keyColumns'>;
}

export interface Selection {
  readonly plan: RestorePlan;
  readonly rows: readonly Row[];
}

export interface TableOutcome {
  readonly table: string;
  readonly keyColumns: readonly string[];
  /** The columns that have been dropped since. */
  readonly omittedColumns: readonly string[];
  /** The number of rows that the SELECT found. */
  readonly found: number;
  readonly inserted: number;
  readonly overwritten: number;
  readonly unchanged: number;
  /** The number of later rows that an exact restore has deleted. */
  readonly deleted: number;
  /** The number of rows that exist with different values. `differentKeys` lists the first 1,000. */
  readonly different: number;
  readonly differentKeys: readonly Row[];
  /** How many of the rows have a rowid that a row with other values has now. */
  readonly takenIds: number;
}

export interface RestoreChoices {
  /** If true, existing rows that differ are reset to their old values. */
  readonly overwrite: boolean;
  /** If true, a row whose rowid belongs to a row with other values is inserted under a new one. */
  readonly newIds?: boolean;
  /** If true, the selections are whole tables, which become exactly what they were. */
  readonly exact?: boolean;
}

export interface Written {
  readonly tables: readonly TableOutcome[];
  readonly newIds?: readonly NewId[];
  /** The number of all new ids. */
  readonly takenIds?: number;
  /** It covers the keys of the inserted rows, and the present values of all that differ or are deleted. */
  readonly digest: string;
}

interface Writer {
  readonly side: DiffSide;
  readonly schema: Schema;
  readonly digest: OutcomeDigest;
  write(table: string, statements: readonly Query[]): Promise<void>;
}

/** The rows of a restore are held in memory. */
export const MAX_ROWS = 100_000;
const MAX_REPORTED = 1_000;
const ROWS_PER_BATCH = 200;

export async function writeSelections(
  side: DiffSide,
  schema: Schema,
  given: readonly Selection[],
  { overwrite, newIds = false, exact = false }: RestoreChoices,
): Promise<Written> {
  const digest = new OutcomeDigest();
  const write: Writer['write'] = async (table, statements) => {
    if ((await side.query(statements)).some((returned) => returned.length === 0))
      throw skippedByTrigger(table);
  };
  const writer = { side, schema, digest, write };
  const selections = given.map(({ plan, rows }) => ({
    plan,
    rows: distinct(rows, (row) => keyOf(plan, row)),
  }));
  if (exact) return { tables: await makeExact(writer, selections), digest: digest.finish() };
  if (!newIds) return { tables: await writeAll(writer, selections, overwrite), digest: digest.finish() };
  // The new ids depend on every later insert, so the digest is that of a restore without them.
  await writeAll({ ...writer, write: async () => {} }, selections, false);
  const ids = await NewIds.assign(
    side,
    schema,
    selections.map(({ plan, rows }) => ({ ...plan, rows })),
  );
  const renumbered = selections.map(({ plan, rows }) => ({
    plan,
    rows: rows.map((row) => ids.rewrite(plan, row)),
  }));
  const tables = await writeAll({ ...writer, digest: new OutcomeDigest() }, renumbered, false);
  return { tables, newIds: ids.listed, takenIds: ids.count, digest: digest.finish() };
}

async function writeAll(
  writer: Writer,
  selections: readonly Selection[],
  overwrite: boolean,
): Promise<readonly TableOutcome[]> {
  const tables: TableOutcome[] = [];
  for (const selection of selections) tables.push(await writeRows(writer, selection, overwrite));
  return tables;
}

/** Triggers fire, so that they update other tables. What they do to the restored ones is then taken back. */
async function makeExact(writer: Writer, selections: readonly Selection[]): Promise<readonly TableOutcome[]> {
  const { side } = writer;
  const later: (readonly Row[])[] = [];
  for (const selection of selections) {
    const keys = await laterKeys(writer, selection);
    await refuseActions(writer, selection.plan, keys, selections);
    later.push(keys);
  }
  for (const [at, { plan }] of selections.entries())
    await inBatches(later[at] ?? [], (keys) => side.query(keys.map((key) => deleteQuery(plan, key))));
  const tables = await writeAll(writer, selections, true);
  const quiet: Writer = {
    ...writer,
    digest: new OutcomeDigest(),
    write: (table, statements) => runWithoutTriggers(side, table, statements),
  };
  for (const selection of selections) {
    const { plan } = selection;
    await quiet.write(
      plan.table.name,
      (await laterKeys(quiet, selection)).map((key) => deleteQuery(plan, key)),
    );
  }
  await writeAll(quiet, selections, true);
  return tables.map((table, at) => ({ ...table, deleted: later[at]?.length ?? 0 }));
}

/** Returns the keys of the table's rows that the selection lacks. */
async function laterKeys({ side, digest }: Writer, { plan, rows }: Selection): Promise<readonly Row[]> {
  const { table, keyColumns } = plan;
  const limit = rows.length + MAX_ROWS + 1;
  const wanted = new Set(rows.map((row) => textOfRow(keyOf(plan, row))));
  const all = await queryOne(
    side,
    `SELECT ${keyColumns.map(quoted).join(', ')} FROM ${quoted(table.name)} LIMIT ${limit}`,
  );
  const keys = all.filter((key) => !wanted.has(textOfRow(key)));
  if (keys.length > MAX_ROWS) {
    throw new TidemarkError(
      'TOO_LARGE',
      `table '${table.name}' has more than ${MAX_ROWS} later rows to delete`,
      {
        nextStep: 'Delete some of them first, or rewind the whole volume with `tidemark backtrack`.',
      },
    );
  }
  await inBatches(keys, async (batch) =>
    digest.add(...(await side.query(batch.map((key) => readQuery(plan, key)))).flat()),
  );
  return keys;
}

/** Refuses to delete rows that a table which is not restored refers to, also if a cascade would delete them. */
async function refuseActions(
  { side, schema }: Writer,
  first: RestorePlan,
  deleted: readonly Row[],
  selections: readonly Selection[],
): Promise<void> {
  const visited = new Set<string>();
  const pending = [{ plan: first, keys: deleted }];
  // The loop also visits what it adds.
  for (const { plan, keys } of pending) {
    const { name } = plan.table;
    for (const { child, from, to, onDelete } of schema.foreignKeys.filter(({ parent }) => parent === name)) {
      const restored = selections.find((other) => other.plan.table.name === child)?.plan;
      if (restored !== undefined && onDelete !== 'CASCADE') continue;
      const list = restored?.keyColumns.map((column) => `c.${quoted(column)}`).join(', ') ?? '1';
      const on = from.map((column, at) => `p.${quoted(to[at] ?? '')} = c.${quoted(column)}`).join(' AND ');
      const where = plan.keyColumns.map((column) => `p.${quoted(column)} IS ?`).join(' AND ');
      const sql = `SELECT DISTINCT ${list} FROM ${quoted(name)} AS p JOIN ${quoted(child)} AS c ON ${on} WHERE ${where}`;
      await inBatches(keys, async (batch) => {
        const found = (await side.query(batch.map((args) => ({ sql, args })))).flat();
        if (found.length === 0) return;
        if (restored === undefined) throw referredTo(name, child);
        const unvisited = found.filter((key) => !visited.has(textOfRow([child, ...key])));
        for (const key of unvisited) visited.add(textOfRow([child, ...key]));
        pending.push({ plan: restored, keys: unvisited });
      });
    }
  }
}

function referredTo(table: string, child: string): TidemarkError {
  return new TidemarkError(
    'MERGE_CONFLICT',
    `no rows were restored: rows of '${child}' refer to rows of '${table}' that would be deleted`,
    {
      nextStep: `Restore that table too, by adding \`; SELECT * FROM ${quoted(child)}\`, or change those rows first.`,
    },
  );
}

async function writeRows(
  { side, schema, digest, write }: Writer,
  { plan, rows }: Selection,
  overwrite: boolean,
): Promise<TableOutcome> {
  const { table, keyColumns, omittedColumns } = plan;
  const counts = { inserted: 0, overwritten: 0, unchanged: 0, deleted: 0, different: 0 };
  const differentKeys: Row[] = [];
  await inBatches(rows, async (batch) => {
    const there = await side.query(batch.map((row) => readQuery(plan, keyOf(plan, row))));
    const writes: Query[] = [];
    for (const [index, row] of batch.entries()) {
      const [key, present] = [keyOf(plan, row), there[index]?.[0]];
      if (present === undefined) {
        counts.inserted += 1;
        digest.add(key);
        writes.push(insertQuery(plan, row));
      } else if (row.every((value, place) => isSameValue(value, present[place] ?? null))) {
        counts.unchanged += 1;
      } else {
        counts.different += 1;
        digest.add(key, present);
        if (differentKeys.length < MAX_REPORTED) differentKeys.push(key);
        if (!overwrite) continue;
        counts.overwritten += 1;
        writes.push(updateQuery(plan, row, key));
      }
    }
    await write(table.name, writes);
  });
  const takenIds = canTakeNewIds(schema, table) ? counts.different : 0;
  return {
    table: table.name,
    keyColumns,
    omittedColumns,
    found: rows.length,
    ...counts,
    differentKeys,
    takenIds,
  };
}

async function inBatches<T>(
  all: readonly T[],
  work: (batch: readonly T[]) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < all.length; at += ROWS_PER_BATCH) await work(all.slice(at, at + ROWS_PER_BATCH));
}

function keyOf({ keyColumns, values }: RestorePlan, row: Row): Row {
  return keyColumns.map((name) => row[values.indexOf(name)] ?? null);
}

function skippedByTrigger(table: string): TidemarkError {
  return new TidemarkError(
    'MERGE_CONFLICT',
    `no rows were restored: a trigger on '${table}' skips or removes some of them`,
    {
      nextStep: 'Exclude those rows from the SELECT, or drop the trigger while you restore them.',
    },
  );
}

/** Removes duplicates, because a join can return a row more than once. */
function distinct(rows: readonly Row[], keyOf: (row: Row) => Row): readonly Row[] {
  const byKey = new Map(rows.map((row) => [textOfRow(keyOf(row)), row]));
  return [...byKey.values()];
}

function readQuery({ table, values, keyColumns }: RestorePlan, key: Row): Query {
  const where = keyColumns.map((name, index) => `${quoted(name)} IS ?${index + 1}`).join(' AND ');
  return {
    sql: `SELECT ${values.map(quoted).join(', ')} FROM ${quoted(table.name)} WHERE ${where}`,
    args: key,
  };
}

/** OR ABORT overrides the schema's ON CONFLICT clause, so a restored row never replaces an existing one. */
function insertQuery({ table, values }: RestorePlan, row: Row): Query {
  const parameters = values.map((_, index) => `?${index + 1}`).join(', ');
  return {
    sql: `INSERT OR ABORT INTO ${quoted(table.name)} (${values.map(quoted).join(', ')}) VALUES (${parameters}) RETURNING 1`,
    args: row,
  };
}

function updateQuery({ table, columns, keyColumns, values }: RestorePlan, row: Row, key: Row): Query {
  const set = columns.map((name, index) => `${quoted(name)} = ?${index + 1}`).join(', ');
  const where = keyColumns
    .map((name, index) => `${quoted(name)} IS ?${columns.length + index + 1}`)
    .join(' AND ');
  const args = [...columns.map((name) => row[values.indexOf(name)] ?? null), ...key];
  return { sql: `UPDATE OR ABORT ${quoted(table.name)} SET ${set} WHERE ${where} RETURNING 1`, args };
}

function deleteQuery({ table, keyColumns }: RestorePlan, key: Row): Query {
  const where = keyColumns.map((name) => `${quoted(name)} IS ?`).join(' AND ');
  return { sql: `DELETE FROM ${quoted(table.name)} WHERE ${where}`, args: key };
}
