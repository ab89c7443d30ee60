/**
 * Restores selected rows from a point in time, to undo one mistake and keep everything else. Rows are matched
 * by primary key or rowid. Missing rows are inserted, and rows that differ are overwritten only on request.
 * The restore is an ordinary transaction, so triggers fire and keep derived data up to date.
 */
import { mayGather, scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { closing, deferred } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { type EngineConnection, SqlFailure } from '../../engine/api.ts';
import type { Comparer, PresentTable, TableFollower } from './comparer.ts';
import { runQueries, sqlSide } from './engine-side.ts';
import { noSuchTable } from './missing-table.ts';
import { isSameValue, textOfRow } from './rows.ts';
import { type RestoreSelect, parseSelects, selectOf } from './restore-select.ts';
import { type Schema, type TableShape, readSchema } from './schema.ts';
import { isInternalName, isSameName, quoted } from '../../engine/sql/names.ts';
import { type DiffSide, type Query, type Row, queryOne } from './side.ts';
import { stoppedBy } from './stopped-connection.ts';

export interface RestoreRequest {
  /** The point in time to restore from, as NAME@WHEN. */
  readonly from: string;
  /** One or more `SELECT * FROM table …` statements, which run at that point in time. */
  readonly select: string;
  /** If true, existing rows that differ are reset to their old values. */
  readonly overwrite: boolean;
  readonly dryRun: boolean;
  /** The tenant of a bound token. The client reaches no volume of another. */
  readonly tenant?: VolumeId | undefined;
  /** Stops the restore, and rolls it back. */
  readonly signal?: AbortSignal;
  /** Rejects if the client may no longer write. After a stall, the signal can be late. */
  readonly beforeCommit?: () => Promise<unknown>;
}

/** The counts are those of all SELECTs together. The other fields describe the first. */
export interface RestoreOutcome extends TableOutcome {
  readonly applied: boolean;
  readonly lsn: Lsn | null;
  /** Present if there are several SELECTs: the outcome of each. */
  readonly tables?: readonly TableOutcome[];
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
  /** The number of rows that exist with different values. `differentKeys` lists the first 1,000. */
  readonly different: number;
  readonly differentKeys: readonly Row[];
}

const MAX_ROWS = 100_000;
const MAX_BYTES = 128 * MIB;
const MAX_REPORTED = 1_000;
const ROWS_PER_BATCH = 200;
const COUNTS = ['found', 'inserted', 'overwritten', 'unchanged', 'different'] as const;
const STRONG = { consistency: 'strong' } as const;

export async function restoreRows(
  differences: Comparer,
  request: RestoreRequest,
  follow: TableFollower,
): Promise<RestoreOutcome> {
  const { name, pointInTime } = splitPointInTime(request.from);
  if (pointInTime === null) {
    throw badRequest(`'${request.from}' does not specify a point in time`, {
      nextStep: `Add one, as in ${name}@-15m.`,
    });
  }
  const selects = parseSelects(request.select);
  const { engine } = await differences.context.volumes.getFor(name, request.tenant);
  const point = await differences.resolve(request.from);
  const { side, close } = await differences.openSide(point);
  await using _ = deferred(close);
  const schema = await readSchema(side);
  await using connection = closing(
    await engine.connect({ readonly: false, isInternal: true, obeysBlock: true }),
  );
  const now = { side: sqlSide(connection), schema: await readSchema(sqlSide(connection)) };
  const selections: Selection[] = [];
  const size = { rows: 0, bytes: 0 };
  for (const select of selects) {
    const past = tableOf(schema, select.table, request.from);
    const followed = await follow(past, { point, side, schema }, now);
    if (followed === null) throw noSuchTable(past.name, now.schema.tables.keys(), name);
    const plan = planOf(past, followed);
    selections.push({ plan, rows: await selectRows(side, plan, select, size) });
  }
  return await restore(stoppedBy(request.signal, connection), selections, request);
}

function tableOf({ tables }: Schema, name: string, where: string): TableShape {
  const found = [...tables.values()].find((table) => isSameName(table.name, name));
  if (found !== undefined && !found.isShadow && !isInternalName(found.name)) return found;
  if (found === undefined) throw noSuchTable(name, tables.keys(), where);
  throw badRequest(`table '${name}' in ${where} is internal to SQLite or to a virtual table`, {
    nextStep: 'Specify a user table.',
  });
}

interface RestorePlan {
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

interface Selection {
  readonly plan: RestorePlan;
  readonly rows: readonly Row[];
}

function planOf(past: TableShape, { present, names }: PresentTable): RestorePlan {
  const rowidOf = ({ keyColumns, tree }: TableShape): readonly string[] =>
    keyColumns.length === 0 && tree.kind === 'rowid' && tree.rowidName !== null ? [tree.rowidName] : [];
  const [oldKey = [], keyColumns = []] = [past, present].map((table) => [
    ...rowidOf(table),
    ...table.keyColumns,
  ]);
  const isSameKey =
    JSON.stringify(past.keyColumns.map((name) => names.get(name))) === JSON.stringify(present.keyColumns);
  if (!isSameKey || oldKey.length === 0 || keyColumns.length === 0) {
    throw new TidemarkError(
      'UNSUPPORTED',
      `the key that identifies the rows of table '${present.name}' has changed`,
      {
        nextStep: 'Select the rows at that point in time and insert them manually.',
      },
    );
  }
  return {
    table: present,
    columns: [...names.values()],
    omittedColumns: past.columns.map(({ name }) => name).filter((name) => !names.has(name)),
    keyColumns,
    values: [...rowidOf(present), ...names.values()],
    past: { table: past, values: [...rowidOf(past), ...names.keys()], keyColumns: oldKey },
  };
}

/** Adds the rows to `total`, which the limits apply to. */
async function selectRows(
  side: DiffSide,
  { past: { values, table, keyColumns } }: RestorePlan,
  select: RestoreSelect,
  total: { rows: number; bytes: number },
): Promise<readonly Row[]> {
  const sql = selectOf(select, table.name, values);
  const bytes = values.map((name) => `coalesce(octet_length(${quoted(name)}), 0)`).join(' + ');
  const isKeyless = keyColumns.map((name) => `${quoted(name)} IS NULL`).join(' OR ');
  try {
    // Check the size before fetching the rows, because all of them are held in memory.
    const [size] = await queryOne(
      side,
      `SELECT count(*), total(${bytes}), total(${isKeyless}) FROM (${sql})`,
    );
    const [count, totalBytes, keyless] = (size ?? []).map(Number);
    if ((keyless ?? 0) > 0) {
      throw new TidemarkError(
        'UNSUPPORTED',
        `${keyless} of the rows have NULL in their key and cannot be identified`,
        {
          nextStep: 'Exclude them from the SELECT, and insert them manually.',
        },
      );
    }
    total.rows += count ?? 0;
    total.bytes += totalBytes ?? 0;
    if (total.rows <= MAX_ROWS && mayGather(total.bytes, MAX_BYTES)) return await queryOne(side, sql);
  } catch (error) {
    if (!(error instanceof SqlFailure)) throw error;
    throw badRequest(`the SELECT failed: ${error.message}`, { cause: error });
  }
  throw new TidemarkError(
    'TOO_LARGE',
    `the rows to restore exceed the limit of ${MAX_ROWS} rows or ${scaledToMemory(MAX_BYTES) / MIB} MiB`,
    { nextStep: 'Restore them in parts, or rewind the whole volume with `tidemark backtrack`.' },
  );
}

async function restore(
  connection: EngineConnection,
  selections: readonly Selection[],
  { overwrite, dryRun, beforeCommit }: RestoreRequest,
): Promise<RestoreOutcome> {
  // Defer foreign key checks, because restored rows may refer to each other in any order.
  await connection.runScript('BEGIN IMMEDIATE; PRAGMA defer_foreign_keys = ON', STRONG);
  let isOver = false;
  try {
    const tables: TableOutcome[] = [];
    for (const selection of selections) tables.push(await writeRows(connection, selection, overwrite));
    const total = { ...tables[0]! };
    for (const name of COUNTS) total[name] = tables.reduce((sum, one) => sum + one[name], 0);
    const applied = !dryRun && (overwrite || total.different === 0);
    await beforeCommit?.();
    isOver = true;
    const { lsn } = await connection.runScript(applied ? 'COMMIT' : 'ROLLBACK', STRONG);
    return { applied, ...total, lsn: applied ? lsn : null, ...(tables.length > 1 && { tables }) };
  } catch (error) {
    const missing = isForeignKeyError(error) ? await missingParents(connection, selections) : [];
    if (!isOver || missing.length > 0) await connection.runScript('ROLLBACK', STRONG).catch(() => {});
    if (!(error instanceof SqlFailure)) throw error;
    if (error.error.code === 'SQLITE_FULL')
      throw new TidemarkError('SQLITE_FULL', `no rows were restored: ${error.message}`, { cause: error });
    const parents = missing.map((name) => `'${name}'`).join(', ');
    throw new TidemarkError(
      'MERGE_CONFLICT',
      `no rows were restored: ${error.message} (${error.error.code})`,
      {
        cause: error,
        nextStep:
          missing.length === 0
            ? 'Resolve that problem first, or select fewer rows.'
            : `Some rows refer to missing rows of ${parents}: restore those first.`,
      },
    );
  }
}

async function writeRows(
  connection: EngineConnection,
  { plan, rows }: Selection,
  overwrite: boolean,
): Promise<TableOutcome> {
  const counts = { inserted: 0, overwritten: 0, unchanged: 0, different: 0 };
  const differentKeys: Row[] = [];
  const places = plan.keyColumns.map((name) => plan.values.indexOf(name));
  const keyOf = (row: Row): Row => places.map((place) => row[place] ?? null);
  const wanted = distinct(rows, keyOf);
  for (let at = 0; at < wanted.length; at += ROWS_PER_BATCH) {
    const batch = wanted.slice(at, at + ROWS_PER_BATCH);
    const there = await runQueries(
      connection,
      batch.map((row) => readQuery(plan, keyOf(row))),
    );
    const writes: Query[] = [];
    for (const [index, row] of batch.entries()) {
      const present = there[index]?.[0];
      if (present === undefined) {
        counts.inserted += 1;
        writes.push(insertQuery(plan, row));
      } else if (row.every((value, place) => isSameValue(value, present[place] ?? null))) {
        counts.unchanged += 1;
      } else {
        counts.different += 1;
        if (differentKeys.length < MAX_REPORTED) differentKeys.push(keyOf(row));
        if (!overwrite) continue;
        counts.overwritten += 1;
        writes.push(updateQuery(plan, row, keyOf(row)));
      }
    }
    const written = await runQueries(connection, writes);
    if (written.some((returned) => returned.length === 0)) throw skippedByTrigger(plan.table.name);
  }
  const { table, keyColumns, omittedColumns } = plan;
  return { table: table.name, keyColumns, omittedColumns, found: wanted.length, ...counts, differentKeys };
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

function isForeignKeyError(error: unknown): boolean {
  return error instanceof SqlFailure && /\bFOREIGN KEY constraint failed\b/.test(error.message);
}

/** Returns the tables that lack rows referenced by the restored tables, in the transaction that failed to commit. */
async function missingParents(
  connection: EngineConnection,
  selections: readonly Selection[],
): Promise<readonly string[]> {
  const sql = 'SELECT DISTINCT parent FROM pragma_foreign_key_check(?1) ORDER BY parent';
  const queries = selections.map(({ plan }) => ({ sql, args: [plan.table.name] }));
  return [...new Set((await runQueries(connection, queries)).flat().map(([parent]) => String(parent)))];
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
