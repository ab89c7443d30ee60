/**
 * Writes the live volume's net changes to the standby.
 *
 * Invariants
 * 1. The changes of one step and the cursor after it are committed together, or not at all.
 * 2. All old versions are deleted before any new one is inserted, so swapped unique values do not collide.
 * 3. Nothing is replaced or skipped. A row that breaks a constraint, or that is not there to delete, fails the
 *    step and is named.
 * 4. No foreign key action fires, and no trigger except those of the plan.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { CURSOR_TABLE, type VolumeState } from '../../src/register/deployment.ts';
import type { ChangeValue } from '../changes/format/events.ts';
import { parseReplay, type ReplayChange, type ReplayRow } from '../changes/format/replay.ts';
import { runQueries, sqlSide, tryQueries } from '../diff/engine-side.ts';
import { raiseCounter } from '../diff/numbers.ts';
import { textOfRow } from '../diff/rows.ts';
import type { Query, Row } from '../diff/side.ts';
import { type Engine, type EngineConnection, SqlFailure } from '../engine/api.ts';
import { quoted } from '../engine/sql/names.ts';
import type { Mapper } from './mapper.ts';
import type { ApplyPlan, FollowedTable } from './plan.ts';
import { keyText, placeholders } from './sql.ts';

const START_AGAIN =
  'Undo that change, or end the deployment with `tidemark deploy finish` and create a new one.';

export interface ApplierOptions {
  readonly plan: ApplyPlan;
  readonly mapper: Pick<Mapper, 'map'>;
  /** The names of the live volume and the standby, for messages. */
  readonly names: { readonly source: string; readonly target: string };
  /** Distinguishes this applier's cursor from one that the standby has inherited as a clone. */
  readonly stream: string;
}

/** A write to one row, whose `values` are in the order of the plan's columns. */
interface RowWrite extends Query {
  readonly table: FollowedTable;
  readonly values: Row;
}

/** The values that deleted rows had in their unmapped columns, by table and key. */
type KeptValues = Map<FollowedTable, Map<string, Row>>;

export class Applier {
  readonly #connection: EngineConnection;
  readonly #options: ApplierOptions;

  private constructor(connection: EngineConnection, options: ApplierOptions) {
    this.#connection = connection;
    this.#options = options;
  }

  /** After a failed call, the applier must be closed, which rolls its transaction back. */
  static async open(engine: Pick<Engine, 'connect'>, options: ApplierOptions): Promise<Applier> {
    const applier = new Applier(
      await engine.connect({ readonly: false, isInternal: true, isApplier: true }),
      options,
    );
    try {
      await applier.#run(
        'PRAGMA foreign_keys = OFF',
        `CREATE TABLE IF NOT EXISTS ${CURSOR_TABLE} (stream TEXT PRIMARY KEY, lsn INT, micros INT) WITHOUT ROWID`,
        ...options.plan.triggers.map(({ sql }) => sql),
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

  /** Raises AUTOINCREMENT counters to the source's, given by table. Rebuilding a table lowers its counter. */
  async raiseCounters(counters: Iterable<readonly [string, bigint]>): Promise<void> {
    for (const [name, value] of counters)
      for (const { source, target, hasCounter } of this.#options.plan.tables)
        if (hasCounter && source.name === name)
          await raiseCounter(sqlSide(this.#connection), target.name, value);
  }

  /** Applies one step, and resolves once it is durable. */
  async apply(chunks: readonly Uint8Array[], cursor: VolumeState): Promise<void> {
    const args = [this.#options.stream, BigInt(cursor.lsn), BigInt(cursor.micros)];
    await runQueries(this.#connection, [
      { sql: 'BEGIN', args: [] },
      { sql: `REPLACE INTO ${CURSOR_TABLE} VALUES (?, ?, ?)`, args },
    ]);
    const kept: KeptValues = new Map();
    const counters = new Map<string, bigint>();
    // Chunks are parsed twice, because parsed rows take several times as much memory.
    for (const chunk of chunks) {
      const changes = parseReplay(chunk);
      for (const change of changes) this.#check(change, counters);
      await this.#delete(await this.#mapped(changes, 'before'), kept);
    }
    const last: RowWrite[] = [];
    for (const chunk of chunks) {
      const now: RowWrite[] = [];
      for (const [table, rows] of await this.#mapped(parseReplay(chunk), 'after')) {
        for (const values of rows) {
          const old = kept.get(table)?.get(identityOf(table, values));
          // A new row must not take the rowid of a row that is about to be inserted again.
          (old === undefined && table.ownRowid !== null ? last : now).push(insertOf(table, values, old));
        }
      }
      await this.#write(now);
    }
    while (last.length > 0) await this.#write(last.splice(0, 1_000));
    await this.raiseCounters(counters);
    await this.#run('COMMIT');
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  #check(change: ReplayChange, counters: Map<string, bigint>): void {
    const { plan, names } = this.#options;
    const halt = (what: string): Error =>
      new TidemarkError('DEPLOYMENT_HALTED', `${what} in '${names.source}'`, { nextStep: START_AGAIN });
    if (change.kind === 'schema')
      throw halt(`the schema has changed: ${change.type} '${change.name}' was ${change.change}`);
    if (change.kind === 'number') {
      if (change.table === null) throw halt(`the schema has changed: ${change.name} was set`);
      if (change.after !== null) counters.set(change.table, integerOf(change.after));
    } else if (change.kind === 'columns') {
      if (plan.forbidden.includes(change.table))
        throw halt(`table '${change.table}' is green's own, but was written`);
      const source = plan.tables.find((table) => table.source.name === change.table)?.source;
      if (
        source !== undefined &&
        textOfRow(source.columns.map(({ name }) => name)) !== textOfRow(change.columns)
      )
        throw halt(`the schema has changed: table '${change.table}' was altered`);
    }
  }

  /** Returns the target rows that correspond to the old or the new versions of the changed rows. */
  async #mapped(
    changes: readonly ReplayChange[],
    version: 'before' | 'after',
  ): Promise<Map<FollowedTable, Row[]>> {
    const bySource = new Map<string, ReplayRow[]>();
    for (const change of changes) {
      const row = change.kind === 'row' ? change[version] : null;
      if (change.kind !== 'row' || row === null) continue;
      const rows = bySource.get(change.table) ?? [];
      if (rows.push(row) === 1) bySource.set(change.table, rows);
    }
    const mapped = new Map<FollowedTable, Row[]>();
    for (const table of this.#options.plan.tables) {
      const rows = bySource.get(table.source.name);
      if (rows === undefined) continue;
      const results = table.map === null ? rows : await this.#map(table, rows);
      mapped.set(
        table,
        results.map((row) => table.positions.map((position) => row[position] ?? null)),
      );
    }
    return mapped;
  }

  async #map(table: FollowedTable, rows: readonly ReplayRow[]): Promise<readonly Row[]> {
    const { source, select } = table;
    try {
      return await this.#options.mapper.map(source, select, rows);
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      const [row = []] = rows;
      // Mapping the rows one by one finds the one that fails.
      if (rows.length > 1) for (const one of rows) await this.#map(table, [one]);
      const key = source.keyColumns.map(
        (name) => row[source.columns.findIndex((column) => column.name === name)] ?? null,
      );
      const which = key.length > 0 ? keyText(source.keyColumns, key) : keyText(['rowid'], row.slice(-1));
      throw this.#rowError(source.name, which, `fails in the map: ${error.message}`);
    }
  }

  async #delete(mapped: Map<FollowedTable, Row[]>, kept: KeptValues): Promise<void> {
    const writes = [...mapped].flatMap(([table, rows]) => {
      const where = table.findBy.map((index) => `${quoted(table.columns[index] ?? '')} IS ?`).join(' AND ');
      const saved = keptColumns(table);
      const returning = saved.length === 0 ? '' : ` RETURNING ${saved.map(quoted).join()}`;
      const sql = `DELETE FROM ${quoted(table.target.name)} WHERE ${where}${returning}`;
      return rows.map((values) => ({ table, values, sql, args: pick(values, table.findBy) }));
    });
    const results = await this.#write(writes);
    for (const [index, { table, values }] of writes.entries()) {
      const old = results[index]?.[0];
      if (old === undefined) continue;
      kept.set(table, (kept.get(table) ?? new Map<string, Row>()).set(identityOf(table, values), old));
    }
  }

  /** Returns the rows that each write returned. Throws unless each affected exactly one row. */
  async #write(writes: readonly RowWrite[]): Promise<readonly (readonly Row[])[]> {
    if (writes.length === 0) return [];
    const results = await tryQueries(this.#connection, writes, 'snapshot');
    for (const [index, { table, values }] of writes.entries()) {
      const { error = null, affectedRows = 0 } = results[index] ?? {};
      if (error === null && affectedRows === 1) continue;
      if (error !== null && !/^SQLITE_(?:CONSTRAINT|MISMATCH|ERROR|TOOBIG)/.test(error.code))
        throw new SqlFailure(error);
      const { target } = this.#options.names;
      const which = keyText(pick(table.columns, table.key).map(String), pick(values, table.key));
      const problem =
        error === null
          ? `matches ${affectedRows} rows in '${target}'`
          : `cannot be written to '${target}': ${error.message}`;
      throw this.#rowError(table.target.name, which, problem, error === null ? START_AGAIN : undefined);
    }
    return results.map(({ rows }) => rows);
  }

  #rowError(table: string, key: string, problem: string, nextStep?: string): TidemarkError {
    return new TidemarkError('DEPLOYMENT_HALTED', `the row of table '${table}' with ${key} ${problem}`, {
      nextStep:
        nextStep ??
        `Repair or delete the row in '${this.#options.names.source}'; the deployment then continues.`,
    });
  }

  async #run(...statements: readonly string[]): Promise<void> {
    await runQueries(
      this.#connection,
      statements.map((sql) => ({ sql, args: [] })),
    );
  }
}

/** Removes the cursor table before the standby becomes live. */
export async function dropCursor(engine: Pick<Engine, 'connect'>): Promise<void> {
  const connection = await engine.connect({ readonly: false, isInternal: true });
  try {
    await runQueries(connection, [{ sql: `DROP TABLE IF EXISTS ${CURSOR_TABLE}`, args: [] }]);
  } finally {
    await connection.close();
  }
}

function keptColumns({ unmapped, ownRowid }: FollowedTable): readonly string[] {
  return ownRowid === null ? unmapped : [...unmapped, ownRowid];
}

function insertOf(table: FollowedTable, values: Row, old: Row | undefined): RowWrite {
  const columns = old === undefined ? table.columns : [...table.columns, ...keptColumns(table)];
  const sql = `INSERT OR ABORT INTO ${quoted(table.target.name)} (${columns.map(quoted).join()}) VALUES (${placeholders(columns.length)})`;
  return { table, values, sql, args: old === undefined ? values : [...values, ...old] };
}

/** A primary key that contains NULL does not identify its row. */
function identityOf({ key, findBy }: FollowedTable, values: Row): string {
  const ofKey = pick(values, key);
  return textOfRow(ofKey.includes(null) ? pick(values, findBy) : ofKey);
}

function pick(values: Row, indexes: readonly number[]): Row {
  return indexes.map((index) => values[index] ?? null);
}

function integerOf(value: ChangeValue): bigint {
  return BigInt(typeof value === 'number' ? value : (value as { readonly integer: string }).integer);
}
