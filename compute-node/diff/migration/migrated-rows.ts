/**
 * Tells the rows that a migration changed from those that ordinary writes changed, by the commits that changed them.
 *
 * A commit belongs to a migration if it changed the schema, `user_version` or a journal. A commit that changed nothing
 * but a journal shows that the tool ran outside a transaction, so any other commit may belong to its migration too.
 */
import { createHash } from 'node:crypto';
import { isJournalTable } from '../../../src/base/journal-tables.ts';
import { isSameName } from '../../engine/sql/names.ts';
import { BtreePage } from '../../engine/database-file/btree-page.ts';
import { SCHEMA_COOKIE_AT, USER_VERSION_AT, u32 } from '../../engine/database-file/sqlite-header.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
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
export async function migrationMark(state: PastPages): Promise<string> {
  const [header] = await state.readPages([1]);
  if (!header) return '';
  const journals = await journalsMark(state, await readEntries(state));
  return `${u32(header, SCHEMA_COOKIE_AT)} ${u32(header, USER_VERSION_AT)} ${journals}`;
}

async function journalsMark(state: PastPages, entries: readonly SchemaEntry[]): Promise<string> {
  const hash = createHash('sha256');
  for (const { type, name, rootPage } of entries) {
    if (type !== 'table' || !isJournalTable(name)) continue;
    for (const { local } of await readCells(state, rootPage)) hash.update(local);
  }
  return hash.digest('base64');
}

interface ReadStep extends MarkedStep {
  readonly entries: readonly [readonly SchemaEntry[], readonly SchemaEntry[]];
}

export class MigrationCommits {
  readonly #steps: readonly ReadStep[];
  readonly #reader: CommitComparer;
  #isLoose: boolean | undefined;

  private constructor(steps: readonly ReadStep[], reader: CommitComparer) {
    this.#steps = steps;
    this.#reader = reader;
  }

  static async read(steps: readonly MarkedStep[], reader: CommitComparer): Promise<MigrationCommits> {
    const read: ReadStep[] = [];
    for (const step of steps) {
      let pages: ReturnType<MarkedStep['changedPages']> | undefined;
      const changedPages = (): NonNullable<typeof pages> => {
        pages ??= step.changedPages();
        return pages;
      };
      read.push({
        ...step,
        changedPages,
        entries: [await readEntries(step.before), await readEntries(step.after)],
      });
    }
    return new MigrationCommits(read, reader);
  }

  /**
   * Returns true if a migration changed rows of the table, in a way that counts by the rules. A commit that leads from
   * one of the projection's definitions to the other is compared through it, and any other by the names of columns.
   */
  async haveChanged(table: string, rules: TallyRules, projection: ComparedTable | null): Promise<boolean> {
    this.#isLoose ??= await this.#hasLoneJournalEntry();
    if (this.#isLoose) return true;
    // A rebuild in several commits leaves the name unused for a while, and counts as one change.
    let dropping: ReadStep | null = null;
    const find = (entries: readonly SchemaEntry[]): SchemaEntry | undefined =>
      entries.find(({ type, name }) => type === 'table' && name === table);
    for (const step of this.#steps) {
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
      if (await this.#differs(points, table, rules, isProjected ? projection : null)) return true;
      dropping = null;
    }
    return false;
  }

  async #differs(
    points: readonly [ResolvedPoint, ResolvedPoint],
    table: string,
    rules: TallyRules,
    known: ComparedTable | null,
  ): Promise<boolean> {
    const before = await this.#reader.openSide(points[0]);
    try {
      const after = await this.#reader.openSide(points[1]);
      try {
        const projection = known ?? (await projectionByName(before.side, after.side, table));
        const events = this.#reader.compare(
          ...points,
          table,
          new Map(projection === null ? [] : [[table, projection]]),
        );
        return (await new RowTally(rules).read(events, (tally) => tally.isSurelyWritten)).of(table).isChanged;
      } finally {
        await after.close();
      }
    } finally {
      await before.close();
    }
  }

  async #hasLoneJournalEntry(): Promise<boolean> {
    const others = (entries: readonly SchemaEntry[]): string =>
      JSON.stringify(entries.flatMap(({ table, sql }) => (isJournalTable(table) ? [] : [sql])));
    for (const { before, after, entries } of this.#steps) {
      if (others(entries[0]) !== others(entries[1])) continue;
      if ((await journalsMark(before, entries[0])) === (await journalsMark(after, entries[1]))) continue;
      if (!(await changesOtherRows(this.#reader.compare(before.point, after.point, null)))) return true;
    }
    return false;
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

async function changesOtherRows(events: AsyncIterable<DiffEvent>): Promise<boolean> {
  for await (const event of events)
    if (event.kind === 'row' && !isJournalTable(event.table.name)) return true;
  return false;
}
