/**
 * Compares every row of the standby with the mapped rows of the live volume, at two points in time that
 * correspond. The standby's SQLite does the comparison, so a value counts as equal after its column's affinity
 * is applied, as on insert.
 */
import { defaultOf, hasVolatileDefault } from '../diff/defaults.ts';
import { runQueries, sqlSide, stepOf } from '../diff/engine-side.ts';
import type { Row } from '../diff/side.ts';
import { type BatchEvent, type EngineConnection, SqlFailure } from '../engine/api.ts';
import { quoted } from '../engine/sql/names.ts';
import type { ApplyPlan, FollowedTable } from './plan.ts';
import { keyText, placeholders, valueText } from './sql.ts';

/** Problems beyond this number are only counted. */
const MAX_PROBLEMS = 20;
const BATCH_ROWS = 250;
const MAX_PARAMETERS = 30_000;

export interface VerifyProgress {
  readonly table: string;
  readonly tablesDone: number;
  readonly tables: number;
  readonly rows: number;
}

export interface Comparison {
  readonly hasPassed: boolean;
  readonly tables: number;
  readonly rows: number;
  readonly problemCount: number;
  /** The first few problems. */
  readonly problems: readonly { readonly table: string; readonly message: string }[];
}

export interface VerifyRequest {
  readonly plan: ApplyPlan;
  readonly source: EngineConnection;
  readonly target: EngineConnection;
  /** False once the application has written to the standby's unmapped columns. */
  readonly expectsDefaults: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: VerifyProgress) => void;
}

/** What one table's rows must look like. */
interface Expectation {
  readonly table: FollowedTable;
  /** The plan's columns, followed by the unmapped ones that have a constant default. */
  readonly columns: readonly string[];
  readonly defaults: Row;
}

export function verify(request: VerifyRequest): Promise<Comparison> {
  return new Verifier(request).run();
}

class Verifier {
  readonly #request: VerifyRequest;
  readonly #problems: { table: string; message: string }[] = [];
  #problemCount = 0;
  #rows = 0;

  constructor(request: VerifyRequest) {
    this.#request = request;
  }

  async run(): Promise<Comparison> {
    const { plan, onProgress } = this.#request;
    const tables = plan.tables.length;
    for (const [tablesDone, table] of plan.tables.entries()) {
      const report = (): void =>
        onProgress({ table: table.target.name, tablesDone, tables, rows: this.#rows });
      report();
      await this.#compare(await this.#expectation(table), report);
    }
    await this.#checkForeignKeys();
    const problemCount = this.#problemCount;
    return {
      hasPassed: problemCount === 0,
      tables,
      rows: this.#rows,
      problemCount,
      problems: this.#problems,
    };
  }

  async #expectation(table: FollowedTable): Promise<Expectation> {
    const { target, expectsDefaults } = this.#request;
    const constant = table.target.columns.filter(
      (column) => expectsDefaults && table.unmapped.includes(column.name) && !hasVolatileDefault(column),
    );
    const defaults = [];
    for (const column of constant) defaults.push(await defaultOf(sqlSide(target), table.target, column));
    return { table, columns: [...table.columns, ...constant.map(({ name }) => name)], defaults };
  }

  async #compare(expected: Expectation, report: () => void): Promise<void> {
    const { source, target, signal } = this.#request;
    const { table, columns, defaults } = expected;
    const { name } = table.target;
    const batchRows = Math.min(BATCH_ROWS, Math.floor(MAX_PARAMETERS / columns.length));
    const waiting: Row[] = [];
    const rowsBefore = this.#rows;
    let missing = 0;
    const check = async (rows: readonly Row[]): Promise<void> => {
      missing += await this.#checkRows(expected, rows);
      this.#rows += rows.length;
      report();
    };
    const onEvent = async (event: BatchEvent): Promise<void> => {
      if (event.kind === 'step-error') throw new SqlFailure(event.error);
      if (event.kind !== 'rows') return;
      for (const row of event.rows)
        waiting.push([...table.positions.map((at) => row[at] ?? null), ...defaults]);
      // A few rows that fill a whole event are large, and are not held back.
      while (waiting.length >= (event.rows.length < 10 ? 1 : batchRows))
        await check(waiting.splice(0, batchRows));
    };
    await source.run([stepOf({ sql: table.select, args: [] }, 0)], {
      onEvent,
      signal,
      consistency: 'snapshot',
    });
    if (waiting.length > 0) await check(waiting);
    const [[[count] = []] = []] = await runQueries(target, [
      { sql: `SELECT count(*) FROM ${quoted(name)}`, args: [] },
    ]);
    const rows = this.#rows - rowsBefore;
    if (Number(count) !== rows - missing) this.#note(name, `it has ${count} rows, but should have ${rows}`);
  }

  /** Notes the rows that differ, and returns how many of them are known to be missing. */
  async #checkRows(expected: Expectation, rows: readonly Row[]): Promise<number> {
    const { table, columns } = expected;
    const given = (index: number): string => `+v.column${index + 2}`;
    const find = table.findBy
      .map((index) => `t.${quoted(columns[index] ?? '')} IS ${given(index)}`)
      .join(' AND ');
    const stored = columns.map((column) => `t.${quoted(column)} COLLATE BINARY`).join();
    const values = rows.map((_, index) => `(${index}, ${placeholders(columns.length)})`).join();
    const sql = `SELECT v.column1 FROM (VALUES ${values}) AS v WHERE NOT EXISTS (
      SELECT 1 FROM ${quoted(table.target.name)} AS t WHERE ${find} AND (${stored}) IS (${columns.map((_, index) => given(index)).join()}))`;
    const [different = []] = await runQueries(this.#request.target, [{ sql, args: rows.flat() }]);
    let missing = 0;
    for (const [index] of different) {
      if (this.#problems.length >= MAX_PROBLEMS) this.#problemCount += 1;
      else if (!(await this.#explain(expected, rows[Number(index)] ?? []))) missing += 1;
    }
    return missing;
  }

  /** Notes how the row differs. Returns false if it is missing. */
  async #explain({ table, columns }: Expectation, row: Row): Promise<boolean> {
    const compared = columns.map(
      (column, index) => `${quoted(column)}, ${quoted(column)} COLLATE BINARY IS ?${index + 1}`,
    );
    const find = table.findBy
      .map((index) => `${quoted(columns[index] ?? '')} IS ?${index + 1}`)
      .join(' AND ');
    const sql = `SELECT ${compared.join()} FROM ${quoted(table.target.name)} WHERE ${find}`;
    const [[found] = []] = await runQueries(this.#request.target, [{ sql, args: row }]);
    const key = keyText(
      table.key.map((index) => columns[index] ?? ''),
      table.key.map((index) => row[index] ?? null),
    );
    const at = columns.findIndex((_, index) => found?.[2 * index + 1] === 0n);
    const expected = valueText(row[at] ?? null);
    const why =
      at < table.columns.length ? `should be ${expected}` : `no map computes it, so it should be ${expected}`;
    const problem =
      found === undefined
        ? 'is missing'
        : `has ${columns[at]} = ${valueText(found[2 * at] ?? null)}, but ${why}`;
    this.#note(table.target.name, `the row with ${key} ${problem}`);
    return found !== undefined;
  }

  /** The applier does not enforce foreign keys. Violations that the source has too are not the migration's. */
  async #checkForeignKeys(): Promise<void> {
    const { plan, source, target } = this.#request;
    const sql = 'SELECT parent, count(*), min(rowid) FROM pragma_foreign_key_check(?) GROUP BY parent';
    const violations = async (connection: EngineConnection, table: string): Promise<readonly Row[]> =>
      (await runQueries(connection, [{ sql, args: [table] }]))[0] ?? [];
    for (const name of [...plan.tables.map((table) => table.target.name), ...plan.own]) {
      try {
        const found = await violations(target, name);
        const from = plan.tables.find((table) => table.target.name === name)?.source.name;
        const known = found.length === 0 || from === undefined ? [] : await violations(source, from);
        for (const [parent, count, rowid] of found) {
          if (known.some(([other, otherCount]) => other === parent && Number(otherCount) >= Number(count)))
            continue;
          const first = rowid === null ? '' : `, first the row with rowid = ${rowid}`;
          this.#note(name, `${count} rows violate its foreign key to '${parent}'${first}`);
        }
      } catch (error) {
        if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
        this.#note(name, `its foreign keys cannot be checked: ${error.message}`);
      }
    }
  }

  #note(table: string, message: string): void {
    this.#problemCount += 1;
    if (this.#problems.length < MAX_PROBLEMS) this.#problems.push({ table, message });
  }
}
