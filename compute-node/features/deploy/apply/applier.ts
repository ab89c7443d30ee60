/**
 * Writes the live volume's changes to the standby.
 *
 * Invariants
 * 1. The changes of one step and the cursor after it are committed together, or not at all.
 * 2. An updated row keeps the data that only the standby has. A new row inherits nothing from a deleted one.
 * 3. No trigger and no foreign key action runs, except those of the plan.
 */
import { undoing } from '../../../../src/base/cleanup.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { CURSOR_TABLE, type VolumeState } from '../../../../src/register/deployment.ts';
import { type Row, runQueries } from '../../../engine/volume/queries.ts';
import type { ReplayRow } from '../../changes/format/replay.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { raiseCounter } from '../../diff/numbers.ts';
import { textOfRow } from '../../diff/rows.ts';
import { type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { columnNames } from '../plan/inspect.ts';
import type { Mapper } from '../plan/mapper.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { sparesSeeds, withoutSeeds } from '../plan/recipe-runner.ts';
import {
  type Connectable,
  FINISH_AND_MIGRATE,
  halted,
  keyText,
  pick,
  runAll,
  withConnection,
} from '../plan/sql.ts';
import type { FollowedTable } from '../plan/table-plan.ts';
import { ForeignKeyGuard } from './foreign-keys.ts';
import type { NetBatches, NetRows } from './net-rows.ts';
import { hasOwnData } from './own-data.ts';
import { type RowText, rowOf } from './row-text.ts';
import { type NewVersion, type RowUpdate, RowWriter, repairIn, type VolumeNames } from './row-writer.ts';
import type { ApplyStep } from './step.ts';

/** With the name of a table, this is the key of the cursor table's row for the last step that wrote that input. */
const WRITTEN = 'written ';

export interface ApplierOptions {
  readonly plan: ApplyPlan;
  readonly mapper: Pick<Mapper, 'map' | 'migrate'>;
  readonly names: VolumeNames;
  /** Distinguishes this applier's cursor from one that the standby has inherited as a clone. */
  readonly stream: string;
}

/** The target's versions of a changed row. One is null if the row is new or deleted, or if a filter rejects it. */
interface MappedRow {
  readonly before: Version | null;
  readonly after: Version | null;
}

interface Version extends NewVersion {
  readonly source: ReplayRow;
}

interface TableChanges {
  readonly table: FollowedTable;
  readonly rows: NetRows;
  readonly writer: RowWriter;
}

export class Applier {
  readonly #connection: EngineConnection;
  readonly #probe: EngineConnection;
  readonly #options: ApplierOptions;
  readonly #foreignKeys: ForeignKeyGuard;

  private constructor(connection: EngineConnection, probe: EngineConnection, options: ApplierOptions) {
    this.#connection = connection;
    this.#probe = probe;
    this.#options = options;
    this.#foreignKeys = new ForeignKeyGuard(connection, options.plan.foreignKeys, options.names);
  }

  /** After a failed call, the applier must be closed, which rolls its transaction back. */
  static async open(engine: Connectable, options: ApplierOptions): Promise<Applier> {
    const connection = await engine.connect({ readonly: false, isInternal: true, isApplier: true });
    const probe = await engine
      .connect({ readonly: true, isInternal: true, isProbe: true })
      .catch(undoing(() => connection.close()));
    const applier = new Applier(connection, probe, options);
    try {
      await runAll(
        connection,
        'PRAGMA foreign_keys = OFF',
        `CREATE TABLE IF NOT EXISTS ${CURSOR_TABLE} (stream TEXT PRIMARY KEY, lsn INT, micros INT) WITHOUT ROWID`,
        ...applier.#foreignKeys.setup,
        ...options.plan.triggers.setup,
      );
      return applier;
    } catch (error) {
      await applier.close();
      throw error;
    }
  }

  /** True if the standby has moved or was closed. */
  get hasEnded(): boolean {
    return this.#connection.hasEnded;
  }

  /** Returns the state of the source that has been applied, or null before the first step. */
  async readCursor(): Promise<VolumeState | null> {
    const sql = `SELECT lsn, micros FROM ${CURSOR_TABLE} WHERE stream = ?`;
    const [[row] = []] = await runQueries(this.#connection, [{ sql, args: [this.#options.stream] }]);
    return row === undefined ? null : { lsn: Number(row[0]) as Lsn, micros: Number(row[1]) };
  }

  /** Returns the cursor after the last step that wrote each input of an unproven statement. */
  async readWrites(): Promise<ReadonlyMap<string, number>> {
    const rows = await runAll(
      this.#connection,
      `SELECT stream, lsn FROM ${CURSOR_TABLE} WHERE stream GLOB '${WRITTEN}*'`,
    );
    return new Map(rows.map(([key, lsn]) => [String(key).slice(WRITTEN.length), Number(lsn)]));
  }

  /** Raises AUTOINCREMENT counters to the source's, given by table. Rebuilding a table lowers its counter. */
  async raiseCounters(counters: Iterable<readonly [string, bigint]>): Promise<void> {
    for (const [name, value] of counters)
      for (const { source, target, hasCounter } of this.#options.plan.tables)
        if (hasCounter && source.name === name)
          await raiseCounter(sqlSide(this.#connection), target.name, value);
  }

  /** Applies one step, and resolves once it is durable. */
  async apply(step: ApplyStep, cursor: VolumeState): Promise<void> {
    const { plan, names, stream } = this.#options;
    const changed = await step.finish();
    const tables = plan.tables.flatMap((table): readonly TableChanges[] => {
      const rows = changed.get(table.source.name);
      return rows === undefined
        ? []
        : [{ table, rows, writer: new RowWriter(this.#connection, this.#probe, table, names, step.pool) }];
    });
    for (const changes of tables) await this.#refuseUncertain(changes);
    await runQueries(this.#connection, [
      { sql: 'BEGIN', args: [] },
      ...[stream, ...[...step.writtenInputs].map((input) => WRITTEN + input)].map((key) => ({
        sql: `REPLACE INTO ${CURSOR_TABLE} VALUES (?, ?, ?)`,
        args: [key, BigInt(cursor.lsn), BigInt(cursor.micros)],
      })),
    ]);
    for (const changes of tables.toReversed()) await this.#delete(changes, false);
    await this.#foreignKeys.checkDeletes();
    // A user ends a halt at a delete by inserting the same row again. Rows that were restored in this way are
    // therefore deleted only after the check.
    for (const changes of tables.toReversed()) await this.#delete(changes, true);
    for (const changes of tables) {
      await this.#update(changes);
      await this.#redraw(changes);
      await this.#insert(changes);
      await this.#countFiltered(changes);
    }
    await this.#foreignKeys.checkStep();
    await this.raiseCounters(step.counters);
    await runAll(this.#connection, 'COMMIT');
  }

  async close(): Promise<void> {
    await Promise.all([this.#connection.close(), this.#probe.close()]);
  }

  async #refuseUncertain({ table, rows }: TableChanges): Promise<void> {
    const { plan, names } = this.#options;
    if (!rows.hasUncertainUpdates || !(await hasOwnData(this.#connection, table, plan.foreignKeys))) return;
    throw halted(
      `rows of table '${table.source.name}' may have been replaced in '${names.source}' by changes that do not record it, and the new rows would inherit data that only '${names.target}' has`,
      `Such changes are a very large transaction, one that was open when the deployment began, and those around a change of the table's schema. To go on, ${FINISH_AND_MIGRATE}`,
    );
  }

  async #delete({ table, rows, writer }: TableChanges, areRestored: boolean): Promise<void> {
    const filtered = table.map?.hasFilter === true && !areRestored ? [rows.updates()] : [];
    for await (const batch of this.#mapped(table, rows.deletes(areRestored), ...filtered)) {
      const gone = batch.flatMap(({ before, after }) =>
        before !== null && after === null ? [before.row] : [],
      );
      await writer.delete(gone, { mayBeMissing: areRestored });
    }
  }

  async #update({ table, rows, writer }: TableChanges): Promise<void> {
    let hasUpdates = false;
    for await (const batch of this.#mapped(table, rows.updates())) {
      hasUpdates = true;
      let changed = batch.filter(isUpdate);
      if (table.missingRows > 0) {
        const present = new Set(await writer.present(changed, ({ before }) => before.row));
        await writer.insert(changed.filter((one) => !present.has(one)).map(({ after }) => after));
        changed = [...present];
      }
      const updates = changed.map(({ before, after }): RowUpdate => [before.row, after.row]);
      if (table.key.length > 0) writer.defer(await writer.update(updates));
      // Without a key, a row is found by its values. Updating such rows one by one could match a row that an
      // earlier update has just given the same values.
      else writer.defer(updates.filter(([before, after]) => textOfRow(before) !== textOfRow(after)));
    }
    await writer.updateTogether();
    if (table.hasCounter && hasUpdates) await writer.raiseCounter();
  }

  /** Gives an updated row a new value in each volatile column whose inputs have changed. */
  async #redraw({ table, rows, writer }: TableChanges): Promise<void> {
    if (table.volatile.every(({ inputs }) => inputs.length === 0)) return;
    for await (const batch of this.#mapped(table, rows.updates())) {
      for (const [column, { inputs }] of table.volatile.entries()) {
        const inputsOf = ({ source }: Version): string => textOfRow(pick(source, inputs));
        const changed = batch
          .filter(isUpdate)
          .filter(({ before, after }) => inputsOf(before) !== inputsOf(after));
        await writer.redraw(
          column,
          changed.map(({ after }) => after),
        );
      }
    }
  }

  async #insert({ table, rows, writer }: TableChanges): Promise<void> {
    const filtered = table.map?.hasFilter === true ? [rows.updates()] : [];
    for await (const batch of this.#mapped(table, ...filtered, rows.inserts()))
      await writer.insert(
        batch.flatMap(({ before, after }) => (before === null && after !== null ? [after] : [])),
      );
  }

  /** A migration may copy a row before it deletes it, which uses up the row's AUTOINCREMENT key. */
  async #countFiltered({ table: { source, target, map, hasCounter }, rows }: TableChanges): Promise<void> {
    if (!hasCounter || map?.hasFilter !== true || source.keyColumns.length !== 1) return;
    const at = columnNames(source).findIndex((name) => source.keyColumns.includes(name));
    let highest = 0n;
    for await (const batch of chained([rows.updates(), rows.inserts()])) {
      for (const [, after] of batch) {
        const key = after === null ? null : rowOf(after)[at];
        if (typeof key === 'bigint' && key > highest) highest = key;
      }
    }
    if (highest > 0n) await raiseCounter(sqlSide(this.#connection), target.name, highest);
  }

  async *#mapped(
    table: FollowedTable,
    ...lists: readonly NetBatches[]
  ): AsyncGenerator<readonly MappedRow[]> {
    for await (const [plan, batch] of withPlans(table, chained(lists))) {
      const befores = await this.#versions(
        plan,
        batch.map(([before]) => before),
      );
      const afters = await this.#versions(
        plan,
        batch.map(([, after]) => after),
      );
      yield batch.map((_, at) => ({ before: befores[at] ?? null, after: afters[at] ?? null }));
    }
  }

  async #versions(
    table: FollowedTable,
    texts: readonly (RowText | null)[],
  ): Promise<readonly (Version | null)[]> {
    const rows = texts.filter((text) => text !== null).map(rowOf);
    const results = table.map === null || rows.length === 0 ? rows : await this.#map(table, rows);
    const volatile = table.volatile.map(({ position }) => position);
    const versions = rows
      .map((source, at) => {
        const result = results[at];
        return result && { source, row: pick(result, table.positions), drawn: pick(result, volatile) };
      })
      .values();
    return texts.map((text) => (text === null ? null : (versions.next().value ?? null)));
  }

  async #map(table: FollowedTable, rows: readonly ReplayRow[]): Promise<readonly (Row | null)[]> {
    const { source, select } = table;
    const recipe = table.map?.recipe;
    try {
      if (recipe !== undefined) return await this.#options.mapper.migrate(source, recipe, rows);
      return await this.#options.mapper.map(source, select, rows);
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      const [row = []] = rows;
      // Mapping the rows one by one finds the one that fails.
      if (rows.length > 1) for (const one of rows) await this.#map(table, [one]);
      const key = source.keyColumns.map((name) => row[columnNames(source).indexOf(name)] ?? null);
      const which = key.length > 0 ? keyText(source.keyColumns, key) : keyText(['rowid'], row.slice(-1));
      throw halted(
        `the row of table '${source.name}' with ${which} fails in the ${recipe === undefined ? 'map' : 'migration'}: ${error.message}`,
        repairIn(this.#options.names),
      );
    }
  }
}

/** Removes the cursor table before the standby becomes live. */
export async function dropCursor(engine: Connectable): Promise<void> {
  await withConnection(engine, { readonly: false }, (connection) =>
    runAll(connection, `DROP TABLE IF EXISTS ${CURSOR_TABLE}`),
  );
}

function isUpdate(row: MappedRow): row is { readonly before: Version; readonly after: Version } {
  return row.before !== null && row.after !== null;
}

/** Sets apart the updates that need no check against the seeds of the table's recipe. */
async function* withPlans(
  table: FollowedTable,
  batches: NetBatches,
): AsyncGenerator<readonly [FollowedTable, readonly (readonly [RowText | null, RowText | null])[]]> {
  const { map, source } = table;
  const recipe = map?.recipe;
  for await (const batch of batches) {
    if (map === null || !recipe?.stages.some(({ seedReads }) => seedReads !== undefined)) {
      yield [table, batch];
      continue;
    }
    const isExempt = batch.map(
      ([before, after]) =>
        before !== null && after !== null && sparesSeeds(recipe, source, rowOf(before), rowOf(after)),
    );
    yield [table, batch.filter((_, at) => !isExempt[at])];
    yield [
      { ...table, map: { ...map, recipe: withoutSeeds(recipe) } },
      batch.filter((_, at) => isExempt[at]),
    ];
  }
}

async function* chained(lists: readonly NetBatches[]): NetBatches {
  for (const batches of lists) yield* batches;
}
