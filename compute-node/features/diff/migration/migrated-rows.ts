/**
 * Tells the rows that a migration changed from those that ordinary writes changed, by the commits that changed them.
 *
 * A commit belongs to a migration if it changed the schema, `user_version` or a journal. A commit that changed nothing
 * but a journal shows that the tool ran outside a transaction, so any other commit may belong to its migration too.
 */
import { createHash } from 'node:crypto';
import { isSameName } from '../../../engine/sql/names.ts';
import { BtreePage } from '../../../engine/database-file/btree-page.ts';
import { SCHEMA_COOKIE_AT, USER_VERSION_AT, u32 } from '../../../engine/database-file/sqlite-header.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Comparer } from '../comparer.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import {
  isUntouched,
  type PastPages,
  readCells,
  readEntries,
  type SchemaEntry,
} from '../identity/stored-schema.ts';
import type { ComparedTable } from '../rows.ts';
import type { TableIdentity } from '../identity/identify.ts';
import { type TableShape, readSchema } from '../schema.ts';
import type { DiffSide } from '../side.ts';
import type { Journals } from './journals.ts';
import { RowTally, type TallyRules } from './row-tally.ts';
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

/** A commit with more pages than this is compared without checking first whether it can concern a table. */
const MAX_INSPECTED_PAGES = 256;

/** Returns a text that changes with the schema, `user_version` and the rows of every journal. */
export async function migrationMark(state: PastPages, journals: Journals): Promise<string> {
  const [header] = await state.readPages([1]);
  if (!header) return '';
  const rows = await journalsMark(state, await readEntries(state), journals);
  return `${u32(header, SCHEMA_COOKIE_AT)} ${u32(header, USER_VERSION_AT)} ${rows}`;
}

async function journalsMark(
  state: PastPages,
  entries: readonly SchemaEntry[],
  journals: Journals,
): Promise<string> {
  const hash = createHash('sha256');
  for (const { type, name, rootPage } of entries) {
    if (type !== 'table' || !journals.has(name)) continue;
    for (const { local } of await readCells(state, rootPage)) hash.update(local);
  }
  return hash.digest('base64');
}

interface ReadStep extends MarkedStep {
  readonly original: MarkedStep;
  readonly entries: readonly [readonly SchemaEntry[], readonly SchemaEntry[]];
}

export class MigrationCommits {
  readonly #steps: readonly ReadStep[];
  readonly #reader: CommitComparer;
  readonly #journals: Journals;
  #loneEntries: readonly ReadStep[] | undefined;

  private constructor(steps: readonly ReadStep[], reader: CommitComparer, journals: Journals) {
    this.#steps = steps;
    this.#reader = reader;
    this.#journals = journals;
  }

  static async read(
    steps: readonly MarkedStep[],
    reader: CommitComparer,
    journals: Journals,
  ): Promise<MigrationCommits> {
    const read: ReadStep[] = [];
    for (const step of steps) {
      let pages: ReturnType<MarkedStep['changedPages']> | undefined;
      const changedPages = (): NonNullable<typeof pages> => {
        pages ??= step.changedPages();
        return pages;
      };
      read.push({
        ...step,
        original: step,
        changedPages,
        entries: [await readEntries(step.before), await readEntries(step.after)],
      });
    }
    return new MigrationCommits(read, reader, journals);
  }

  /**
   * Returns true if a migration changed rows of the table, in a way that counts by the rules. A commit that leads from
   * one of the projection's definitions to the other is compared through it, and any other by the names of columns.
   */
  async haveChanged(
    table: string,
    rules: TallyRules,
    projection: ComparedTable | null,
    isLeftOut: (step: MarkedStep) => boolean,
  ): Promise<boolean> {
    const steps = this.#steps.filter(({ original }) => !isLeftOut(original));
    this.#loneEntries ??= await this.#findLoneEntries();
    if (this.#loneEntries.some((step) => steps.includes(step))) return true;
    // A rebuild in several commits leaves the name unused for a while, and counts as one change.
    let dropping: ReadStep | null = null;
    const find = (entries: readonly SchemaEntry[]): SchemaEntry | undefined =>
      entries.find(({ type, name }) => type === 'table' && name === table);
    for (const step of steps) {
      const [before, after] = step.entries.map(find);
      if (after === undefined) {
        if (before !== undefined) dropping = step;
        continue;
      }
      if (before?.rootPage === after.rootPage && (await leavesAlone(step, after))) continue;
      const first = dropping ?? step;
      const old = find(first.entries[0]);
      const isProjected = projection?.shapes[0]?.sql === old?.sql && projection?.shapes[1]?.sql === after.sql;
      const points = [first.before.point, step.after.point] as const;
      const events = compareByName(this.#reader, points, table, isProjected ? projection : null);
      const tally = await new RowTally(rules).read(events, ({ isSurelyWritten }) => isSurelyWritten);
      if (tally.of(table).isChanged) return true;
      dropping = null;
    }
    return false;
  }

  async #findLoneEntries(): Promise<readonly ReadStep[]> {
    const journals = this.#journals;
    const found: ReadStep[] = [];
    const others = (entries: readonly SchemaEntry[]): string =>
      JSON.stringify(entries.flatMap(({ table, sql }) => (journals.has(table) ? [] : [sql])));
    for (const step of this.#steps) {
      const { before, after, entries } = step;
      if (others(entries[0]) !== others(entries[1])) continue;
      if (
        (await journalsMark(before, entries[0], journals)) ===
        (await journalsMark(after, entries[1], journals))
      )
        continue;
      if (!(await changesOtherRows(this.#reader.compare(before.point, after.point, null), journals)))
        found.push(step);
    }
    return found;
  }
}

/** Compares one table through the `known` projection, or else by the names of its columns. */
export async function* compareByName(
  reader: CommitComparer,
  points: readonly [ResolvedPoint, ResolvedPoint],
  table: string,
  known: ComparedTable | null,
): AsyncGenerator<DiffEvent> {
  const before = await reader.openSide(points[0]);
  try {
    const after = await reader.openSide(points[1]);
    try {
      const projection = known ?? (await projectionByName(before.side, after.side, table));
      yield* reader.compare(...points, table, new Map(projection === null ? [] : [[table, projection]]));
    } finally {
      await after.close();
    }
  } finally {
    await before.close();
  }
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

/** Returns true if the step provably changed no page of the table. An overflow page could belong to any table. */
async function leavesAlone(step: MarkedStep, { rootPage }: SchemaEntry): Promise<boolean> {
  const changed = await step.changedPages();
  if (changed.size > MAX_INSPECTED_PAGES || !(await isUntouched(step.after, rootPage, changed))) return false;
  const numbers = [...changed];
  const pages = await step.after.readPages(numbers);
  return pages.every((data, at) => data === null || BtreePage.parse(numbers[at] ?? 0, data) !== null);
}

async function changesOtherRows(events: AsyncIterable<DiffEvent>, journals: Journals): Promise<boolean> {
  for await (const event of events) if (event.kind === 'row' && !journals.has(event.table.name)) return true;
  return false;
}
