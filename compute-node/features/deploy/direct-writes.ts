/**
 * Finds rows that the application has written directly to a virtual table which the standby fills by its own triggers.
 * Such a write does not follow, so a switch would lose it.
 *
 * Only rowids are compared, because the migration may have changed what the triggers store. A rowid that a filling table
 * has too is that row's entry, which the standby's triggers are free to leave out.
 */
import { orElse } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { foldName, isSameName, quoted } from '../../engine/sql/names.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { Differences } from '../diff/differences.ts';
import { sqlSide } from '../diff/engine-side.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import { type RowChange, textOfRow } from '../diff/rows.ts';
import { readSchema, type SchemaOnSide, type TableShape } from '../diff/schema.ts';
import { rowsOf } from '../diff/shared/span-changes.ts';
import { type DiffSide, queryOne, type Row } from '../diff/side.ts';
import type { Problem } from './check/soundness.ts';
import type { DeployContext } from './context.ts';
import type { FollowLoop } from './follow-loop.ts';
import { liveOf } from './members.ts';
import { fillersOf, type PlannedIndex } from './plan/indexes.ts';
import { findTable } from './plan/inspect.ts';
import { withPoints } from './read-points.ts';

/** The shadow tables that have one row for each rowid of an FTS5 table or an R-tree. The first has its values too. */
const ROW_LISTS = ['content', 'docsize', 'rowid'] as const;
const ROWID_NAMES: readonly string[] = ['rowid', '_rowid_', 'oid'];
const ROWS_PER_BATCH = 200;

interface ComparedIndex {
  readonly index: PlannedIndex;
  readonly live: SchemaOnSide;
  readonly standby: SchemaOnSide;
  /** True if a replay has proven that the standby's triggers give the right number of rows. */
  readonly isReplayed: boolean;
  changesOf(shadow: string): AsyncIterable<{ readonly change: RowChange }>;
}

/** Checks the commits since the last check that found nothing, so that a repetition during the switch is short. */
export async function directWriteProblems(
  context: DeployContext,
  loop: FollowLoop,
): Promise<readonly Problem[]> {
  const { timelines, directory } = context;
  const { live, standbyName } = loop;
  const pointAt = (lsn: Lsn): Promise<ResolvedPoint> => timelines.resolve(live.name, { kind: 'lsn', lsn });
  const member = liveOf(live);
  if (member === null) return [];
  const replayedLsn = member.side === 'blue' ? member.verification?.replayedLsn : undefined;
  const sinceLsn = Math.max(member.start.lsn, replayedLsn ?? 0, loop.checkedWritesLsn) as Lsn;
  const found = await loop.betweenSteps(async (plan, { lsn }) => {
    const indexes = plan.indexes.filter(
      ({ follows, mustMatchContent }) => follows === 'triggers' && !mustMatchContent,
    );
    if (indexes.length === 0 || lsn <= sinceLsn) return null;
    return { indexes, lsn, now: await pointAt(lsn), ofStandby: await timelines.resolve(standbyName, null) };
  });
  if (found === null) return [];
  const { indexes, lsn, now, ofStandby } = found;
  const since = await pointAt(sinceLsn).catch(orElse(ofStandby, 'GONE'));
  const differences = new Differences(context, timelines);
  const changesOf: ComparedIndex['changesOf'] = (shadow) =>
    rowsOf(differences.comparePoints(new Lineage(directory), since, now, shadow));
  const problems = await withPoints(context, async (open) => {
    const sides = {
      live: await withSchema(sqlSide(await open(now))),
      standby: await withSchema(sqlSide(await open(ofStandby))),
    };
    const all: Problem[] = [];
    for (const index of indexes) {
      const lost = await lostWrite({ ...sides, index, changesOf, isReplayed: replayedLsn !== undefined });
      const message = `${lost}, and writes that the application makes directly to this table do not follow`;
      if (lost !== null) all.push({ table: index.name, message });
    }
    return all;
  });
  if (problems.length === 0) loop.checkedWritesLsn = lsn;
  return problems;
}

async function withSchema(side: DiffSide): Promise<SchemaOnSide> {
  return { side, schema: await readSchema(side) };
}

/** Describes the first write that the standby lacks, or returns null. */
async function lostWrite(compared: ComparedIndex): Promise<string | null> {
  const { index, live, standby, isReplayed } = compared;
  const [ofLive, ofStandby] = [live, standby].map(({ schema }) =>
    ROW_LISTS.map((suffix) => findTable(schema, `${index.name}_${suffix}`)).find((table) => table?.isShadow),
  );
  if (ofLive === undefined || ofStandby === undefined) return null;
  const lists = [ofLive, ofStandby] as const;
  if (!setsRowids(live, index) || !setsRowids(standby, index)) {
    // The sides number their entries independently.
    const count = async ({ side }: SchemaOnSide, { name }: TableShape): Promise<number> =>
      Number((await queryOne(side, `SELECT count(*) FROM ${quoted(name)}`))[0]?.[0]);
    const [wanted, present] = [await count(live, ofLive), await count(standby, ofStandby)];
    if (wanted === present || isReplayed) return null;
    for await (const _ of compared.changesOf(ofLive.name))
      return `it has ${present} rows instead of ${wanted}`;
    return null;
  }
  let batch: RowChange[] = [];
  for await (const { change } of compared.changesOf(ofLive.name)) {
    if (batch.push(change) < ROWS_PER_BATCH) continue;
    const lost = await firstLost(compared, lists, batch);
    if (lost !== null) return lost;
    batch = [];
  }
  return firstLost(compared, lists, batch);
}

async function firstLost(
  { index, live, standby }: ComparedIndex,
  [ofLive, ofStandby]: readonly [TableShape, TableShape],
  changes: readonly RowChange[],
): Promise<string | null> {
  const sql = `SELECT * FROM ${quoted(ofStandby.name)} WHERE _rowid_ = ?`;
  const present = await standby.side.query(changes.map(({ key }) => ({ sql, args: key })));
  const hasValues = [ofLive, ofStandby].every(({ name }) => name.endsWith('_content'));
  for (const [at, { kind, key, before }] of changes.entries()) {
    const [row] = present[at] ?? [];
    const isOutdated = kind === 'delete' || (hasValues && textOfRow(row ?? []) === textOfRow(before ?? []));
    const isLost = row === undefined ? kind === 'insert' : kind !== 'insert' && isOutdated;
    if (!isLost || (await isOfFillingRow(live, index, key))) continue;
    return `its row ${key[0]} is ${{ insert: 'missing', update: 'outdated', delete: 'not deleted' }[kind]}`;
  }
  return null;
}

/** Returns true if each of the side's triggers gives its entries their rowids. An R-tree's first column is its rowid. */
function setsRowids({ schema }: SchemaOnSide, { name, module }: PlannedIndex): boolean {
  const inserts = fillersOf(schema, name)
    .filter(({ event }) => event === 'INSERT')
    .flatMap(({ statements }) => statements);
  const namesRowid = ({ text }: { readonly text: string }): boolean => ROWID_NAMES.includes(foldName(text));
  return module !== 'fts5' || inserts.every(({ tokens }) => tokens.some(namesRowid));
}

async function isOfFillingRow(
  { side, schema }: SchemaOnSide,
  { name }: PlannedIndex,
  key: Row,
): Promise<boolean> {
  const fillers = fillersOf(schema, name);
  const queries = [...schema.tables.values()].flatMap(({ name: table, tree }) =>
    tree.kind === 'rowid' && tree.rowidName !== null && fillers.some((one) => isSameName(one.table, table))
      ? { sql: `SELECT 1 FROM ${quoted(table)} WHERE ${quoted(tree.rowidName)} = ?`, args: key }
      : [],
  );
  return (await side.query(queries)).some((rows) => rows.length > 0);
}
