/**
 * Merges one volume into another. The source's changes since the two diverged are applied to the target in
 * one transaction, as a changeset of SQLite's session extension. A change on both sides is a conflict unless
 * both made the same change. The policy decides how conflicts are resolved.
 *
 * Invariants
 * 1. A merge is atomic. If it is not applied, its transaction is rolled back.
 * 2. Nothing is applied that does not match the target's schema (merge-fit.ts), or to a virtual table's
 *    shadow table that both sides changed.
 * 3. No policy attaches a row to a parent other than the one that it referred to (reassigned-rows.ts).
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { commonPoint } from '../../src/timeline/ancestry.ts';
import {
  type ChangesetConflict,
  type ConflictPolicy,
  type Engine,
  type EngineConnection,
  type MergeConnection,
  SqlFailure,
} from '../engine/api.ts';
import { hasEscapedBytes } from '../engine/exact-text.ts';
import type { ResolvedPoint } from '../volumes/timelines/point-in-time-resolver.ts';
import { ChangesetWriter, changesetColumns } from './changeset.ts';
import type { Comparer } from './comparer.ts';
import { runQueries } from './engine-side.ts';
import { Lineage } from './lineage.ts';
import { type DanglingRow, danglingRows, without } from './dangling-rows.ts';
import { refuseMisfits } from './merge-fit.ts';
import { mergeNumbers } from './merge-numbers.ts';
import type { NumberChange } from './numbers.ts';
import {
  type ContestedReference,
  type ReassignedRow,
  contestedReferences,
  reassignedRows,
} from './reassigned-rows.ts';
import { type ComparedTable, type RowChange, sizeOfRow, textOfRow } from './rows.ts';
import { type Schema, type SchemaChange, readSchema } from './schema.ts';
import type { DiffSide, Row } from './side.ts';

export interface MergeRequest {
  /** The source, as NAME or NAME@WHEN. Its changes since it diverged from `into` are merged. */
  readonly from: string;
  readonly into: string;
  /**
   * The merge base as NAME@WHEN, or null for the point at which the volumes diverged. To undo a commit, pass
   * that commit as `base` and the point in time before it as `from`.
   */
  readonly base: string | null;
  readonly policy: ConflictPolicy;
  /** If true, the merge runs and reports its outcome, but is rolled back. */
  readonly dryRun: boolean;
}

export interface TableCounts {
  readonly table: string;
  readonly inserts: number;
  readonly updates: number;
  readonly deletes: number;
}

export interface MergeConflict extends ChangesetConflict {
  /** The column names for `key`; `columns` has those for `ours` and `theirs`. Empty if there is no row. */
  readonly keyColumns: readonly string[];
  readonly columns: readonly string[];
  /** The referenced table, in a foreign key conflict. */
  readonly parent?: string;
  /** Set in a foreign key conflict if `parent` would have a row with that key, but the other side's row. */
  readonly isReassigned?: true;
}

export interface MergeOutcome {
  /** True if the merge was committed. False after a dry run, or if unresolved conflicts prevented it. */
  readonly applied: boolean;
  readonly policy: ConflictPolicy;
  /** The volume and LSN of the merge base: the point of divergence, or the one given in the request. */
  readonly base: { readonly volume: string; readonly lsn: Lsn };
  /** The number of row changes in each table of `from` since the base. */
  readonly tables: readonly TableCounts[];
  readonly schema: readonly { readonly kind: string; readonly type: string; readonly name: string }[];
  /** The metadata numbers, such as `user_version`, that the merge sets. */
  readonly numbers: readonly NumberChange[];
  /** The conflicts, with at most 1,000 each from the changeset, dangling rows and reassigned rows. */
  readonly conflicts: readonly MergeConflict[];
  readonly conflictCount: number;
  /** The number of conflicts that the policy cannot resolve. If there are any, nothing is applied. */
  readonly unsettled: number;
  /** The LSN of the merge's commit, or null if there is none. */
  readonly lsn: Lsn | null;
}

interface MergeChanges {
  readonly writer: ChangesetWriter;
  readonly schema: readonly SchemaChange[];
  readonly numbers: readonly NumberChange[];
  readonly tables: ReadonlyMap<ComparedTable, { inserts: number; updates: number; deletes: number }>;
  /** The updated rows as `from` has them. Policy `theirs` reinserts those that the target has deleted. */
  readonly updated: ReadonlyMap<string, { readonly table: ComparedTable; readonly change: RowChange }>;
}

export async function merge(differences: Comparer, request: MergeRequest): Promise<MergeOutcome> {
  const { into, policy } = request;
  if (into.includes('@')) {
    throw new TidemarkError(
      'BAD_REQUEST',
      `'${into}' is a read-only point in time; the target of a merge must be a volume`,
      {
        nextStep: 'Specify only the volume name, or clone that point in time and merge into the clone.',
      },
    );
  }
  // Take the target over before reading anything, so that a node that cannot write to it fails at once.
  const { engine } = await differences.context.volumes.get(into);
  const [theirs, ours] = await Promise.all([differences.resolve(request.from), differences.resolve(into)]);
  const lineage = new Lineage(differences.context.directory);
  const base =
    request.base === null ? await baseOf(lineage, theirs, ours) : await differences.resolve(request.base);
  const changes = await changesBetween(differences, lineage, base, theirs, policy);
  const connection = await engine.connectToMerge();
  try {
    const outcome = await apply(connection, changes, request, {
      refuseVirtual: () => refuseVirtual(differences, lineage, base, changes, into),
      findReassigned: (references) =>
        findReassigned(references, policy, { differences, theirs, engine, merged: sideOf(connection) }),
    });
    return { ...outcome, policy, base: { volume: base.name, lsn: base.point.lsn } };
  } finally {
    await connection.close();
  }
}

async function baseOf(lineage: Lineage, theirs: ResolvedPoint, ours: ResolvedPoint): Promise<ResolvedPoint> {
  const point = commonPoint(await lineage.pathOf(theirs), await lineage.pathOf(ours));
  if (point !== null) return (await lineage.asBranchOf([theirs, ours], point)) ?? lineage.resolve(point);
  throw new TidemarkError(
    'BAD_REQUEST',
    `'${theirs.name}' and '${ours.name}' have no common ancestor to merge from`,
    {
      nextStep: 'Merge a clone with its parent, or with another clone of that parent.',
    },
  );
}

/** The memory limit for whole updated rows. The changeset holds only their changed columns. */
const MAX_UPDATED_BYTES = 256 * MIB;

function tooManyUpdates(): TidemarkError {
  const size = `${MAX_UPDATED_BYTES / MIB} MiB`;
  return new TidemarkError('TOO_LARGE', `the updated rows exceed ${size}`, {
    nextStep: 'Merge an earlier point in time first, or use --policy abort or --policy ours.',
  });
}

async function changesBetween(
  differences: Comparer,
  lineage: Lineage,
  base: ResolvedPoint,
  theirs: ResolvedPoint,
  policy: ConflictPolicy,
): Promise<MergeChanges> {
  const writer = new ChangesetWriter();
  const schema: SchemaChange[] = [];
  const numbers: NumberChange[] = [];
  const tables = new Map<ComparedTable, { inserts: number; updates: number; deletes: number }>();
  const updated = new Map<string, { table: ComparedTable; change: RowChange }>();
  let updatedBytes = 0;
  for await (const event of differences.comparePoints(lineage, base, theirs, null)) {
    if (event.kind === 'schema') schema.push(event.change);
    if (event.kind === 'number') numbers.push(event.change);
    if (event.kind !== 'row') continue;
    const { table, change } = event;
    // The rows of a dropped table need no deletes of their own.
    if (table.shapes[1] === null) continue;
    writer.add(table, change);
    const counts = tables.get(table) ?? { inserts: 0, updates: 0, deletes: 0 };
    tables.set(table, counts);
    counts[`${change.kind}s`] += 1;
    if (policy !== 'theirs' || change.kind !== 'update' || change.after === null) continue;
    updated.set(rowName(table.name, change.key), { table, change: { ...change, before: null } });
    updatedBytes += sizeOfRow(change.after);
    if (updatedBytes > MAX_UPDATED_BYTES) throw tooManyUpdates();
  }
  const { firstLeftOut } = writer;
  if (firstLeftOut !== null) {
    throw new TidemarkError(
      'UNSUPPORTED',
      `a row of table '${firstLeftOut.table}' changed ${firstLeftOut.because}`,
      {
        nextStep: 'Give such rows a key, or copy them manually.',
      },
    );
  }
  return { writer, schema, numbers, tables, updated };
}

/**
 * Rejects changes to virtual tables that cannot be merged. Shadow tables are meaningless row by row, so they
 * are taken whole or not at all. The caller must hold the writer lock of `into`.
 */
async function refuseVirtual(
  differences: Comparer,
  lineage: Lineage,
  base: ResolvedPoint,
  { tables, schema }: MergeChanges,
  into: string,
): Promise<void> {
  const made = schema.find(({ object }) => /^create\s+virtual\b/i.test(object.sql));
  if (made !== undefined) {
    throw new TidemarkError('UNSUPPORTED', `virtual table '${made.object.name}' was ${made.kind}`, {
      nextStep: 'Create or drop it manually in the target volume, then merge again.',
    });
  }
  const shadows = [...tables.keys()].filter(({ shapes }) => shapes[1]?.isShadow === true);
  if (shadows.length === 0) return;
  const ours = await differences.resolve(into);
  for (const { name } of shadows) {
    for await (const event of differences.comparePoints(lineage, base, ours, name)) {
      if (event.kind !== 'row') continue;
      throw new TidemarkError(
        'MERGE_CONFLICT',
        `table '${name}', a shadow table of a virtual table, changed on both sides`,
        {
          nextStep:
            'Copy the rows manually through the virtual table, so that it maintains its shadow tables.',
        },
      );
    }
  }
}

/** The merge holds the writer lock, so a second transaction reads `into` as it was before the merge. */
async function findReassigned(
  references: readonly ContestedReference[],
  policy: ConflictPolicy,
  {
    differences,
    theirs,
    engine,
    merged,
  }: { differences: Comparer; theirs: ResolvedPoint; engine: Engine; merged: DiffSide },
): Promise<readonly ReassignedRow[]> {
  const { side: theirSide, close } = await differences.openSide(theirs);
  let before: EngineConnection | null = null;
  try {
    before = await engine.connect({ readonly: true, isInternal: true });
    await before.runScript('BEGIN', STRONG);
    const [kept, discarded] = policy === 'theirs' ? [theirSide, sideOf(before)] : [sideOf(before), theirSide];
    const rows: (readonly ReassignedRow[])[] = [];
    for (const reference of references)
      rows.push(await reassignedRows(reference, { kept, discarded, merged }));
    return rows.flat();
  } finally {
    await Promise.all([before?.close(), close()]);
  }
}

/** What a merge verifies while it holds the writer lock. */
interface MergeChecks {
  refuseVirtual(): Promise<void>;
  findReassigned(references: readonly ContestedReference[]): Promise<readonly ReassignedRow[]>;
}

/** The maximum number of reassigned rows that the outcome lists. */
const MAX_LISTED = 1_000;

type Applied = Omit<MergeOutcome, 'policy' | 'base'>;

async function apply(
  connection: MergeConnection,
  changes: MergeChanges,
  { policy, dryRun, into }: MergeRequest,
  checks: MergeChecks,
): Promise<Applied> {
  // Enforce foreign keys whatever clients do, because a merge must not leave orphaned rows.
  await connection.runScript('PRAGMA foreign_keys = ON', STRONG);
  await connection.runScript('BEGIN IMMEDIATE', STRONG);
  let isOver = false;
  try {
    await checks.refuseVirtual();
    const side = sideOf(connection);
    const schema = await readSchema(side);
    const wanted = neededSchema(changes.schema, schema, into);
    for (const { object } of wanted) await connection.runScript(object.sql, STRONG);
    const present = wanted.length === 0 ? schema : await readSchema(side);
    const made = new Set(wanted.flatMap(({ object: { type, name } }) => (type === 'table' ? [name] : [])));
    refuseMisfits(changes.tables.keys(), present.tables, made, into);
    const rows = await applyChanges(connection, changes, policy);
    const numbers = await mergeNumbers(side, present, changes.numbers, policy);
    const contested = policy === 'abort' ? [] : await contestedReferences(side, present, rows.conflicts);
    const reassigned = contested.length === 0 ? [] : await checks.findReassigned(contested);
    const unsettled =
      rows.unsettled + reassigned.length + (policy === 'abort' ? numbers.conflicts.length : 0);
    const isDangling = rows.conflicts.some(({ kind }) => kind === 'foreign-key');
    const dangling = isDangling ? await danglingRows(side) : [];
    const isApplied = !dryRun && unsettled === 0;
    isOver = true;
    const { lsn } = await connection.runScript(isApplied ? 'COMMIT' : 'ROLLBACK', STRONG);
    // Exclude violations that predate the merge, from writes made while foreign keys were off.
    const broken = isDangling ? without(dangling, await danglingRows(side)) : [];
    const conflicts = [
      ...numbers.conflicts.map(numberConflict),
      ...rows.conflicts.flatMap((conflict) =>
        conflict.kind === 'foreign-key' && broken.length > 0
          ? broken.map((row) => danglingConflict(conflict, row))
          : [conflict],
      ),
    ];
    const more = conflicts.length - rows.conflicts.length;
    return {
      applied: isApplied,
      tables: [...changes.tables].map(([{ name }, counts]) => ({ table: name, ...counts })),
      schema: wanted.map(({ kind, object: { type, name } }) => ({ kind, type, name })),
      numbers: numbers.set,
      conflicts: [...conflicts, ...reassigned.slice(0, MAX_LISTED).map(reassignedConflict)],
      conflictCount: rows.conflictCount + more + reassigned.length,
      unsettled: unsettled + Math.max(0, broken.length - 1),
      lsn: isApplied ? lsn : null,
    };
  } catch (error) {
    if (!isOver) await connection.runScript('ROLLBACK', STRONG).catch(() => {});
    throw error instanceof SqlFailure ? asRefusal(error, into) : error;
  }
}

function numberConflict({ name, before, after }: NumberChange): MergeConflict {
  return {
    kind: 'changed',
    table: 'PRAGMA',
    operation: 'update',
    keyColumns: ['name'],
    columns: ['value'],
    key: [name],
    ours: [before],
    theirs: [after],
  };
}

function danglingConflict(conflict: MergeConflict, { table, rowid, parent }: DanglingRow): MergeConflict {
  return { ...conflict, table, keyColumns: ['rowid'], key: [rowid], parent };
}

function reassignedConflict(row: ReassignedRow): MergeConflict {
  return {
    kind: 'foreign-key',
    ...row,
    isReassigned: true,
    operation: null,
    columns: [],
    ours: null,
    theirs: null,
  };
}

const STRONG = { consistency: 'strong' } as const;

function sideOf(connection: EngineConnection): DiffSide {
  return {
    query: (statements) => runQueries(connection, statements),
    readPages: () =>
      Promise.reject(new TidemarkError('INTERNAL', 'the pages of an open transaction cannot be read')),
  };
}

/** Returns the objects to create in the target. Throws for schema changes that need a user's decision. */
function neededSchema(
  changes: readonly SchemaChange[],
  { objects }: Schema,
  into: string,
): readonly SchemaChange[] {
  return changes.filter((change) => {
    const { object } = change;
    const there = objects.find(
      ({ type, name }) => type === object.type && name.toLowerCase() === object.name.toLowerCase(),
    );
    if (change.kind === 'dropped' ? there === undefined : there?.sql === object.sql) return false;
    if (change.kind === 'created' && there === undefined) {
      if (!hasEscapedBytes(object.sql)) return true;
      throw new TidemarkError(
        'UNSUPPORTED',
        `the definition of ${object.type} '${object.name}' is not UTF-8`,
        {
          nextStep: 'Create it again with UTF-8 text, then merge.',
        },
      );
    }
    throw new TidemarkError('MERGE_CONFLICT', `${object.type} '${object.name}' was ${change.kind}`, {
      nextStep: `Apply the same schema change to '${into}', then merge again.`,
    });
  });
}

async function applyChanges(
  connection: MergeConnection,
  { writer, tables, updated }: MergeChanges,
  policy: ConflictPolicy,
): Promise<Pick<MergeOutcome, 'conflicts' | 'conflictCount' | 'unsettled'>> {
  if (writer.sizeBytes === 0) return { conflicts: [], conflictCount: 0, unsettled: 0 };
  const reported = await connection.applyChangeset(writer.bytes(), policy);
  const byName = new Map([...tables.keys()].map((table) => [table.name, table]));
  let { conflictCount } = reported;
  let unsettled = policy === 'abort' ? conflictCount : count(reported.conflicts, UNSETTLED[policy]);
  // The kinds of conflicts beyond the reported list are unknown, so all conflicts count as unresolved.
  if (policy !== 'abort' && conflictCount > reported.conflicts.length) unsettled = conflictCount;
  if (policy === 'theirs' && unsettled === 0) {
    const again = new ChangesetWriter();
    for (const conflict of reported.conflicts) {
      if (conflict.kind !== 'gone' || conflict.table === null) continue;
      const row = updated.get(rowName(conflict.table, conflict.key));
      if (row !== undefined) again.add(row.table, { ...row.change, kind: 'insert', before: null });
    }
    if (again.sizeBytes > 0) {
      const more = await connection.applyChangeset(again.bytes(), 'abort');
      conflictCount += more.conflictCount;
      unsettled += more.conflictCount;
    }
  }
  const conflicts = reported.conflicts.map((conflict): MergeConflict => {
    const table = conflict.table === null ? undefined : byName.get(conflict.table);
    if (table === undefined) return { ...conflict, keyColumns: [], columns: [] };
    const columns = changesetColumns(table);
    const keyColumns =
      table.keyColumns.length === 0
        ? columns.slice(0, 1)
        : columns.filter((name) => table.keyColumns.includes(name));
    return { ...conflict, keyColumns, columns };
  });
  return { conflicts, conflictCount, unsettled };
}

/** The kinds of conflict that each policy cannot resolve. */
const UNSETTLED: Readonly<Record<'ours' | 'theirs', readonly ChangesetConflict['kind'][]>> = {
  ours: ['foreign-key'],
  theirs: ['constraint', 'foreign-key'],
};

function count(conflicts: readonly ChangesetConflict[], kinds: readonly ChangesetConflict['kind'][]): number {
  return conflicts.filter(({ kind }) => kinds.includes(kind)).length;
}

function rowName(table: string, key: Row): string {
  return `${table} ${textOfRow(key)}`;
}

function asRefusal({ error }: SqlFailure, into: string): TidemarkError {
  return new TidemarkError(
    'MERGE_CONFLICT',
    `nothing was merged into '${into}': ${error.message} (${error.code})`,
    {
      nextStep: 'Resolve the problem in the target volume, then merge again.',
    },
  );
}
