/** Recognizes the commits that changed the schema, `user_version` or a journal, and compares tables across them. */
import { createHash } from 'node:crypto';
import { closing } from '../../../../src/base/cleanup.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { SCHEMA_COOKIE_AT, USER_VERSION_AT, u32 } from '../../../engine/database-file/sqlite-header.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Comparer } from '../comparer.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import { type PastPages, readCells, readEntries, schemaCookie } from '../identity/stored-schema.ts';
import type { ComparedTable } from '../rows.ts';
import type { TableIdentity } from '../identity/identify.ts';
import { type TableShape, readSchema } from '../schema.ts';
import type { DiffSide } from '../side.ts';
import type { Journals } from './journals.ts';
import { planTable, projectionOf } from './table-plan.ts';

export interface MigrationSteps {
  readonly steps: readonly MarkedStep[];
  /** False if neither the base nor the side descends from the other. The steps then begin where those diverged. */
  readonly isDirect: boolean;
}

/** Reads the states before and after a commit. */
export interface CommitComparer extends Pick<Comparer, 'openSide'> {
  compare(
    before: ResolvedPoint,
    after: ResolvedPoint,
    table: string | null,
    projections?: Projections,
  ): AsyncIterable<DiffEvent>;
}

/** Returns a text that changes with the schema, `user_version` and the rows of every journal. */
export async function migrationMark(state: PastPages, journals: Journals): Promise<string> {
  const [header] = await state.readPages([1]);
  if (!header) return '';
  const hash = createHash('sha256');
  for (const { type, name, rootPage } of await readEntries(state)) {
    if (type !== 'table' || !journals.has(name)) continue;
    for (const { local } of await readCells(state, rootPage)) hash.update(local);
  }
  return `${u32(header, SCHEMA_COOKIE_AT)} ${u32(header, USER_VERSION_AT)} ${hash.digest('base64')}`;
}

/** Returns true if a step ran schema statements, even ones that cancel out. VACUUM counts as one, and changes no text. */
export async function hasSchemaStatements(
  steps: readonly MarkedStep[],
  journals: Journals,
): Promise<boolean> {
  const definitions = async (state: PastPages): Promise<string> =>
    JSON.stringify(
      (await readEntries(state)).flatMap(({ table, sql }) => (journals.has(table) ? [] : sql)).sort(),
    );
  for (const { before, after, isOneCommit } of steps) {
    if (isOneCommit && Math.abs((await schemaCookie(after)) - (await schemaCookie(before))) > 1) return true;
    if ((await definitions(before)) !== (await definitions(after))) return true;
  }
  return false;
}

/** Compares one table through the `known` projection, or else by the names of its columns. */
export async function* compareByName(
  reader: CommitComparer,
  points: readonly [ResolvedPoint, ResolvedPoint],
  table: string,
  known: ComparedTable | null,
): AsyncGenerator<DiffEvent> {
  await using before = closing(await reader.openSide(points[0]));
  await using after = closing(await reader.openSide(points[1]));
  const projection = known ?? (await projectionByName(before.side, after.side, table));
  yield* reader.compare(...points, table, new Map(projection === null ? [] : [[table, projection]]));
}

/** Returns a comparison in which a new type or key is no change, or null if the plain comparison must do. */
async function projectionByName(
  before: DiffSide,
  after: DiffSide,
  table: string,
): Promise<ComparedTable | null> {
  const [old, now] = [
    (await readSchema(before)).tables.get(table),
    (await readSchema(after)).tables.get(table),
  ];
  if (old === undefined || now === undefined) return null;
  const identityIn = ({ columns }: TableShape): TableIdentity => ({
    columns: new Map(
      old.columns.map(({ name }) => [
        name,
        [columns.find((one) => isSameName(one.name, name))?.name ?? null],
      ]),
    ),
    ...{ isRebuilt: false, keepsRowids: true, movedTo: null, usedNames: new Set() },
  });
  const plan = await planTable({
    sides: { base: before, source: after, target: before },
    shapes: { base: old, source: now, target: old },
    identities: { source: identityIn(now), target: identityIn(old) },
    declared: [],
    into: '',
  });
  return plan === null || plan.key === null ? null : projectionOf(plan, 'source');
}
