/**
 * Compares every row of the standby with the mapped rows of the live volume, at two points in time that
 * correspond. The standby's SQLite does the comparison, so a value counts as equal after its column's affinity
 * is applied, as on insert.
 */
import { createHash } from 'node:crypto';
import { type Query, type Row, runQueries, stepOf } from '../../../engine/volume/queries.ts';
import { defaultOf, stored } from '../../diff/defaults.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { textOfRow } from '../../diff/rows.ts';
import { type BatchEvent, type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { AFTER_DIFFERENCES, placeholders, valueText } from '../plan/sql.ts';
import { defaultedColumns, type FollowedTable, hasVolatileDefault, rowText } from '../plan/table-plan.ts';
import { type ForeignKeyCheck, foreignKeyProblems, type Problem } from './soundness.ts';
import { warningsOf } from './warnings.ts';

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
  readonly problems: readonly Problem[];
  /** What the comparison cannot prove. */
  readonly warnings: readonly string[];
  /** What to do about the problems, or null if there are none. */
  readonly nextStep: string | null;
}

export interface VerifyRequest extends ForeignKeyCheck {
  /** The problems of the standby's indexes. The caller checks them, because that needs a writable connection. */
  readonly indexProblems: readonly Problem[];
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

type Sides = Pick<VerifyRequest, 'source' | 'target' | 'expectsDefaults' | 'signal'>;

export async function verify(request: VerifyRequest): Promise<Comparison> {
  const { plan, onProgress } = request;
  const verifier = new Verifier(request);
  const tables = plan.tables.length;
  for (const [tablesDone, table] of plan.tables.entries()) {
    const report = (): void =>
      onProgress({ table: table.target.name, tablesDone, tables, rows: verifier.rows });
    report();
    // Only a replay can check a recipe, and the switch requires one.
    if (table.map?.recipe === undefined) await verifier.compare(table, report);
  }
  const names = [
    ...plan.tables.filter(({ source }) => !source.isShadow).map(({ target }) => target.name),
    ...plan.own,
  ];
  for (const { table, message } of [...(await foreignKeyProblems(request, names)), ...request.indexProblems])
    verifier.note(table, message);
  const { rows, problemCount, problems } = verifier;
  const hasPassed = problemCount === 0;
  const nextStep = hasPassed ? null : AFTER_DIFFERENCES;
  return { hasPassed, tables, rows, problemCount, problems, warnings: warningsOf(plan), nextStep };
}

/** Returns true if the table has exactly the mapped rows. It stops at the first difference. */
export async function isEqual(
  table: FollowedTable,
  source: EngineConnection,
  target: EngineConnection,
): Promise<boolean> {
  const aborter = new AbortController();
  const verifier = new Verifier({ source, target, expectsDefaults: false, signal: aborter.signal });
  await verifier
    .compare(table, () => verifier.problemCount > 0 && aborter.abort())
    .catch((error: unknown) => {
      if (!aborter.signal.aborted) throw error;
    });
  return verifier.problemCount === 0;
}

class Verifier {
  readonly problems: Problem[] = [];
  problemCount = 0;
  rows = 0;
  readonly #request: Sides;
  /** How many more rows the current table may lack, because only green has the rows that the migration added. */
  #excused = 0;

  constructor(request: Sides) {
    this.#request = request;
  }

  async compare(table: FollowedTable, report: () => void): Promise<void> {
    const expected = await this.#expectation(table);
    this.#excused = table.missingRows;
    await (table.key.length > 0 ? this.#compareByKey(expected, report) : this.#compareByValues(expected));
  }

  note(table: string, message: string): void {
    this.problemCount += 1;
    if (this.problems.length < MAX_PROBLEMS) this.problems.push({ table, message });
  }

  async #expectation(table: FollowedTable): Promise<Expectation> {
    const { target, expectsDefaults } = this.#request;
    const constant = defaultedColumns(table).filter(
      (column) => expectsDefaults && !hasVolatileDefault(column),
    );
    const defaults = [];
    for (const column of constant) defaults.push(await defaultOf(sqlSide(target), table.target, column));
    return { table, columns: [...table.columns, ...constant.map(({ name }) => name)], defaults };
  }

  /** Compares a table without a key. Looking up each row would be slow, so it compares the sums of the rows' hashes. */
  async #compareByValues({ table, columns, defaults }: Expectation): Promise<void> {
    const { source, target } = this.#request;
    const { name, isStrict } = table.target;
    const width = (await source.describe(table.select)).columns.length;
    const converted = table.positions.map((position, at) => {
      const type = table.target.columns.find((column) => column.name === columns[at])?.declaredType ?? '';
      return stored(`c${position}`, affinityOf(type, isStrict));
    });
    const results = Array.from({ length: width }, (_, at) => `c${at}`).join();
    const expected = await this.#digest(source, {
      sql: `WITH _tidemark_rows(${results}) AS (${table.select}\n) SELECT ${[...converted, ...defaults.map(() => '?')].join()} FROM _tidemark_rows`,
      args: defaults,
    });
    const found = await this.#digest(target, {
      sql: `SELECT ${columns.map(quoted).join()} FROM ${quoted(name)}`,
      args: [],
    });
    this.rows += expected.rows;
    if (found.rows !== expected.rows)
      this.note(name, `it has ${found.rows} rows, but should have ${expected.rows}`);
    else if (found.sum !== expected.sum)
      this.note(
        name,
        'some of its rows have other values than they should, and it has no key to name them by',
      );
  }

  async #digest(
    connection: EngineConnection,
    query: Query,
  ): Promise<{ readonly rows: number; readonly sum: bigint }> {
    const digest = { rows: 0, sum: 0n };
    const onEvent = (event: BatchEvent): void => {
      if (event.kind === 'step-error') throw new SqlFailure(event.error);
      for (const row of event.kind === 'rows' ? event.rows : []) {
        digest.rows += 1;
        digest.sum += BigInt(`0x${createHash('sha256').update(textOfRow(row)).digest('hex')}`);
      }
    };
    await connection.run([stepOf(query, 0)], {
      onEvent,
      signal: this.#request.signal,
      consistency: 'snapshot',
    });
    return digest;
  }

  async #compareByKey(expected: Expectation, report: () => void): Promise<void> {
    const { source, target, signal, expectsDefaults } = this.#request;
    const { table, columns, defaults } = expected;
    const { name } = table.target;
    const batchRows = Math.min(BATCH_ROWS, Math.floor(MAX_PARAMETERS / columns.length));
    const waiting: Row[] = [];
    const rowsBefore = this.rows;
    let missing = 0;
    const check = async (rows: readonly Row[]): Promise<void> => {
      missing += await this.#checkRows(expected, rows);
      this.rows += rows.length;
      report();
    };
    const onEvent = async (event: BatchEvent): Promise<void> => {
      if (event.kind === 'step-error') throw new SqlFailure(event.error);
      if (event.kind !== 'rows') return;
      for (const row of event.rows)
        waiting.push([...table.positions.map((at) => row[at] ?? null), ...defaults]);
      // An event with few rows probably has large ones, so they are checked at once to limit memory.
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
    const rows = this.rows - rowsBefore;
    const extra = Number(count) - (rows - missing);
    // While green was live, the application may have deleted rows that the migration added.
    const isExpected =
      extra === table.extraRows || (!expectsDefaults && extra >= 0 && extra < table.extraRows);
    if (!isExpected) this.note(name, `it has ${count} rows, but should have ${rows + table.extraRows}`);
  }

  /** Notes the rows that differ, and returns how many of them are known to be missing. */
  async #checkRows(expected: Expectation, rows: readonly Row[]): Promise<number> {
    const { table, columns } = expected;
    const given = (index: number): string => `+v.column${index + 2}`;
    const find = finder(table, given);
    const actual = columns.map((column) => `t.${quoted(column)} COLLATE BINARY`).join();
    const values = rows.map((_, index) => `(${index}, ${placeholders(columns.length)})`).join();
    const sql = `SELECT v.column1 FROM (VALUES ${values}) AS v WHERE NOT EXISTS (
      SELECT 1 FROM ${quoted(table.target.name)} AS t WHERE ${find} AND (${actual}) IS (${columns.map((_, index) => given(index)).join()}))`;
    const [different = []] = await runQueries(this.#request.target, [{ sql, args: rows.flat() }]);
    let missing = 0;
    for (const [index] of different) {
      if (this.problems.length >= MAX_PROBLEMS) this.problemCount += 1;
      else if (!(await this.#explain(expected, rows[Number(index)] ?? []))) missing += 1;
    }
    return missing;
  }

  /** Notes how the row differs. Returns false if it is missing. */
  async #explain({ table, columns }: Expectation, row: Row): Promise<boolean> {
    const compared = columns.map(
      (column, index) => `${quoted(column)}, ${quoted(column)} COLLATE BINARY IS ?${index + 1}`,
    );
    const find = finder(table, (index) => `?${index + 1}`);
    const sql = `SELECT ${compared.join()} FROM ${quoted(table.target.name)} AS t WHERE ${find}`;
    const [[found] = []] = await runQueries(this.#request.target, [{ sql, args: row }]);
    if (found === undefined && this.#excused > 0) {
      this.#excused -= 1;
      return false;
    }
    const at = columns.findIndex((_, index) => found?.[2 * index + 1] === 0n);
    const expected = valueText(row[at] ?? null);
    const why =
      at < table.columns.length ? `should be ${expected}` : `no map computes it, so it should be ${expected}`;
    const problem =
      found === undefined
        ? 'is missing'
        : `has ${columns[at]} = ${valueText(found[2 * at] ?? null)}, but ${why}`;
    this.note(table.target.name, `the row with ${rowText(table, row)} ${problem}`);
    return found !== undefined;
  }
}

/** A virtual table finds a rowid by `=`, but not by `IS`. */
function finder({ columns, key, source }: FollowedTable, given: (index: number) => string): string {
  const operator = source.isShadow ? '=' : 'IS';
  return key.map((index) => `t.${quoted(columns[index] ?? '')} ${operator} ${given(index)}`).join(' AND ');
}
