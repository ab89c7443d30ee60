/**
 * Writes reviewed edits in one transaction, and only if their rows have not changed since they were shown.
 *
 * Invariants
 * 1. The check runs inside the transaction, before the first write.
 * 2. Before COMMIT is sent, each edit records the row that it leaves. If the response is lost, the next check
 *    therefore finds out whether the edit was written.
 * 3. It commits only if constraints and triggers have changed as many other rows as the review showed.
 */
import { ApiError } from '../../api/request.ts';
import { type Result, readAll, Transaction } from '../../api/sql.ts';
import { integer, type Value } from '../../api/value.ts';
import { verdictsOf } from './conflicts.ts';
import { type Edit, editSql, inWritingOrder, mapEdits, swapsOf } from './edits.ts';
import { nameSql } from './literal.ts';
import { orphanError } from './orphans.ts';
import { isPartial, keySql, rowOf, rowQuery, type ShownRow } from './paging.ts';
import type { ChangeEdits } from './pending-edits.ts';
import type { Shape } from './shape.ts';
import {
  type ReachedTable,
  reachedIn,
  reachedQuery,
  type SideEffect,
  SideEffectCounter,
} from './side-effects.ts';

interface Written {
  readonly rowCount: number;
  /** The number of edits that an earlier write had made. */
  readonly earlierCount: number;
  /** If there are conflicts, this write has written nothing. */
  readonly conflictCount: number;
  readonly commitLsn: number | null;
}

/** The edits would have changed other rows than those that the user has seen counted. */
export class UnseenSideEffects extends Error {
  readonly effects: readonly SideEffect[];
  readonly nextStep = 'look at the counts in Review, and write again';

  constructor(effects: readonly SideEffect[]) {
    super(
      'nothing was written, because constraints and triggers would now change other rows than were shown',
    );
    this.effects = effects;
  }
}

/** Removes the edits that are written, and marks those that conflict or whose outcome is unknown. */
export async function write(
  volume: string,
  shape: Shape,
  given: readonly Edit[],
  seen: readonly SideEffect[],
  change: ChangeEdits,
): Promise<Written> {
  const mark = (edits: readonly Edit[], marks: (i: number) => Partial<Edit> | null): void => {
    const places = new Map(edits.map(({ name }, i) => [name, i]));
    change((all) =>
      mapEdits(all, (edit) => {
        const added = places.has(edit.name) ? marks(places.get(edit.name)!) : {};
        return added && { ...edit, ...added };
      }),
    );
  };
  const edits = await withDigests(volume, shape, inWritingOrder(shape, given));
  const transaction = new Transaction(volume);
  const rowsAt = async (keys: readonly (readonly Value[] | undefined)[]): Promise<(ShownRow | null)[]> => {
    const results = [...(await transaction.read(keys.flatMap((key) => (key ? [rowQuery(shape, key)] : []))))];
    return keys.map((key) => (key ? onlyRow(shape, results.shift()!) : null));
  };
  let open: readonly Edit[];
  let earlierCount: number;
  let reached: readonly ReachedTable[];
  try {
    const rows = await rowsAt(edits.flatMap(({ row, sent }) => [row?.key, sent?.key]));
    const verdicts = verdictsOf(
      edits.map((edit, i) => ({ edit, now: rows[2 * i]!, atSent: rows[2 * i + 1]! })),
    );
    const conflictCount = verdicts.filter((verdict) => typeof verdict === 'object').length;
    earlierCount = verdicts.filter((verdict) => verdict === 'written').length;
    open = conflictCount > 0 ? [] : edits.filter((_, i) => verdicts[i] === 'write');
    // A commit also waits until the earlier write is durable.
    if (open.length === 0) await transaction.commit([]);
    mark(edits, (i) => {
      const verdict = verdicts[i];
      return verdict === 'written'
        ? null
        : { sent: undefined, conflict: verdict === 'write' ? undefined : verdict };
    });
    if (open.length === 0) return { rowCount: 0, earlierCount, conflictCount, commitLsn: null };
    reached = reachedIn((await transaction.read([reachedQuery(shape.table.name)]))[0]!);
    const { results, effects } = await new SideEffectCounter(reached).around(
      (statements) => transaction.read(statements),
      shape.table.name,
      open.map((edit) => ({ sql: returningKey(shape, edit), kind: edit.kind })),
    );
    const keys = open.map((edit, i) => keyAfter(shape, edit, results[i]!));
    if (JSON.stringify(effects) !== JSON.stringify(seen)) throw new UnseenSideEffects(effects);
    const left = await rowsAt(keys);
    mark(open, (i) => ({ sent: { key: keys[i]!, row: left[i]! } }));
  } catch (error) {
    await transaction.rollback().catch(() => undefined);
    throw swapError(shape, edits, error as Error) ?? withoutCommit(error);
  }
  try {
    const { commitLsn } = await transaction.commit([]);
    mark(open, () => null);
    return { rowCount: open.length, earlierCount, conflictCount: 0, commitLsn };
  } catch (error) {
    const { code, message } = error as ApiError;
    // Even an expired stream proves nothing: a browser or a proxy may have sent the request twice.
    if (!/^(?:SQLITE|TRANSACTION)_/.test(code))
      throw new ApiError(0, {
        code,
        message,
        nextStep: 'write again: the console first checks whether the rows were written',
      });
    mark(open, () => ({ sent: undefined }));
    if (code === 'SQLITE_CONSTRAINT_FOREIGNKEY') {
      const writes = open.map((edit) => ({ sql: editSql(shape, edit) }));
      // If the rows cannot be found, SQLite's own error still says what happened.
      throw (
        (await orphanError(volume, [shape.table.name, ...reached.map(({ table }) => table)], writes).catch(
          () => null,
        )) ?? error
      );
    }
    throw withoutCommit(error);
  }
}

/** Reads the digests that a page leaves out, at the point in time of that page. */
async function withDigests(volume: string, shape: Shape, edits: readonly Edit[]): Promise<readonly Edit[]> {
  const lacksDigest = ({ columns, cells, digests }: ShownRow): boolean =>
    cells.some((cell, i) => isPartial(cell) && !digests?.has(columns[i]!));
  const partial = edits.flatMap(({ row }) => (row?.lsn && lacksDigest(row) ? [row] : []));
  const digests = new Map<ShownRow, ShownRow['digests']>();
  for (const [lsn, rows] of Map.groupBy(partial, (row) => row.lsn)) {
    const columns = shape.table.columns.filter(({ name }) => rows[0]!.columns.includes(name));
    const past = { ...shape, table: { ...shape.table, columns } };
    const queries = rows.map(({ key }) => rowQuery(past, key));
    const results = await readAll(`${volume}@lsn:${lsn}`, queries).catch((error: ApiError) => {
      if (error.code === 'UNAVAILABLE' || error.code === 'NO_QUORUM') throw error;
      // The history or the token does not reach that point. A missing digest is a conflict, which the user decides.
      return [];
    });
    for (const [i, result] of results.entries()) digests.set(rows[i]!, onlyRow(past, result)?.digests);
  }
  return edits.map((edit) =>
    edit.row && digests.has(edit.row)
      ? { ...edit, row: { ...edit.row, digests: digests.get(edit.row) } }
      : edit,
  );
}

function onlyRow(shape: Shape, { rows: [row, other] }: Result): ShownRow | null {
  // A primary key may have a stricter collation than its column.
  if (other !== undefined) throw new Error('the key of an edited row matches several rows; edit it in SQL');
  return row === undefined ? null : rowOf(shape, row, null);
}

function returningKey(shape: Shape, edit: Edit): string {
  const sql = editSql(shape, edit);
  return shape.table.isWithoutRowid && edit.kind === 'insert'
    ? `${sql.slice(0, -1)} RETURNING ${shape.keys.join()}`
    : sql;
}

/** Throws if the statement had no effect. A deletion needs none, because another may have cascaded to its row. */
function keyAfter(shape: Shape, edit: Edit, result: Result): readonly Value[] {
  const { kind, row, values } = edit;
  if (kind === 'delete') return row!.key;
  if (result.affected_row_count === 0) {
    throw new ApiError(0, {
      code: 'SQLITE_CONSTRAINT',
      message: `a trigger, a constraint or another edit keeps this statement from writing its row: ${editSql(shape, edit).slice(0, 200)}`,
      nextStep: 'nothing was written; change or remove that edit',
    });
  }
  if (row === null) return result.rows[0] ?? [integer(result.last_insert_rowid ?? 0)];
  return shape.keys.map(
    (sql, i) => [...values].find(([column]) => nameSql(column) === sql)?.[1] ?? row.key[i]!,
  );
}

/** The console does not go through a temporary value itself, because triggers and foreign keys would act on it. */
function swapError(shape: Shape, edits: readonly Edit[], { message }: Error): ApiError | null {
  const failed = /UNIQUE constraint failed: (.*)/s.exec(message)?.[1];
  if (failed === undefined) return null;
  const isUnique = (column: string): boolean =>
    failed.startsWith("index '") || `${failed},`.includes(`${shape.table.name}.${column},`);
  const rows = swapsOf(edits, isUnique).map(({ row }) => keySql(shape, row!.key));
  if (rows.length === 0) return null;
  return new ApiError(0, {
    code: 'SQLITE_CONSTRAINT_UNIQUE',
    message: `${message}. These rows swap values, but SQLite checks one row at a time: ${rows.join('; ')}`,
    nextStep: 'nothing was written; give one of them an unused value and write, then give it its final value',
  });
}

/** Replaces advice that is meant for programs. Without a commit there is no doubt, even if a response was lost. */
function withoutCommit(error: unknown): unknown {
  const { code = '', message } = error as Partial<ApiError>;
  if (!(error instanceof TypeError) && !/^(?:TRANSACTION_|STREAM_|OUTCOME_UNKNOWN)/.test(code)) return error;
  return new ApiError(0, { message: `nothing was written (${message})`, nextStep: 'write again' });
}
