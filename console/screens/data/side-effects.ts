/**
 * Counts the rows that foreign keys, triggers and ON CONFLICT REPLACE change beside the edited ones. SQLite does the counting, with
 * temporary triggers that exist only within the transaction.
 */
import { execute, type Result, readAll, type Statement } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import { nameSql } from './literal.ts';

const KINDS = ['insert', 'update', 'delete'] as const;
const WORDS = { insert: 'inserted', update: 'changed', delete: 'deleted' } as const;
const COUNTS = '"side effects of edits"';

type Kind = (typeof KINDS)[number];

export interface SideEffect {
  readonly table: string;
  readonly kind: Kind;
  readonly count: number;
}

export interface ReachedTable {
  readonly table: string;
  /** True if a constraint may replace rows. That fires no trigger, so the rows are counted before and after. */
  readonly mayReplace: boolean;
}

/** A trigger is taken to reach each table whose name occurs in its text, or would be spelled differently there. */
const REACHED_TABLES = `
WITH RECURSIVE edge(source, target) AS MATERIALIZED (
  SELECT f."table", s.name FROM sqlite_schema s, pragma_foreign_key_list(s.name) f
  WHERE s.type = 'table' AND (f.on_delete GLOB '[CS]*' OR f.on_update GLOB '[CS]*')
  UNION SELECT g.tbl_name, s.name FROM sqlite_schema g, sqlite_schema s
  WHERE g.type = 'trigger' AND s.type IN ('table', 'view') AND (instr(lower(g.sql), lower(s.name)) OR s.name GLOB '*["''\`]*')
), replacing(name) AS (
  SELECT name FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%CONFLICT%REPLACE%'
), reached(name) AS (
  SELECT target FROM edge WHERE source = ?1 COLLATE NOCASE UNION SELECT name FROM replacing WHERE name = ?1
  UNION SELECT target FROM edge, reached WHERE source = name COLLATE NOCASE
)
SELECT name, name IN replacing FROM pragma_table_list
WHERE schema = 'main' AND type = 'table' AND name IN reached AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY name`;

/** Selects the tables that a write to `table` may change indirectly. */
export function reachedQuery(table: string): Statement {
  return { sql: REACHED_TABLES, args: [text(table)] };
}

export function reachedIn({ rows }: Result): readonly ReachedTable[] {
  return rows.flatMap(([name, flag]) =>
    name?.type === 'text'
      ? { table: name.value, mayReplace: flag?.type === 'integer' && flag.value === '1' }
      : [],
  );
}

export class SideEffectCounter {
  /** Each has the row of COUNTS whose id is its index. */
  readonly #counted: readonly { readonly table: string; readonly kind: Kind; readonly isByTotal: boolean }[];

  constructor(tables: readonly ReachedTable[]) {
    this.#counted = tables.flatMap(({ table, mayReplace }) =>
      KINDS.map((kind) => ({ table, kind, isByTotal: mayReplace && kind === 'delete' })),
    );
  }

  /** Runs the writes through `run`, which must be in a transaction. Returns their results, and what else they changed. */
  async around(
    run: (statements: readonly Statement[]) => Promise<readonly Result[]>,
    table: string,
    writes: readonly (Statement & { readonly kind: Kind })[],
  ): Promise<{ readonly results: readonly Result[]; readonly effects: readonly SideEffect[] }> {
    const before = ['PRAGMA defer_foreign_keys = ON', ...this.#setUp()].map((sql) => ({ sql }));
    const after = this.#collect().map((sql) => ({ sql }));
    const results = (await run([...before, ...writes, ...after])).slice(before.length);
    const counts = after.length === 0 ? [] : results.at(-2)!.rows;
    const effects = this.#counted.map((counted, i) => {
      const value = counts[i]?.[0];
      const edited = counted.table === table ? writes.filter(({ kind }) => kind === counted.kind).length : 0;
      return {
        table: counted.table,
        kind: counted.kind,
        count: (value?.type === 'integer' ? Number(value.value) : 0) - edited,
      };
    });
    return { results: results.slice(0, writes.length), effects: effects.filter(({ count }) => count > 0) };
  }

  #setUp(): readonly string[] {
    if (this.#counted.length === 0) return [];
    return [
      `CREATE TEMP TABLE ${COUNTS}(id INTEGER PRIMARY KEY, count)`,
      `INSERT INTO ${COUNTS} VALUES ${this.#counted.map((_, i) => `(${i}, 0)`).join(', ')}`,
      ...this.#counted.map(({ table, kind, isByTotal }, i) =>
        isByTotal
          ? `UPDATE ${COUNTS} SET count = ${totalSql(table)} WHERE id = ${i}`
          : `CREATE TEMP TRIGGER ${triggerName(i)} AFTER ${kind} ON main.${nameSql(table)} BEGIN UPDATE ${COUNTS} SET count = count + 1 WHERE id = ${i}; END`,
      ),
    ];
  }

  #collect(): readonly string[] {
    if (this.#counted.length === 0) return [];
    return [
      ...this.#counted.map(({ table, isByTotal }, i) => {
        const inserted = `(SELECT count FROM ${COUNTS} WHERE id = ${i - KINDS.indexOf('delete')})`;
        return isByTotal
          ? `UPDATE ${COUNTS} SET count = count + ${inserted} - ${totalSql(table)} WHERE id = ${i}`
          : `DROP TRIGGER temp.${triggerName(i)}`;
      }),
      `SELECT count FROM ${COUNTS} ORDER BY id`,
      `DROP TABLE temp.${COUNTS}`,
    ];
  }
}

function totalSql(table: string): string {
  return `(SELECT count(*) FROM main.${nameSql(table)})`;
}

function triggerName(index: number): string {
  return `"side effect ${index}"`;
}

/** Runs the writes in a transaction that is rolled back, within one request. */
export async function trySideEffects(
  volume: string,
  table: string,
  writes: Parameters<SideEffectCounter['around']>[2],
): Promise<readonly SideEffect[]> {
  const { sql, args } = reachedQuery(table);
  const counter = new SideEffectCounter(reachedIn(await execute(volume, sql, args)));
  const run = async (statements: readonly Statement[]): Promise<readonly Result[]> =>
    (await readAll(volume, [{ sql: 'BEGIN EXCLUSIVE' }, ...statements, { sql: 'ROLLBACK' }])).slice(1, -1);
  return (await counter.around(run, table, writes)).effects;
}

/** Returns one line for each table, as in "orders: 4 deleted". */
export function sideEffectLines(effects: readonly SideEffect[]): readonly string[] {
  return [...Map.groupBy(effects, ({ table }) => table)].map(
    ([table, own]) =>
      `${table}: ${own.map(({ kind, count }) => `${count.toLocaleString('en')} ${WORDS[kind]}`).join(', ')}`,
  );
}
