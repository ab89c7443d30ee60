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
import { type Row, runQueries } from '../../engine/volume/queries.ts';
import type { Comparer, PresentTable, TableFollower } from './comparer.ts';
import { sqlSide } from './engine-side.ts';
import { noSuchTable } from './missing-table.ts';
import type { NewId } from './new-ids.ts';
import { parseSelects, type RestoreSelect, selectOf } from './restore-select.ts';
import {
  MAX_ROWS,
  type RestoreChoices,
  type RestorePlan,
  type Selection,
  type TableOutcome,
  writeSelections,
} from './restore-writes.ts';
import { confirmSeen, type Expected, resolveSeen, type SeenOutcome } from './seen.ts';
import { readSchema, type Schema, type TableShape } from './schema.ts';
import { isInternalName, isSameName, quoted } from '../../engine/sql/names.ts';
import { type DiffSide, queryOne } from './side.ts';
import { stoppedBy } from './stopped-connection.ts';

export interface RestoreRequest extends RestoreChoices {
  /** The point in time to restore from, as NAME@WHEN. */
  readonly from: string;
  /** One or more `SELECT * FROM table …` statements, which run at that point in time. */
  readonly select: string;
  readonly expect?: Expected | undefined;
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
  /** The first 1,000 new ids, if they were asked for. */
  readonly newIds?: readonly NewId[];
  readonly seen: SeenOutcome;
}

const MAX_BYTES = 128 * MIB;
const COUNTS = ['found', 'inserted', 'overwritten', 'unchanged', 'deleted', 'different', 'takenIds'] as const;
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
  checkChoices(request, selects);
  const { engine } = await differences.context.volumes.getFor(name, request.tenant);
  const point = await resolveSeen(differences, request.from, request.expect?.from);
  const { side, close } = await differences.openSide(point, { hasClientSql: true });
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
    if (followed === null) throw tableIsGone(past.name, name);
    const plan = planOf(past, followed);
    selections.push({ plan, rows: await selectRows(side, plan, select, size) });
  }
  const confirm = async (digest: string): Promise<SeenOutcome> => {
    const target = (await differences.resolve(name)).point;
    return confirmSeen(name, { target, source: point.point, digest }, request.expect);
  };
  return await restore(
    stoppedBy(request.signal, connection),
    { schema: now.schema, selections, confirm },
    request,
  );
}

function checkChoices({ overwrite, newIds, exact }: RestoreChoices, selects: readonly RestoreSelect[]): void {
  if (newIds && (overwrite || exact))
    throw badRequest(
      '--new-ids keeps the rows that have the old ids, so it excludes --overwrite and --exact',
    );
  if (exact && selects.some(({ rest }) => rest !== '')) {
    throw badRequest('--exact restores whole tables, so its SELECT cannot have a condition', {
      nextStep: 'Write only SELECT * FROM a table, or use --overwrite.',
    });
  }
}

function tableIsGone(table: string, volume: string): TidemarkError {
  return badRequest(`there is no table '${table}' in ${volume} any more`, {
    nextStep: `If it was dropped, \`tidemark undo ${volume} lsn:N\` brings it back with its rows, indexes and triggers. \`tidemark log ${volume} --kind schema\` shows the LSN.`,
  });
}

function tableOf({ tables }: Schema, name: string, where: string): TableShape {
  const found = [...tables.values()].find((table) => isSameName(table.name, name));
  if (found !== undefined && !found.isShadow && !isInternalName(found.name)) return found;
  if (found === undefined) throw noSuchTable(name, tables.keys(), where);
  throw badRequest(`table '${name}' in ${where} is internal to SQLite or to a virtual table`, {
    nextStep: 'Specify a user table.',
  });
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

interface PreparedRestore {
  readonly schema: Schema;
  readonly selections: readonly Selection[];
  /** Rejects if the outcome is not the expected one. */
  confirm(digest: string): Promise<SeenOutcome>;
}

async function restore(
  connection: EngineConnection,
  { schema, selections, confirm }: PreparedRestore,
  request: RestoreRequest,
): Promise<RestoreOutcome> {
  const { dryRun, beforeCommit } = request;
  // Defer foreign key checks, because restored rows may refer to each other in any order.
  await connection.runScript('BEGIN IMMEDIATE; PRAGMA defer_foreign_keys = ON', STRONG);
  let isOver = false;
  try {
    const { tables, digest, ...ofNewIds } = await writeSelections(
      sqlSide(connection),
      schema,
      selections,
      request,
    );
    const seen = await confirm(digest);
    const total = { ...tables[0]! };
    for (const name of COUNTS) total[name] = tables.reduce((sum, one) => sum + one[name], 0);
    const applied = !dryRun && total.different === total.overwritten;
    await beforeCommit?.();
    isOver = true;
    const { lsn } = await connection.runScript(applied ? 'COMMIT' : 'ROLLBACK', STRONG);
    return {
      applied,
      ...total,
      ...ofNewIds,
      lsn: applied ? lsn : null,
      seen,
      ...(tables.length > 1 && { tables }),
    };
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
