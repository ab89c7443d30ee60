/**
 * Rebuilds a table of the target in two steps. While the source's row changes are applied, the table has the
 * merged columns but no constraints except the key that matches its rows. The target's rows may violate the
 * new constraints until then, for example before a backfill. Afterwards the table gets its real definition.
 */
import { SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { type Conflicts, MAX_LISTED, NO_VALUES } from './conflicts.ts';
import { type DiffSide, type Row, queryOne } from '../side.ts';
import { rowKeyOf } from '../schema.ts';
import type { ColumnPlan, TablePlan } from './table-plan.ts';

const OLD = quoted('tidemark: merge');
/** No declared type is INTEGER, which would turn a single key column into the rowid. */
const TYPES = { text: 'TEXT', numeric: 'NUMERIC', real: 'REAL', none: 'BLOB' } as const;

export function isConstraintFailure(error: unknown): error is SqlFailure {
  return error instanceof SqlFailure && error.error.code.startsWith('SQLITE_CONSTRAINT');
}

/** Replaces the table with one without constraints. Its columns must have their merged names already. */
export async function loosen(side: DiffSide, plan: TablePlan): Promise<void> {
  const definitions = plan.columns.map(({ name, affinity }) => `${quoted(name)} ${TYPES[affinity]}`);
  const key = (plan.key ?? []).map(quoted).join(', ');
  if (key !== '') definitions.push(`PRIMARY KEY (${key})`);
  await replaceTable(side, plan.name, `CREATE TABLE ${quoted(plan.name)} (${definitions.join(', ')})`);
  const copy = new Copy(
    plan,
    plan.shapes.target.tree.kind === 'rowid' ? plan.shapes.target.tree.rowidName : null,
  );
  for (const column of plan.columns)
    copy.add(column, column.target === null ? copy.bind(column) : quoted(column.name));
  await queryOne(side, copy.sql('ABORT'), copy.args);
  await queryOne(side, `DROP TABLE ${OLD}`);
}

/**
 * Gives the table its merged definition, and adds the rows that violate it to `violations`. `prepare` runs
 * while the new table is still empty.
 */
export async function tighten(
  side: DiffSide,
  plan: TablePlan,
  violations: Conflicts,
  prepare: () => Promise<void>,
): Promise<void> {
  const { name, merged } = plan;
  await replaceTable(side, name, merged.sql);
  await prepare();
  const copy = new Copy(plan, merged.tree.kind === 'rowid' ? merged.tree.rowidName : null);
  for (const column of plan.columns) {
    const value = quoted(column.name);
    const isPending = column.isVolatile && column.target === null;
    copy.add(
      column,
      isPending ? `iif(${value} IS ${copy.bind(column)}, (${column.merged.defaultSql}\n), ${value})` : value,
    );
  }
  // Rows that still need a rowid come last, so that they do not take one that another row has.
  const isNumbered = plan.isRekeyed && merged.tree.kind === 'rowid' && merged.tree.isKey;
  const order = isNumbered ? `ORDER BY ${quoted(merged.keyColumns[0] ?? '')} IS NULL` : '';
  try {
    await queryOne(side, `${copy.sql('ABORT')} ${order}`, copy.args);
  } catch (error) {
    if (!isConstraintFailure(error)) throw error;
    await queryOne(side, `${copy.sql('IGNORE')} ${order}`, copy.args);
    if (!(await listViolations(side, plan, copy, violations))) throw error;
  }
  await queryOne(side, `DROP TABLE ${OLD}`);
}

/** Adds a conflict for each row that the copy skipped. Returns false if it finds none. */
async function listViolations(
  side: DiffSide,
  plan: TablePlan,
  copy: Copy,
  violations: Conflicts,
): Promise<boolean> {
  const keyColumns = plan.key === null || plan.key.length === 0 ? rowKeyOf(plan.merged) : plan.key;
  const list = keyColumns.map(quoted).join(', ');
  const skipped = await queryOne(
    side,
    `SELECT count(*) OVER (), * FROM (SELECT ${list} FROM ${OLD} EXCEPT SELECT ${list} FROM ${quoted(plan.name)}) LIMIT ${MAX_LISTED}`,
  );
  const where = keyColumns
    .map((name, at) => `${quoted(name)} IS ?${copy.args.length + at + 1}`)
    .join(' AND ');
  for (const [, ...key] of skipped) {
    const reason = await failureOf(side, `${copy.sql('ABORT')} WHERE ${where}`, [...copy.args, ...key]);
    violations.add({ kind: 'constraint', table: plan.name, keyColumns, key, reason, ...NO_VALUES }, false);
  }
  const unlisted = Number(skipped[0]?.[0] ?? 0) - skipped.length;
  violations.count += unlisted;
  violations.unsettled += unlisted;
  return skipped.length > 0;
}

async function failureOf(side: DiffSide, sql: string, args: Row): Promise<string> {
  try {
    await queryOne(side, sql, args);
    return 'constraint failed';
  } catch (error) {
    if (isConstraintFailure(error)) return error.message;
    throw error;
  }
}

/** Moves the table aside and creates another in its place. Views, triggers and foreign keys keep its name. */
async function replaceTable(side: DiffSide, name: string, createTable: string): Promise<void> {
  const statements = [
    'PRAGMA legacy_alter_table = ON',
    `ALTER TABLE ${quoted(name)} RENAME TO ${OLD}`,
    'PRAGMA legacy_alter_table = OFF',
    createTable,
  ];
  await side.query(statements.map((sql) => ({ sql, args: [] })));
}

/** Builds the statement that copies the rows of the table that was moved aside. */
class Copy {
  readonly args: ColumnPlan['initial'][] = [];
  readonly #table: string;
  readonly #names: string[] = [];
  readonly #values: string[] = [];

  /** Rowids are kept, because they identify rows without a key, and full-text indexes refer to them. */
  constructor({ name, merged: { tree } }: TablePlan, oldRowid: string | null) {
    this.#table = quoted(name);
    if (tree.kind === 'key' || tree.isKey || tree.rowidName === null || oldRowid === null) return;
    this.#names.push(quoted(tree.rowidName));
    this.#values.push(quoted(oldRowid));
  }

  bind({ initial }: ColumnPlan): string {
    return `?${this.args.push(initial)}`;
  }

  add({ name }: ColumnPlan, value: string): void {
    this.#names.push(quoted(name));
    this.#values.push(value);
  }

  /** The explicit action overrides the table's own ON CONFLICT clauses, which could discard rows. */
  sql(action: 'ABORT' | 'IGNORE'): string {
    return `INSERT OR ${action} INTO ${this.#table} (${this.#names.join(', ')}) SELECT ${this.#values.join(', ')} FROM ${OLD}`;
  }
}
