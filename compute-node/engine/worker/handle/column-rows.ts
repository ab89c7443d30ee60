/**
 * Makes a table's existing rows conform to a column's new declaration. The
 * caller has switched off triggers and the enforcement of CHECK constraints and foreign keys, and rolls
 * everything back if a row is refused.
 *
 * Invariants
 * 1. No row is deleted or skipped, whatever ON CONFLICT clause the table has.
 * 2. Constraints are verified by reading, so a large table whose rows already conform is not rewritten.
 * 3. NULLs are found by typeof(): SQLite answers `IS NULL` from a NOT NULL declaration, without reading rows.
 * 4. No value changes: a conversion must read back as it was, and a NULL does not take the DEFAULT.
 */
import { SqlFailure, type SqlValue } from '../../api.ts';
import { foldName, isSameName, quoted } from '../../sql/names.ts';
import { declarationOf, definitionOf } from '../../sql/table-definition.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { Affinity, TableLayout } from '../sqlite/table-layout.ts';

/** Error messages truncate each key value to this length. */
const MAX_SHOWN_CHARACTERS = 80;
/** The types of stored values that an affinity may convert to another type. */
const CONVERTED_TYPES: Readonly<Record<Affinity, readonly string[]>> = {
  text: ['integer', 'real'],
  numeric: ['text'],
  real: ['text'],
  none: [],
};
/** CONVERTED_TYPES plus the types that a STRICT table refuses. */
const STRICT_TYPES: Readonly<Record<Affinity, readonly string[]>> = {
  text: ['integer', 'real', 'blob'],
  numeric: ['text', 'real', 'blob'],
  real: ['text', 'blob'],
  none: [],
};

/** Returns the condition under which an affinity would turn a value of the column into one that reads differently. */
function changedBy(affinity: Exclude<Affinity, 'none'>, column: string): string {
  // The plus signs keep the comparisons from applying an affinity.
  const [integer, real] = [`+CAST(${column} AS INTEGER)`, `+CAST(${column} AS REAL)`];
  if (affinity === 'text')
    return `typeof(${column}) = 'real' AND +${column} <> +CAST(CAST(${column} AS TEXT) AS REAL)`;
  const spells = (number: string): string => `+${column} COLLATE BINARY = +CAST(${number} AS TEXT)`;
  const isNumber = `typeof(${column}) = 'text' AND +${column} = CAST(${column} AS NUMERIC)`;
  if (affinity === 'numeric')
    return `${isNumber} AND NOT (${spells(integer)} OR ${spells(real)} AND ${real} <> +CAST(${real} AS INTEGER))`;
  return `${isNumber} AND NOT (${spells(real)} OR ${spells(integer)} AND ${integer} = ${real})
    OR typeof(${column}) = 'integer' AND +${column} <> ${real}`;
}

type Query = (sql: string, args?: readonly SqlValue[]) => SqlValue[][];

interface AlteredColumn {
  readonly schema: string;
  readonly table: string;
  readonly column: string;
  /** The new CREATE TABLE statement. */
  readonly sql: string;
  readonly declaration: string;
  readonly before: TableLayout;
  readonly after: TableLayout;
}

export class ColumnRows {
  readonly #query: Query;
  readonly #altered: AlteredColumn;
  readonly #table: string;
  readonly #column: string;
  readonly #comparesDifferently: boolean;

  constructor(query: Query, altered: AlteredColumn) {
    this.#query = query;
    this.#altered = altered;
    this.#table = this.#qualified(altered.table);
    this.#column = quoted(altered.column);
    this.#comparesDifferently = altered.before.comparison !== altered.after.comparison;
  }

  /** Applies invariant 4. Call it before the schema changes, which decides how a stored integer is read. */
  verifyValuesStay(): void {
    const { table, after } = this.#altered;
    if (after.isGenerated) return;
    const [name, column] = [quoted(table), this.#column];
    const isNull = `typeof(${column}) = 'null'`;
    const absent = after.isNotNull ? this.#findRow(table, `WHERE ${isNull}`) : null;
    if (absent !== null) {
      const value = after.initial === null ? '…' : after.defaultExpression;
      const fill = `UPDATE ${name} SET ${column} = ${value} WHERE ${isNull}`;
      throw this.#refusal(
        absent,
        `NOT NULL constraint failed: ${table}.${this.#altered.column}`,
        'NOTNULL',
        fill,
      );
    }
    if (after.affinity === 'none') return;
    const changed = this.#findRow(table, `WHERE ${changedBy(after.affinity, column)}`);
    if (changed === null) return;
    const converted = `CAST(${column} AS ${after.affinity.toUpperCase()})`;
    const only =
      after.affinity === 'text' ? `typeof(${column}) = 'real'` : `+${column} = CAST(${column} AS NUMERIC)`;
    const convert = `UPDATE ${name} SET ${column} = ${converted} WHERE ${only}`;
    throw this.#refusal(changed, 'the new type would change its value', 'DATATYPE', convert);
  }

  /** Converts values to the new type, and rebuilds the indexes. */
  convert(): void {
    const { before, after } = this.#altered;
    // An UPDATE finds the old index entries only if they follow the new declaration.
    if (this.#comparesDifferently) this.#reindex();
    const isEveryRow =
      before.affinity !== after.affinity ||
      (this.#comparesDifferently && (after.isStrict || after.generatedColumns.length > 0));
    const types = (after.isStrict ? STRICT_TYPES : CONVERTED_TYPES)[after.affinity];
    if (!isEveryRow && (types.length === 0 || after.isGenerated)) return;
    this.#update(isEveryRow ? '1' : `typeof(${this.#column}) IN ('${types.join("', '")}')`);
    // An UPDATE recomputes every generated column, but maintains indexes only for the columns that it sets.
    if (after.isGenerated) this.#reindex();
  }

  /** Verifies the column's own CHECK constraints, and those of the table that the change may affect. */
  verifyChecks(): void {
    const { table, column, sql, declaration, after } = this.#altered;
    const affected = new Set([column, ...after.generatedColumns].map(foldName));
    const own = declarationOf(declaration)?.checks ?? [];
    const others = definitionOf(sql).checks.filter(({ names }) =>
      names.some((name) => affected.has(foldName(name))),
    );
    for (const expression of new Set([...own, ...others].map((check) => check.sql))) {
      const row = this.#findRow(table, `WHERE NOT (${expression})`);
      if (row !== null) throw this.#refusal(row, `CHECK constraint failed: ${expression}`, 'CHECK');
    }
  }

  /** Verifies the foreign keys that the column is part of, as a child or as a parent. */
  verifyForeignKeys(): void {
    const { schema, table, column } = this.#altered;
    const isAltered = (owner: string, names: readonly string[]): boolean =>
      isSameName(owner, table) && names.some((name) => isSameName(name, column));
    const keys = this.#query(
      `SELECT s.name, k."table", json_group_array(k."from" ORDER BY k.seq), json_group_array(k."to" ORDER BY k.seq)
         FROM ${schema}.sqlite_schema s, pragma_foreign_key_list(s.name, ?1) k
        WHERE s.type = 'table' AND ?2 COLLATE NOCASE IN (s.name, k."table") GROUP BY s.name, k.id`,
      [schema, table],
    );
    for (const key of keys) {
      const [child, parent, fromJson, toJson] = key.map(String) as [string, string, string, string];
      const from = JSON.parse(fromJson) as string[];
      const named = JSON.parse(toJson) as (string | null)[];
      const to = named[0] === null ? this.#primaryKey(parent) : (named as string[]);
      if (!isAltered(child, from) && !(this.#comparesDifferently && isAltered(parent, to))) continue;
      const row = this.#findOrphan(child, from, parent, to);
      if (row === null) continue;
      throw this.#refusal(row, `FOREIGN KEY constraint failed: no such row in ${parent}`, 'FOREIGNKEY');
    }
  }

  #assignment(): string {
    const { before, after } = this.#altered;
    if (after.isGenerated) return `${quoted(after.ordinaryColumn)} = ${quoted(after.ordinaryColumn)}`;
    const column = this.#column;
    // A REAL column stores 5.0 as the integer 5, and another type would read it as that.
    const integer = before.affinity === 'real' ? `CAST(${column} AS REAL)` : column;
    return `${column} = CASE typeof(${column}) WHEN 'integer' THEN ${integer} ELSE ${column} END`;
  }

  #update(condition: string): void {
    const update = `UPDATE OR ABORT ${this.#table} NOT INDEXED SET ${this.#assignment()} WHERE ${condition}`;
    let violation = this.#violationOf(update);
    if (violation === null) return;
    // SQLite does not report the row, so the table is bisected for it.
    const { table } = this.#altered;
    const key = this.#rowKey(table).join(', ');
    let first = 0;
    let count = Number(this.#query(`SELECT count(*) FROM ${this.#table}`)[0]?.[0]);
    while (count > 1) {
      const half = Math.floor(count / 2);
      const rows = `SELECT ${key} FROM ${this.#table} ORDER BY ${key} LIMIT ${half} OFFSET ${first}`;
      const found = this.#violationOf(`${update} AND (${key}) IN (${rows})`);
      violation = found ?? violation;
      if (found === null) first += half;
      count = found === null ? count - half : half;
    }
    throw this.#refusalFor(this.#findRow(table, `ORDER BY ${key}`, first), violation);
  }

  #reindex(): void {
    const violation = this.#violationOf(`REINDEX ${this.#table}`);
    if (violation !== null) throw this.#refusalFor(this.#findDuplicate(), violation);
  }

  /** Runs `sql`. Returns the error if a constraint fails; throws any other. */
  #violationOf(sql: string): SqlFailure | null {
    try {
      this.#query(sql);
      return null;
    } catch (error) {
      if (error instanceof SqlFailure && error.error.code === 'SQLITE_CONSTRAINT') return error;
      throw error;
    }
  }

  /** Describes a row that violates a unique index. Partial and expression indexes are not searched. */
  #findDuplicate(): string | null {
    const { schema, table } = this.#altered;
    const indexes = this.#query(
      `SELECT group_concat(printf('typeof("%w") <> ''null''', x.name), ' AND '),
              group_concat(printf('+"%w" COLLATE "%w"', x.name, x.coll))
         FROM pragma_index_list(?1, ?2) l, pragma_index_xinfo(l.name, ?2) x
        WHERE l."unique" AND NOT l.partial AND x.key GROUP BY l.name HAVING count(x.name) = count(*)`,
      [table, schema],
    );
    for (const [hasNoNull, columns] of indexes) {
      const row = this.#findRow(table, `WHERE ${hasNoNull} GROUP BY ${columns} HAVING count(*) > 1`);
      if (row !== null) return row;
    }
    return null;
  }

  #findOrphan(child: string, from: readonly string[], parent: string, to: readonly string[]): string | null {
    const values = from.map((name) => `${quoted(child)}.${quoted(name)}`);
    const hasNoNull = values.map((value) => `typeof(${value}) <> 'null'`).join(' AND ');
    const parentColumns = this.#query('SELECT 1 FROM pragma_table_xinfo(?1, ?2)', [
      parent,
      this.#altered.schema,
    ]);
    if (parentColumns.length === 0 || to.length !== from.length)
      return this.#findRow(child, `WHERE ${hasNoNull}`);
    const targets = to.map((name) => `"tidemark: parent".${quoted(name)}`);
    // As in SQLite's own lookup, only the parent's affinity and collation apply.
    const matches = targets.map((target, i) => `${target} = +${values[i]}`).join(' AND ');
    return this.#findRow(
      child,
      `LEFT JOIN ${this.#qualified(parent)} AS "tidemark: parent" ON ${matches} WHERE ${hasNoNull} AND typeof(${targets[0]}) = 'null'`,
    );
  }

  /** Describes a row that `clauses` select, by its key; null if there is none. */
  #findRow(table: string, clauses: string, offset = 0): string | null {
    const primaryKey = this.#primaryKey(table);
    const names = primaryKey.length > 0 ? primaryKey : [this.#rowidName(table)];
    const values = names.map(
      (name) => `CAST(substr(quote(${quoted(table)}.${quoted(name)}), 1, ${MAX_SHOWN_CHARACTERS}) AS BLOB)`,
    );
    const [row] = this.#query(
      `SELECT ${values.join(', ')} FROM ${this.#qualified(table)} NOT INDEXED ${clauses} LIMIT 1 OFFSET ${offset}`,
    );
    if (row === undefined) return null;
    const key = names.map((name, i) => `${name} = ${Buffer.from(row[i] as Uint8Array).toString()}`);
    return `the row of ${table} with ${key.join(' and ')}`;
  }

  /** Returns the quoted columns that identify a row and that the conversion does not change. */
  #rowKey(table: string): readonly string[] {
    return (this.#altered.after.hasRowid ? [this.#rowidName(table)] : this.#primaryKey(table)).map(quoted);
  }

  #primaryKey(table: string): readonly string[] {
    return this.#query('SELECT name FROM pragma_table_xinfo(?1, ?2) WHERE pk ORDER BY pk', [
      table,
      this.#altered.schema,
    ]).map(([name]) => String(name));
  }

  /** Returns a name for the rowid that no column shadows. */
  #rowidName(table: string): string {
    const taken = this.#query('SELECT lower(name) FROM pragma_table_xinfo(?1, ?2)', [
      table,
      this.#altered.schema,
    ]).flat();
    return ['rowid', '_rowid_'].find((name) => !taken.includes(name)) ?? 'oid';
  }

  #qualified(table: string): string {
    return `${this.#altered.schema}.${quoted(table)}`;
  }

  #refusalFor(row: string | null, { error }: SqlFailure): SqlFailure {
    return this.#refusal(row ?? 'a row', error.message, error.extendedCode?.split('_').at(-1) ?? 'DATATYPE');
  }

  /** `update` is a statement after which the rows would pass. */
  #refusal(row: string, why: string, constraint: string, update?: string): SqlFailure {
    const { table, column } = this.#altered;
    return failure('SQLITE_CONSTRAINT', `cannot alter column ${table}.${column} because of ${row}: ${why}`, {
      extendedCode: `SQLITE_CONSTRAINT_${constraint}`,
      nextStep: `Nothing was changed. Update or delete such rows, then run the statement again.${update === undefined ? '' : ` To change them all: ${update}`}`,
    });
  }
}
