/**
 * Writes single rows of the standby's tables, inside the applier's transaction. No row is replaced or skipped. If a
 * row violates a constraint, or the row to change is missing, the deployment halts with an error that names the
 * row.
 */
import {
  type Query,
  type QueryResult,
  resultsOfSteps,
  type Row,
  stepOf,
} from '../../../engine/volume/queries.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { raiseCounter } from '../../diff/numbers.ts';
import { isSameValue } from '../../diff/rows.ts';
import { type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { FINISH_AND_MIGRATE, halted, pick, placeholders, runAll } from '../plan/sql.ts';
import { type FollowedTable, rowText } from '../plan/table-plan.ts';
import { batchesOf } from '../spill/passes.ts';
import { SpillList } from '../spill/spill-list.ts';
import type { SpillPool } from '../spill/spill-pool.ts';
import { ForeignKeyGuard } from './foreign-keys.ts';
import { loadRows } from './row-loader.ts';
import { type RowText, rowOf, textOf } from './row-text.ts';

/** The names of the live volume and the standby, for messages. */
export interface VolumeNames {
  readonly source: string;
  readonly target: string;
}

/** Two versions of a row, in the order of the plan's columns. */
export type RowUpdate = readonly [before: Row, after: Row];

/** A row in the order of the plan's columns, and fresh values for the plan's volatile columns. */
export interface NewVersion {
  readonly row: Row;
  readonly drawn: Row;
}

const AFTER_MISSING_ROW = `If the migration deleted or changed that row, repeat \`tidemark deploy follow\` with a --map that does the same. If no map can, ${FINISH_AND_MIGRATE}`;
/** A failure that ends the transaction must not let the next statement commit by itself. */
const IN_TRANSACTION = { kind: 'not', cond: { kind: 'is-autocommit' } } as const;

export class RowWriter {
  readonly #connection: EngineConnection;
  readonly #probe: EngineConnection;
  readonly #table: FollowedTable;
  readonly #names: VolumeNames;
  readonly #name: string;
  readonly #pool: SpillPool;
  readonly #deferred: SpillList<readonly [before: RowText, after: RowText]>;

  constructor(
    connection: EngineConnection,
    probe: EngineConnection,
    table: FollowedTable,
    names: VolumeNames,
    pool: SpillPool,
  ) {
    this.#pool = pool;
    this.#deferred = new SpillList(pool);
    this.#connection = connection;
    this.#probe = probe;
    this.#table = table;
    this.#names = names;
    this.#name = `main.${quoted(table.target.name)}`;
  }

  async delete(rows: readonly Row[], { mayBeMissing }: { readonly mayBeMissing: boolean }): Promise<void> {
    await this.#load(rows);
    const outcomes = await this.#run(rows.map((row) => this.#deleteOf(row, [])));
    for (const [at, row] of rows.entries())
      if (!(mayBeMissing || this.#table.missingRows > 0) || outcomes[at]?.error !== null)
        this.#require(row, outcomes[at]);
  }

  async insert(versions: readonly NewVersion[]): Promise<void> {
    const { columns, volatile } = this.#table;
    await this.#load(versions.map(({ row }) => row));
    const sql = this.#insertSql([...columns, ...volatile.map(({ name }) => name)]);
    const outcomes = await this.#run(versions.map(({ row, drawn }) => ({ sql, args: [...row, ...drawn] })));
    for (const [at, { row }] of versions.entries()) this.#require(row, outcomes[at]);
  }

  /** Returns the rows that the standby has. It may lack those that the migration added to the other side. */
  async present<T>(items: readonly T[], rowIn: (item: T) => Row): Promise<readonly T[]> {
    const finders = items.map((item) => this.#finderOf(rowIn(item)));
    const outcomes = await this.#run(
      finders.map(({ sql, args }) => ({ sql: `SELECT 1 FROM ${this.#name} WHERE ${sql}`, args })),
    );
    return items.filter((_, at) => outcomes[at]?.rows.length !== 0);
  }

  /** Sets one volatile column of rows that have been updated. */
  async redraw(column: number, versions: readonly NewVersion[]): Promise<void> {
    const name = quoted(this.#table.volatile[column]?.name ?? '');
    const queries = versions.map(({ row, drawn }) => {
      const { sql, args } = this.#finderOf(row);
      return {
        sql: `UPDATE OR ABORT ${this.#name} SET ${name} = ? WHERE ${sql}`,
        args: [drawn[column] ?? null, ...args],
      };
    });
    const outcomes = await this.#run(queries);
    for (const [at, { row }] of versions.entries()) this.#require(row, outcomes[at]);
  }

  /** Returns the updates that a constraint refused, perhaps because another row has yet to give up a value. */
  async update(updates: readonly RowUpdate[]): Promise<readonly RowUpdate[]> {
    await this.#load(updates.map(([before]) => before));
    const outcomes = await this.#run(updates.map((update) => this.#updateOf(update)));
    return updates.filter(([before], at) => {
      if (outcomes[at]?.error?.code.startsWith('SQLITE_CONSTRAINT') && !this.#connection.isAutocommit)
        return true;
      this.#require(before, outcomes[at]);
      return false;
    });
  }

  /** Keeps updates for `updateTogether`. */
  defer(updates: readonly RowUpdate[]): void {
    for (const [before, after] of updates) this.#deferred.push([textOf(before), textOf(after)]);
  }

  /**
   * Applies the deferred updates, which are valid only together, such as a swap of unique values. It deletes all
   * their rows, and then inserts the new versions.
   */
  async updateTogether(): Promise<void> {
    if (this.#deferred.length === 0) return;
    const { columns, unmapped, ownRowid } = this.#table;
    const keptColumns = ownRowid === null ? unmapped : [...unmapped, ownRowid];
    const removed = new SpillList<readonly [after: RowText, kept: RowText]>(this.#pool);
    for await (const batch of batchesOf(this.#deferred)) {
      const rows = batch.map(([before]) => rowOf(before));
      const kept = await this.#move(removed.length, rows, (row) => this.#deleteOf(row, keptColumns));
      for (const [at, [, after]] of batch.entries()) removed.push([after, textOf(kept[at] ?? [])]);
    }
    this.#deferred.close();
    const sql = this.#insertSql([...columns, ...keptColumns]);
    let insertedCount = 0;
    for await (const batch of batchesOf(removed)) {
      const [rows, kept] = [batch.map(([after]) => rowOf(after)), batch.map(([, text]) => rowOf(text))];
      await this.#move(insertedCount, rows, (row, at) => ({ sql, args: [...row, ...(kept[at] ?? [])] }));
      insertedCount += batch.length;
    }
    // An index of another table may include this row's values, and may have only an UPDATE trigger on this table.
    // An update that changes nothing fires that trigger.
    for await (const batch of batchesOf(removed))
      await this.update(batch.map(([after]) => rowOf(after)).map((row) => [row, row]));
    removed.close();
  }

  /**
   * Raises the AUTOINCREMENT counter to the highest key. An UPDATE can move a key above the counter, and running
   * the migration after that UPDATE would have raised the counter when it rebuilt the table.
   */
  async raiseCounter(): Promise<void> {
    const { target } = this.#table;
    const [[highest] = []] = await runAll(
      this.#connection,
      `SELECT max(${quoted(target.keyColumns[0] ?? '')}) FROM ${this.#name}`,
    );
    if (typeof highest === 'bigint') await raiseCounter(sqlSide(this.#connection), target.name, highest);
  }

  /** Runs one half of each of the updates that are numbered from `firstId`, and returns each statement's row. */
  async #move(
    firstId: number,
    rows: readonly Row[],
    queryOf: (row: Row, at: number) => Query,
  ): Promise<readonly Row[]> {
    const queries = rows.flatMap((row, at) => [ForeignKeyGuard.moving(firstId + at), queryOf(row, at)]);
    const outcomes = await this.#run([...queries, ForeignKeyGuard.moving(null)]);
    return rows.map((row, at) => this.#require(row, outcomes[2 * at + 1]).rows[0] ?? []);
  }

  /** Loads the pages of those rows that have a key. Finding any other row may take a scan. */
  async #load(rows: readonly Row[]): Promise<void> {
    const { key, source } = this.#table;
    if (key.length === 0 || source.isShadow) return;
    const finders = rows.filter((row) => !pick(row, key).includes(null)).map((row) => this.#finderOf(row));
    await loadRows(
      this.#probe,
      finders.map(({ sql, args }) => ({ sql: `SELECT * FROM ${this.#name} WHERE ${sql}`, args })),
    );
  }

  #insertSql(columns: readonly string[]): string {
    return `INSERT OR ABORT INTO ${this.#name} (${columns.map(quoted).join()}) VALUES (${placeholders(columns.length)})`;
  }

  #deleteOf(row: Row, returned: readonly string[]): Query {
    const { sql, args } = this.#finderOf(row);
    const returning = returned.length === 0 ? '' : ` RETURNING ${returned.map(quoted).join()}`;
    return { sql: `DELETE FROM ${this.#name} WHERE ${sql}${returning}`, args };
  }

  #updateOf([before, after]: RowUpdate): Query {
    const { columns, key, copiedRowid } = this.#table;
    const all = [...columns.keys()];
    const needed = all.filter(
      (at) =>
        (!key.includes(at) && columns[at] !== copiedRowid) ||
        !isSameValue(before[at] ?? null, after[at] ?? null),
    );
    const set = needed.length > 0 ? needed : all;
    const assignments = pick(columns, set).map((column) => `${quoted(column)} = ?`);
    const { sql, args } = this.#finderOf(before);
    return {
      sql: `UPDATE OR ABORT ${this.#name} SET ${assignments.join()} WHERE ${sql}`,
      args: [...pick(after, set), ...args],
    };
  }

  /**
   * Returns the WHERE condition that finds a row by its key. If the table has no key or the key contains NULL, the
   * condition uses the copied rowid, or else all values.
   */
  #finderOf(row: Row): Query {
    const { target, columns, key, copiedRowid, ownRowid } = this.#table;
    const args = pick(row, key);
    if (args.length > 0 && !args.includes(null))
      return {
        sql: pick(columns, key)
          .map((column) => `${quoted(column)} = ?`)
          .join(' AND '),
        args,
      };
    if (copiedRowid !== null) return { sql: `${copiedRowid} = ?`, args: row.slice(-1) };
    const isEqual = columns.map((column) => `${quoted(column)} IS ? COLLATE BINARY`).join(' AND ');
    if (ownRowid === null) return { sql: isEqual, args: row };
    const select = `SELECT ${ownRowid} FROM ${this.#name} WHERE ${isEqual}`;
    // A column without an affinity can hold both 1 and 1.0, which compare as equal.
    const untyped = target.columns.flatMap(({ name, declaredType }) =>
      affinityOf(declaredType, true) === 'none' && columns.includes(name) ? columns.indexOf(name) : [],
    );
    const ofTypes = pick(columns, untyped).map((column) => ` AND typeof(${quoted(column)}) = typeof(?)`);
    return {
      sql: `${ownRowid} = coalesce((${select}${ofTypes.join('')}), (${select}))`,
      args: [...row, ...pick(row, untyped), ...row],
    };
  }

  /** Runs every statement, also after one has failed. */
  async #run(queries: readonly Query[]): Promise<readonly QueryResult[]> {
    if (queries.length === 0) return [];
    const steps = queries.map((query) => ({ ...stepOf(query, 0), condition: IN_TRANSACTION }));
    const outcomes = await resultsOfSteps(this.#connection, steps, 'snapshot');
    for (const { error } of outcomes)
      if (error !== null && !/^SQLITE_(?:CONSTRAINT|MISMATCH|ERROR|TOOBIG)/.test(error.code))
        throw new SqlFailure(error);
    return outcomes;
  }

  /** Throws unless the statement affected exactly one row. */
  #require(row: Row, outcome: QueryResult | undefined): QueryResult {
    if (outcome?.error === null && outcome.affectedRows === 1) return outcome;
    const which = `the row of table '${this.#table.target.name}' with ${rowText(this.#table, row)}`;
    if (outcome?.error == null)
      throw halted(
        `${which} matches ${outcome?.affectedRows} rows in '${this.#names.target}'`,
        AFTER_MISSING_ROW,
      );
    throw halted(
      `${which} cannot be written to '${this.#names.target}': ${outcome.error.message}`,
      this.#table.extraRows > 0 && outcome.error.message.startsWith('UNIQUE')
        ? `${repairIn(this.#names)} But if it collides with a row that the migration added, ${FINISH_AND_MIGRATE}`
        : repairIn(this.#names),
    );
  }
}

export function repairIn({ source }: VolumeNames): string {
  return `Repair or delete the row in '${source}'; the deployment then continues.`;
}
