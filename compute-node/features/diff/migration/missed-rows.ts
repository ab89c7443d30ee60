/**
 * Refuses a merge in which one side's migration has missed rows that the other side wrote. A merge carries the values
 * that a migration wrote and cannot run its statements, so those rows would stay as they were.
 *
 * Invariants
 * 1. The same rules apply to both sides.
 * 2. A refusal needs evidence: rows that differ from the base, and either a backfill or a migration's commit that
 *    changed them (migrated-rows.ts). Without it, a migration beside writes gives a warning.
 * 3. The target's writes count up to the moment at which the merge gets the writer lock.
 */
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import { changedRows } from '../rows.ts';
import type { TableShape } from '../schema.ts';
import { queryOne } from '../side.ts';
import { MissedRowsRefusal, migrateAdvice } from './dead-ends.ts';
import type { Journals } from './journals.ts';
import { type CommitComparer, MigrationCommits, type MigrationSteps } from './migrated-rows.ts';
import type { MergeInputs, MigrationPlan } from './plan.ts';
import { allRowsOf, type Projector } from './projector.ts';
import { RowTally, TableTally, type TallyRules } from './row-tally.ts';
import { type Branch, type ByBranch, type BySide, projectionOf } from './table-plan.ts';
import { hasMigrations, isSameVersion, type MigrationVersion } from './versions.ts';

export interface MissedRowsInputs {
  readonly plan: MigrationPlan;
  readonly sides: MergeInputs;
  readonly versions: BySide<MigrationVersion>;
  readonly names: ByBranch<string>;
  /** If true, the user has agreed to merge rows that a migration has missed. */
  readonly asIs: boolean;
  readonly reader: CommitComparer;
  readonly journals: Journals;
  readonly steps: ByBranch<MigrationSteps>;
  /** Returns true if the commit ran a shared migration, whose changes to the table the merge leaves out. */
  isLeftOut(step: MarkedStep, table: string): boolean;
  /** Compares the base with the target as it was planned for. */
  targetChanges(table: string | null, projections: Projections): AsyncIterable<DiffEvent>;
}

/** A table whose rows a migration changed, and the tables that those changes may have been computed from. */
interface Migrated {
  readonly side: Branch;
  readonly table: string;
  readonly inputs: readonly string[];
}

const OTHER = { source: 'target', target: 'source' } as const;

export class MissedRows {
  readonly #inputs: MissedRowsInputs;
  readonly #tallies: ByBranch<RowTally>;
  readonly #migrated: Migrated[] = [];
  /** True once all changes of the target have been counted. Until then they are read only as far as needed. */
  #isTargetCounted = false;
  readonly #doubts: string[] = [];

  constructor(inputs: MissedRowsInputs) {
    this.#inputs = inputs;
    this.#tallies = {
      source: new RowTally(this.#rules('source')),
      target: new RowTally(this.#rules('target')),
    };
  }

  get hasSourceMigratedRows(): boolean {
    return this.#migrated.some(({ side }) => side === 'source');
  }

  /** Passes on the source's changes, which must all have passed before `examine` is called. */
  watchSource(events: AsyncIterable<DiffEvent>): AsyncIterable<DiffEvent> {
    return this.#tallies.source.watch(events);
  }

  /** Does the slow part of the check, which needs no lock. Throws if rows were missed. */
  async examine(projector: Projector): Promise<void> {
    const backfills = await projector.backfills();
    for (const side of ['source', 'target'] as const) {
      if (this.#changedTables('source').length === 0) break;
      const backfilled = backfills.filter((one) => one.side === side).map(({ plan }) => plan.name);
      await this.#findMigrated(side, backfilled);
    }
    const { target } = this.#tallies;
    if (!this.#isTargetCounted) {
      for (const table of new Set(this.#migrated.flatMap(({ inputs }) => inputs)))
        await target.read(this.#targetChanges(table), ({ isSurelyWritten }) => isSurelyWritten);
      this.#refuse();
      if (this.#lacks('source') && this.#changedTables('target').length === 0)
        await target.read(
          this.#targetChanges(null),
          (one, table) => one.isSurelyWritten && !this.#inputs.journals.has(table),
        );
    }
    this.#refuse();
    for (const side of ['source', 'target'] as const) await this.#findPossibleJournals(side);
  }

  async #findPossibleJournals(side: Branch): Promise<void> {
    const { journals, sides, plan } = this.#inputs;
    if (this.#changedTables('source').length === 0) return;
    const on = (name: 'base' | Branch) => ({ side: sides[name], schema: plan.schemas[name] });
    for (const table of await journals.possibleOnes(on('base'), on(side))) {
      const isOther = (name: string): boolean => name !== table;
      const ours = await new RowTally(this.#rules('target')).read(this.#targetChanges(null), (_, name) =>
        isOther(name),
      );
      if (!this.#changedTables('source').some(isOther) || !ours.changedTables().some(isOther)) continue;
      this.#doubts.push(
        `The ${side} changed a version in table '${table}'. If that records a migration, the merge may repeat it, or mix migrated rows with others. With --journal ${table}, a merge checks that.`,
      );
    }
  }

  /**
   * Completes the check under the writer lock, and returns the warnings. `latest` compares the target
   * as it was planned for with its current state, or is null if they are the same.
   */
  async conclude(latest: AsyncIterable<DiffEvent> | null): Promise<readonly string[]> {
    // A warning needs only one change, and a refusal needs a migration that changed rows.
    const isOpen =
      this.hasSourceMigratedRows || (this.#lacks('source') && this.#changedTables('target').length === 0);
    if (latest !== null && isOpen) await this.#tallies.target.read(latest);
    this.#refuse();
    const side = (['source', 'target'] as const).find(
      (one) => this.#lacks(one) && this.#changedTables(OTHER[one]).length > 0,
    );
    if (side === undefined) return this.#doubts;
    return [
      ...this.#doubts,
      `The ${side} was migrated, and a merge does not run statements again. If the migration computes values from rows, it has missed the ${OTHER[side]}'s changes.`,
    ];
  }

  /** Returns true if the side has a migration that the other side lacks. */
  #lacks(side: Branch): boolean {
    return !this.#isShared(side) || this.#migrated.some((one) => one.side === side);
  }

  #isShared(side: Branch): boolean {
    const { versions } = this.#inputs;
    return hasMigrations(versions[OTHER[side]], { from: versions.base, to: versions[side] });
  }

  async #findMigrated(side: Branch, backfilled: readonly string[]): Promise<void> {
    const { versions, plan, reader, journals, isLeftOut } = this.#inputs;
    const { steps, isDirect } = this.#inputs.steps[side];
    const isSame = isSameVersion(versions.base, versions[side]);
    if (backfilled.length === 0 && (steps.length === 0 || (isSame && !isDirect))) return;
    const isShared = !isSame && this.#isShared(side);
    if (side === 'target' || isShared) await this.#countTarget();
    const commits = await MigrationCommits.read(steps, reader, journals);
    for (const table of this.#changedTables(side)) {
      const shape = plan.schemas[side].tables.get(table);
      const planned = plan.tables.find(({ name }) => name === table);
      // Rows that cannot be matched across a migration are refused by lost-writes.ts.
      if (shape === undefined || shape.isShadow || planned?.key === null) continue;
      if (isShared && this.#isChangedAlike(side, table)) continue;
      const projection = planned === undefined ? null : projectionOf(planned, side);
      const isMigrated =
        backfilled.includes(table) ||
        (await commits.haveChanged(table, this.#stepRules(side, table), projection, (step) =>
          isLeftOut(step, table),
        ));
      if (!isMigrated) continue;
      const inputs = await this.#inputsOf(side, shape);
      if (inputs !== null) this.#migrated.push({ side, table, inputs });
    }
  }

  /** The same schema does not show that both sides ran the migration's other statements too. */
  #isChangedAlike(side: Branch, table: string): boolean {
    const [own, other] = [this.#tallies[side].of(table), this.#tallies[OTHER[side]].of(table)];
    if (own.columns.size === 0 || other.hasUnpairedChanges) return other.isChanged;
    return [...own.columns].some((column) => other.columns.has(column));
  }

  /** Returns the tables that the rows may have been computed from, or null if the table only has a new name. */
  async #inputsOf(side: Branch, shape: TableShape): Promise<readonly string[] | null> {
    const { plan, sides } = this.#inputs;
    const isNew = !plan.schemas.base.tables.has(shape.name);
    if (isNew && (await this.#isRenamed(side, shape))) return null;
    const isFilled =
      isNew || (await queryOne(sides.base, `SELECT 1 FROM ${quoted(shape.name)} LIMIT 1`)).length === 0;
    if (!isFilled) return [shape.name];
    const keys = plan.schemas[side].foreignKeys.filter(({ child }) => child === shape.name);
    const hasLostColumn = (table: string): boolean =>
      plan.tables.some(
        ({ name, dropped, migratedIn }) => name === table && migratedIn === side && dropped.length > 0,
      );
    return [...plan.schemas.base.tables.keys()].filter(
      (name) =>
        plan.schemas[OTHER[side]].tables.has(name) &&
        (name === shape.name || hasLostColumn(name) || keys.some(({ parent }) => isSameName(parent, name))),
    );
  }

  /** Returns true if a table that the side has dropped had the same rows, in the columns that both have. */
  async #isRenamed(side: Branch, shape: TableShape): Promise<boolean> {
    const { plan, sides } = this.#inputs;
    for (const old of plan.schemas.base.tables.values()) {
      if (old.isShadow || plan.schemas[side].tables.has(old.name)) continue;
      const columns = shape.columns
        .map(({ name }) => name)
        .filter((name) => old.columns.some((one) => one.name === name));
      if (2 * columns.length < old.columns.length) continue;
      const tally = new TableTally();
      const table = { ...allRowsOf(shape), columns, keyColumns: [] };
      for (const shapes of [
        [old, null],
        [null, shape],
      ] as const) {
        for await (const change of changedRows([sides.base, sides[side]], { ...table, shapes }, 'all'))
          tally.add(table, change, { isIgnored: () => false, isUnpaired: () => true });
      }
      if (!tally.isChanged) return true;
    }
    return false;
  }

  #refuse(): void {
    const { asIs, names } = this.#inputs;
    for (const { side, table, inputs } of asIs ? [] : this.#migrated) {
      const other = OTHER[side];
      const written = inputs.find((input) => this.#tallies[other].of(input).isWritten);
      if (written === undefined) continue;
      const what = written === table ? `changed rows of table '${table}'` : `filled table '${table}'`;
      throw new MissedRowsRefusal(
        'MERGE_CONFLICT',
        `a migration in '${names[side]}' ${what}, and has missed the rows that '${names[other]}' inserted or updated in '${written}'`,
        {
          nextStep: `${migrateAdvice(names[other])} A merge is then needed only for other changes. To merge the rows as they are, pass --as-is.`,
        },
      );
    }
  }

  #changedTables(side: Branch): readonly string[] {
    return this.#tallies[side].changedTables().filter((name) => !this.#inputs.journals.has(name));
  }

  async #countTarget(): Promise<void> {
    if (!this.#isTargetCounted) await this.#tallies.target.read(this.#targetChanges(null));
    this.#isTargetCounted = true;
  }

  /** Reads the tables that the target has migrated in their merged shape, so that a plain copy is no change. */
  #targetChanges(table: string | null): AsyncIterable<DiffEvent> {
    const { plan, targetChanges } = this.#inputs;
    const migrated = plan.tables.filter(
      ({ key, migratedIn, shapes }) =>
        key !== null && (migratedIn !== 'source' || shapes.target.sql !== shapes.base.sql),
    );
    return targetChanges(table, new Map(migrated.map((one) => [one.name, projectionOf(one, 'target')])));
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

  /** A column that ends with the base's values was at most renamed or converted, whatever a commit shows. */
  #stepRules(side: Branch, table: string): TallyRules {
    const { isIgnored, isUnpaired } = this.#rules(side);
    const { columns, hasUnpairedChanges } = this.#tallies[side].of(table);
    const plan = this.#inputs.plan.tables.find(({ name }) => name === table);
    const unchanged = (plan?.columns ?? []).filter(({ name }) => !hasUnpairedChanges && !columns.has(name));
    const dropped = (plan?.dropped ?? []).filter(
      ({ name }) => !plan?.columns.some((one) => one.name === name),
    );
    const ignored = new Set([...unchanged, ...dropped].map(({ name }) => name));
    return { isUnpaired, isIgnored: (_, column) => ignored.has(column) || isIgnored(table, column) };
  }
}
