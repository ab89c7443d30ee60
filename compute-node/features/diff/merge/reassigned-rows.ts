/**
 * Finds rows that a merge policy would attach to a different parent. When both sides give one key to different
 * rows, the policy keeps one of them. The other side's children still carry the key, so every foreign key holds,
 * but they now belong to a row that they never referred to.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type ChangesetConflict, SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { textOfRow } from '../rows.ts';
import type { Schema, TableShape } from '../schema.ts';
import type { DiffSide, Query, Row } from '../side.ts';

const QUERIES_PER_BATCH = 200;
/** The limit on child rows, whose keys are held in memory. */
const MAX_CHILDREN = 200_000;

export interface ReassignedRow {
  readonly table: string;
  readonly keyColumns: readonly string[];
  readonly key: Row;
  readonly parent: string;
}

export interface MergeSides {
  /** The side whose rows the policy keeps, as it was before the merge. */
  readonly kept: DiffSide;
  readonly discarded: DiffSide;
  readonly merged: DiffSide;
}

/** A foreign key, and the conflicts that may give one of its keys to another row. */
export interface ContestedReference {
  readonly child: TableShape;
  readonly parent: TableShape;
  /** The SQL condition that joins the tables under the aliases `child` and `parent`. */
  readonly condition: string;
  /** The names of the columns in `condition`. */
  readonly columns: readonly string[];
  readonly conflicts: readonly ChangesetConflict[];
}

export function contestedReferences(
  { tables, foreignKeys }: Schema,
  conflicts: readonly ChangesetConflict[],
): readonly ContestedReference[] {
  return foreignKeys.flatMap(({ from, to, ...names }) => {
    const [child, parent] = [tables.get(names.child), tables.get(names.parent)];
    if (child === undefined || parent === undefined) return [];
    const isByPrimaryKey = to.every((name) => parent.keyColumns.includes(name));
    // An update cannot change a primary key, but it can move a UNIQUE value from one row to another.
    const own = conflicts.filter(
      ({ table, operation }) => table === parent.name && (operation === 'insert' || !isByPrimaryKey),
    );
    const condition = from
      .map((name, i) => `parent.${quoted(to[i] ?? '')} = child.${quoted(name)}`)
      .join(' AND ');
    return own.length === 0 ? [] : [{ child, parent, condition, columns: [...from, ...to], conflicts: own }];
  });
}

export async function reassignedRows(
  reference: ContestedReference,
  { kept, discarded, merged }: MergeSides,
): Promise<readonly ReassignedRow[]> {
  const { child, parent, conflicts } = reference;
  const keyColumns = keyOf(child);
  const insertedTwice = new Set(
    conflicts.filter(({ kind }) => kind === 'exists').map(({ key }) => textOfRow(key)),
  );
  const links = await childrenOf(discarded, reference);
  const reassigned: ReassignedRow[] = [];
  for (let at = 0; at < links.length; at += QUERIES_PER_BATCH) {
    const batch = links.slice(at, at + QUERIES_PER_BATCH);
    const keys = batch.map((link) => link.slice(0, keyColumns.length));
    const [now, onKeptSide] = [
      await parentsOf(merged, reference, keys),
      await parentsOf(kept, reference, keys),
    ];
    for (const [index, link] of batch.entries()) {
      const parentKey = now[index] ?? null;
      // If the kept side has this row with the same parent, the row is that side's own.
      if (parentKey === null || parentKey === onKeptSide[index]) continue;
      if (parentKey === textOfRow(link.slice(keyColumns.length)) && !insertedTwice.has(parentKey)) continue;
      reassigned.push({ table: child.name, keyColumns, key: keys[index] ?? [], parent: parent.name });
    }
  }
  return reassigned;
}

/** Returns one row for each child of a conflicting row: the child's key, followed by its parent's key. */
async function childrenOf(side: DiffSide, reference: ContestedReference): Promise<readonly Row[]> {
  const { child, parent, conflicts } = reference;
  const parentKey = keyList('parent', parent);
  const links: Row[] = [];
  for (let at = 0; at < conflicts.length; at += QUERIES_PER_BATCH) {
    const keys = conflicts.slice(at, at + QUERIES_PER_BATCH).map(({ key }) => key);
    const values = keys.map((key) => `(${key.map(() => '?').join(', ')})`).join(', ');
    const sql = `SELECT ${keyList('child', child)}, ${parentKey} ${joined(reference)}
                  WHERE (${parentKey}) IN (VALUES ${values}) LIMIT ${MAX_CHILDREN + 1}`;
    const [rows = []] = await queryIfPresent(side, [{ sql, args: keys.flat() }]);
    for (const row of rows) links.push(row);
    if (links.length <= MAX_CHILDREN) continue;
    throw new TidemarkError(
      'TOO_LARGE',
      `more than ${MAX_CHILDREN} rows of table '${child.name}' refer to conflicting rows of '${parent.name}'`,
      { nextStep: `Resolve the conflicts in '${parent.name}' manually, then merge again.` },
    );
  }
  return links;
}

/** Returns the key of each child's parent as text, or null if the child or its parent is missing. */
async function parentsOf(
  side: DiffSide,
  reference: ContestedReference,
  childKeys: readonly Row[],
): Promise<readonly (string | null)[]> {
  const where = keyOf(reference.child).map((name) => `child.${quoted(name)} IS ?`);
  const sql = `SELECT ${keyList('parent', reference.parent)} ${joined(reference)} WHERE ${where.join(' AND ')} LIMIT 1`;
  const responses = await queryIfPresent(
    side,
    childKeys.map((args) => ({ sql, args })),
  );
  return responses.map(([row]) => (row === undefined ? null : textOfRow(row)));
}

/** Runs the queries, and returns no rows if a table or a column exists only on the other side. */
async function queryIfPresent(
  side: DiffSide,
  queries: readonly Query[],
): Promise<readonly (readonly Row[])[]> {
  try {
    return await side.query(queries);
  } catch (error) {
    if (error instanceof SqlFailure && /^no such (?:table|column)/.test(error.message)) return [];
    throw error;
  }
}

function joined({ child, parent, condition }: ContestedReference): string {
  return `FROM ${quoted(child.name)} AS child JOIN ${quoted(parent.name)} AS parent ON ${condition}`;
}

function keyList(alias: string, table: TableShape): string {
  return keyOf(table)
    .map((name) => `${alias}.${quoted(name)}`)
    .join(', ');
}

/** Returns the primary key in table column order, as a conflict lists it, or else the rowid's name. */
function keyOf({ columns, tree }: TableShape): readonly string[] {
  const key = columns.filter(({ keyPlace }) => keyPlace > 0).map(({ name }) => name);
  return key.length > 0 || tree.kind !== 'rowid' ? key : [tree.rowidName ?? 'rowid'];
}
