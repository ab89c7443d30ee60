/**
 * Keeps a merge from applying a migration that the target has run itself.
 *
 * If the source did nothing else until its last such migration, the merge starts after it. Otherwise it starts at the
 * base, and only the tables whose rows the migration changed are read from that later state (earlier-writes.ts).
 *
 * Invariants
 * 1. The target keeps the result of its own run, except in rows that stem from the source's own writes.
 * 2. Each of the source's own writes is merged, is a conflict, or makes the merge fail.
 * 3. A change in a run is left out silently only if the other side's run was observed to have the same result.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { isInternalName } from '../../../engine/sql/names.ts';
import { isVirtual } from '../../../engine/sql/virtual-table-definition.ts';
import { isSameSql } from '../definitions.ts';
import type { DiffEvent } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import { hasRowChanges } from '../migration/lost-writes.ts';
import { findObject, type MigrationPlan } from '../migration/plan.ts';
import type { TableTally } from '../migration/row-tally.ts';
import { type Branch, type ByBranch, projectionOf, type TablePlan } from '../migration/table-plan.ts';
import { indexedTablesOf, shadowsOf } from '../migration/virtual-tables.ts';
import { schemaChanges } from '../schema.ts';
import { earlierWrites, withEarlierWrites } from './earlier-writes.ts';
import { MAY_REPEAT, type SharedInputs, type SharedRuns, type State } from './runs.ts';
import { changedColumns, type RowDiff, rowsOf, SpanChanges } from './span-changes.ts';
import { UnmatchedRows } from './unmatched-rows.ts';

export class SharedMigrations {
  readonly #inputs: SharedInputs;
  readonly #runs: SharedRuns;
  readonly #changes: ByBranch<SpanChanges>;
  readonly #unmatched: UnmatchedRows;
  readonly #earlier = new Map<string, Map<string, RowDiff>>();
  /** The tables in which a run's change is not in the result, without a conflict. */
  readonly #leftOut = new Set<string>();
  #isSkipped = false;

  constructor(inputs: SharedInputs, runs: SharedRuns) {
    this.#inputs = inputs;
    this.#runs = runs;
    this.#unmatched = new UnmatchedRows(inputs, runs);
    this.#changes = {
      source: new SpanChanges(runs.source, inputs.reader),
      target: new SpanChanges(runs.target, inputs.reader),
    };
  }

  /** The tables whose changes `ownChanges` supplies, so that the comparison with the base must leave them out. */
  get tables(): readonly string[] {
    return [...this.#earlier.keys()];
  }

  get recognized(): readonly string[] {
    return this.#isSkipped || this.#earlier.size > 0
      ? ['a migration that both sides have run, which is not applied again']
      : [];
  }

  /** Without a journal or a version, the statements of a migration may be in any commit. */
  get #isRecorded(): boolean {
    const [before, after] = [this.#inputs.states.base.version, this.#runs.source.end.version];
    return before.journalRows !== after.journalRows || before.userVersion !== after.userVersion;
  }

  warnings(carriesRows: boolean): readonly string[] {
    const { source, target } = this.#runs;
    const [ours, theirs] = [this.#endOf('target'), this.#endOf('source')];
    const tables = [...this.#leftOut].map((name) => `'${name}'`).join(', ');
    return [
      tables !== '' &&
        `Both sides have run a migration, with different results in ${tables}. Each such row stays as the side that had written it before has it, or else as the target has it. Any other write to it in the migration's transaction is left out. \`tidemark diff ${ours} ${theirs}\` shows the rows.${this.#runs.isProven ? '' : ' If those commits were ordinary writes, merge with --as-is.'}`,
      ((carriesRows && !this.#isRecorded) || source.spans.some(({ kind }) => kind === 'mixed')) && MAY_REPEAT,
      this.#earlier.size > 0 &&
        [source, target].every(({ spans }) => spans.some(({ kind }) => kind !== 'run')) &&
        "Both sides wrote rows before they ran the same migration. If it computes values from several rows, each run has missed the other side's.",
    ].filter((warning) => warning !== false);
  }

  /** Returns true if the merge does not carry what the commit did to the table. */
  leavesOut(step: MarkedStep, table: string): boolean {
    const { source, target } = this.#runs;
    return (this.#isSkipped || this.#earlier.has(table)) && [...source.steps, ...target.steps].includes(step);
  }

  /** Returns the source's state after its runs, if the merge can start there. Otherwise call `separate`. */
  async skip(): Promise<State | null> {
    const { source, target } = this.#changes;
    if (!source.hasOnlyRuns || !this.#hasTargetSchemaChanges()) return null;
    const candidates = await source.candidates();
    if (await this.#differOutsideTables(candidates)) return null;
    const migrated = new Map<string, ByBranch<TableTally>>();
    for (const table of this.#ordinary(candidates)) {
      const runs = await this.#tallies('run', table);
      if (!runs.source.isChanged) continue;
      if (!this.#isAlike(runs.source, [runs.target, await target.tally('mixed', table, null)])) return null;
      migrated.set(table, runs);
    }
    const hasEntries =
      this.#runs.source.end.version.journalRows !== this.#inputs.states.base.version.journalRows;
    if (migrated.size === 0 && !hasEntries) return null;
    for (const [table, runs] of migrated) {
      if (this.#runs.hasSameSql && runs.target.covers(runs.source)) {
        // Nothing shows an additional write, but a random value may hide one.
        for await (const { table: compared, change } of this.#differences(table)) {
          if (runs.source.mayHaveCaused(change, changedColumns(compared, change))) this.#leftOut.add(table);
          if (this.#leftOut.has(table)) break;
        }
      } else if ((await this.#earlierWrites(table, runs)) === null) return null;
    }
    this.#isSkipped = true;
    return this.#runs.source.end;
  }

  /** Separates the source's own writes from its runs, in each table that the migrations have changed. */
  async separate(plan: MigrationPlan): Promise<void> {
    const { source, target } = this.#changes;
    this.#leftOut.clear();
    for (const table of this.#ordinary([...(await source.candidates()), ...(await target.candidates())])) {
      if (!plan.schemas.source.tables.has(table)) continue;
      const planned = plan.tables.find(({ name }) => name === table);
      // Rows that cannot be matched across a migration are refused by lost-writes.ts.
      if (planned?.key === null) continue;
      const runs = await this.#tallies('run', table, planned);
      const mixed = await this.#tallies('mixed', table, planned);
      const mayBeMigrated =
        runs.source.isChanged || runs.target.isChanged || (mixed.source.isChanged && mixed.target.isChanged);
      if (!mayBeMigrated || !this.#isAlike(runs.source, [runs.target, mixed.target])) continue;
      // If only the target's commit has changed a table that was the same on both sides, it has run other statements.
      const isTargetsAlone = !this.#runs.isProven && !runs.source.isChanged && !mixed.source.isChanged;
      if (isTargetsAlone && target.hasOnlyRuns && (await source.written('own', table)).size === 0) continue;
      const isMixed = mixed.target.isChanged || mixed.source.resembles(runs.target);
      const earlier = this.#isComparable(table, planned)
        ? await this.#earlierWrites(table, runs, isMixed)
        : null;
      if (earlier === null && !this.#inputs.asIs) throw this.#inseparable(table);
      if (earlier === null) {
        this.#leftOut.delete(table);
        this.#inputs.warnings.add(MAY_REPEAT);
      } else this.#earlier.set(table, earlier);
      await this.#unmatched.match(table, earlier?.keys());
    }
  }

  /** Completes the source's changes to all other tables than `tables`. */
  ownChanges(others: AsyncIterable<DiffEvent>): AsyncIterable<DiffEvent> {
    return this.recognized.length === 0 ? others : this.#unmatched.filter(this.#withSeparated(others));
  }

  async *#withSeparated(others: AsyncIterable<DiffEvent>): AsyncGenerator<DiffEvent> {
    const { reader, states } = this.#inputs;
    for (const [table, earlier] of this.#earlier) {
      const later = reader.compare(this.#runs.source.end.point, states.source.point, table);
      yield* withEarlierWrites(rowsOf(later), earlier);
    }
    yield* others;
  }

  #earlierWrites(
    table: string,
    runs: ByBranch<TableTally>,
    isMixed = false,
  ): ReturnType<typeof earlierWrites> {
    return earlierWrites(table, {
      ...{ ...this.#inputs, runs, isMixed, hasSameSql: this.#runs.hasSameSql, changes: this.#changes },
      differences: () => this.#differences(table),
      onLeftOut: () => this.#leftOut.add(table),
    });
  }

  #differences(table: string): AsyncIterable<RowDiff> {
    return rowsOf(
      this.#inputs.reader.compare(this.#runs.target.end.point, this.#runs.source.end.point, table),
    );
  }

  #endOf(side: Branch): string {
    return `${this.#inputs.states[side].point.name}@lsn:${this.#runs[side].end.point.point.lsn}`;
  }

  /** True if the target's earlier writes may explain any difference between the runs. */
  get #mayDiffer(): boolean {
    return this.#runs.hasSameSql && !this.#changes.target.hasOnlyRuns;
  }

  #ordinary(tables: Iterable<string>): readonly string[] {
    const { schema } = this.#runs.source.end.version;
    return [...new Set(tables)].filter(
      (name) =>
        schema.tables.get(name)?.isShadow === false &&
        !isInternalName(name) &&
        !this.#inputs.journals.has(name),
    );
  }

  async #tallies(kind: 'run' | 'mixed', table: string, planned?: TablePlan): Promise<ByBranch<TableTally>> {
    const of = (side: Branch) =>
      this.#changes[side].tally(kind, table, planned === undefined ? null : projectionOf(planned, side));
    return { source: await of('source'), target: await of('target') };
  }

  /** Two runs of one migration make the same kinds of changes, unless they began with different rows. */
  #isAlike(source: TableTally, targets: readonly TableTally[]): boolean {
    if (this.#runs.isProven && !(this.#changes.source.hasOnlyRuns && this.#changes.target.hasOnlyRuns))
      return true;
    return !source.isChanged || targets.some((target) => source.resembles(target));
  }

  /** Returns true if the source's runs left another `user_version`, or other rows in a virtual table that is no index. */
  async #differOutsideTables(changed: ReadonlySet<string>): Promise<boolean> {
    const { states } = this.#inputs;
    const [theirs, ours] = [this.#runs.source.end, this.#runs.target.end];
    const { schema, userVersion } = theirs.version;
    if ([states.base, ours].every(({ version }) => version.userVersion !== userVersion)) return true;
    for (const table of schema.objects.filter(
      (one) => isVirtual(one) && indexedTablesOf(schema, one).length === 0,
    ))
      for (const { name } of shadowsOf(schema, table.name))
        if (changed.has(name) && (await hasRowChanges(this.#differences(name))))
          this.#leftOut.add(table.name);
    return this.#leftOut.size > 0 && !this.#mayDiffer;
  }

  #hasTargetSchemaChanges(): boolean {
    const { states, journals } = this.#inputs;
    const { source, target } = this.#runs;
    const { schema: base } = states.base.version;
    return schemaChanges(base, source.end.version.schema).every(({ kind, object }) => {
      const own = findObject(target.end.version.schema, object);
      if (journals.has(object.table)) return true;
      if (kind === 'dropped' || own === undefined) return kind === 'dropped' && own === undefined;
      return isSameSql(own.sql, object.sql) || (this.#mayDiffer && own.sql !== findObject(base, object)?.sql);
    });
  }

  /** Returns true if the table has kept its keys throughout, and has had one definition since the runs. */
  #isComparable(table: string, planned: TablePlan | undefined): boolean {
    const { states } = this.#inputs;
    const [first = '', ...others] = [
      this.#runs.source.end,
      this.#runs.target.end,
      states.source,
      states.target,
    ].map(({ version }) => version.schema.tables.get(table)?.sql ?? '');
    const hasNewKeys = planned?.isRekeyed || planned?.isRenumbered.source || planned?.isRenumbered.target;
    return !hasNewKeys && others.every((sql) => isSameSql(sql, first));
  }

  #inseparable(table: string): TidemarkError {
    const { name } = this.#inputs.states.source.point;
    return new TidemarkError(
      'MERGE_CONFLICT',
      `both sides have run a migration, and its changes to table '${table}' cannot be told from the other writes of '${name}'`,
      {
        nextStep: `To merge only what was written after it, pass --base ${this.#endOf('source')}. To merge all changes to that table, including any of the migration, pass --as-is.`,
      },
    );
  }
}
