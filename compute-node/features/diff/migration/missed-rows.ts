/**
 * Refuses a merge that would mix migrated rows with rows that the migration has not seen. A merge cannot run
 * statements, and one that matched no row leaves no trace, so nothing proves that a migration changes no rows.
 *
 * Invariants
 * 1. The same rules apply to both sides.
 * 2. The target's writes count up to the moment at which the merge gets the writer lock.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import type { Journals } from './journals.ts';
import type { CommitComparer } from './migration-commits.ts';
import type { MigrationPlan } from './plan.ts';
import { RowTally, type TallyRules } from './row-tally.ts';
import { type Branch, type ByBranch, type BySide, projectionOf } from './table-plan.ts';
import { hasSameRecords, isSameVersion, type MigrationVersion } from './versions.ts';

/** What a side has done that may be a migration, apart from those that both sides have recorded. */
export interface Unshared {
  /** Its commits that changed the schema, `user_version` or a journal. */
  readonly steps: readonly MarkedStep[];
  /** Set if the only sign is a version in this table, which may be a journal. */
  readonly table?: string;
}

export interface MissedRowsInputs {
  readonly plan: MigrationPlan;
  readonly versions: BySide<MigrationVersion>;
  readonly names: ByBranch<string>;
  readonly unshared: ByBranch<Unshared | null>;
  readonly isUndo: boolean;
  readonly reader: CommitComparer;
  readonly journals: Journals;
  /** Compares the base with the target as it was planned for. */
  targetChanges(table: string | null, projections: Projections): AsyncIterable<DiffEvent>;
}

/** A refusal that no declaration about a column can lift. */
export class MissedRowsRefusal extends TidemarkError {}

export class MissedRows {
  readonly #inputs: MissedRowsInputs;
  readonly #tallies: ByBranch<RowTally>;
  /** The tables in which any change of the target is refused, or null for all. */
  #watched: readonly string[] | null = [];

  constructor(inputs: MissedRowsInputs) {
    this.#inputs = inputs;
    this.#tallies = {
      source: new RowTally(this.#rules('source')),
      target: new RowTally(this.#rules('target')),
    };
  }

  /** Passes on the source's changes, which must all have passed before `examine` is called. */
  watchSource(events: AsyncIterable<DiffEvent>): AsyncIterable<DiffEvent> {
    return this.#tallies.source.watch(events);
  }

  /** Does the slow part of the check, which needs no lock. Throws if rows were missed. */
  async examine(): Promise<void> {
    const { unshared, isUndo, versions, plan, journals, targetChanges } = this.#inputs;
    const changed = this.#tallies.source.changedTables().filter((name) => !journals.has(name));
    // If both sides have made the same change, it has seen all rows as long as only one side has any.
    const isAlike = this.#isAlike;
    if (unshared.target !== null && !isAlike) {
      const table = isUndo ? await this.#migratedSince(unshared.target, changed) : changed[0];
      if (table !== undefined) throw this.#refusal('target', table);
    }
    if (unshared.source === null || (isAlike && changed.length === 0)) return;
    // An undo knows the rows that its commit changed, and needs no more unless a journal would forget the commit.
    const isLocal = isUndo && hasSameRecords(versions.base, versions.source);
    this.#watched = isLocal ? changed.filter((name) => plan.schemas.target.tables.has(name)) : null;
    // The tables that the target has migrated are read in their merged shape, so that a plain copy is no change.
    const migrated = plan.tables.filter(
      ({ key, migratedIn, shapes }) =>
        key !== null && (migratedIn !== 'source' || shapes.target.sql !== shapes.base.sql),
    );
    const projections = new Map(migrated.map((one) => [one.name, projectionOf(one, 'target')]));
    for (const table of this.#watched ?? [null]) await this.conclude(targetChanges(table, projections));
  }

  /** Counts further changes of the target. Call it under the writer lock with those since the plan. */
  async conclude(changes: AsyncIterable<DiffEvent>): Promise<void> {
    if (this.#watched?.length === 0) return;
    const counts = (table: string): boolean =>
      this.#watched?.includes(table) ?? !this.#inputs.journals.has(table);
    const { target } = this.#tallies;
    await target.read(changes, (tally, table) => tally.isSurelyChanged && counts(table));
    const table = target.changedTables().find(counts);
    if (table !== undefined) throw this.#refusal('source', table);
  }

  get #isAlike(): boolean {
    const { unshared, versions, isUndo } = this.#inputs;
    const areMigrated = unshared.source !== null && unshared.target !== null;
    return areMigrated && !isUndo && isSameVersion(versions.source, versions.target);
  }

  /** Returns a table to which an undo writes, and which a later migration has changed or, if recorded, may have. */
  async #migratedSince({ steps }: Unshared, changed: readonly string[]): Promise<string | undefined> {
    const { versions, reader } = this.#inputs;
    for (const table of changed.filter((name) => this.#tallies.source.of(name).isWritten)) {
      if (!hasSameRecords(versions.base, versions.target)) return table;
      for (const { before, after } of versions.base.schema.tables.has(table) ? steps : [])
        for await (const event of reader.compare(before.point, after.point, table))
          if (event.kind === 'row' || (event.kind === 'schema' && event.change.object.type === 'table'))
            return table;
    }
    return undefined;
  }

  #refusal(side: Branch, table: string): TidemarkError {
    const { names, unshared, isUndo } = this.#inputs;
    const [own, other] = [names[side], names[side === 'source' ? 'target' : 'source']];
    const refusal = (message: string, nextStep: string): TidemarkError =>
      new MissedRowsRefusal('MERGE_CONFLICT', message, { nextStep });
    if (isUndo) {
      return side === 'source'
        ? refusal(
            `the commit is a migration, and rows of table '${table}' have changed since`,
            'Reverse it with a new migration, which sees those rows. If they need no conversion, pass --as-is.',
          )
        : refusal(
            `a later migration has not seen the rows that the undo would write to table '${table}'`,
            'If they need no conversion, pass --as-is. Otherwise write them with SQL; `tidemark diff` shows them.',
          );
    }
    const journal = unshared[side]?.table;
    if (journal !== undefined) {
      return refusal(
        `'${own}' has changed a version in table '${journal}', which may record a migration, and '${other}' has changed rows of '${table}'`,
        `If that table is a journal, run its migrations on both sides, as with \`tidemark migrate\`, and pass --journal ${journal}. If it is not, pass --as-is.`,
      );
    }
    if (this.#isAlike) {
      return refusal(
        'both sides have changed the schema alike, and no journal tells a migration from their other writes',
        `If the migration changed no rows, pass --as-is. Otherwise merge only the later writes, with --base ${names.source}@lsn:N and the migration's last commit in \`tidemark log ${names.source}\`. \`tidemark migrate\` keeps a journal.`,
      );
    }
    return refusal(
      `'${own}' has changed the schema or user_version, and that has missed the rows that '${other}' changed in table '${table}'`,
      `If no statement converted, filled or deleted rows, pass --as-is. Otherwise run the same statements on '${other}', as with \`tidemark migrate FOLDER ${other}\`, and merge again.`,
    );
  }

  /** The values of a column that may only have been renamed, or that has a random default, prove nothing. */
  #rules(side: Branch): TallyRules {
    const tables = new Map(this.#inputs.plan.tables.map((table) => [table.name, table]));
    return {
      isIgnored: (table, column) =>
        tables
          .get(table)
          ?.columns.some(({ name, isOpen, isVolatile }) => name === column && (isOpen || isVolatile)) ===
        true,
      isUnpaired: ({ name }) => tables.get(name)?.isRenumbered[side] === true,
    };
  }
}
