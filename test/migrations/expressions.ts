/** Generates the expressions with which migrations compute values and choose rows. */
import type { SeededRandom } from '../support/seeded-random.ts';
import type { DataKind } from './applications.ts';
import { type Column, isStamp, type Table } from './schema.ts';

/** Returns SQL, given the SQL for each column's value. A statement and a map give different SQL for a column. */
export type Expression = (sqlOf: (column: Column) => string) => string;

/** In these templates, `?` stands for the column. */
const CONVERSIONS: Partial<Record<Column['kind'], readonly string[]>> = {
  text: ['upper(?)', "? || ' fig'", "replace(?, 'apple', 'plum')", "coalesce(?, 'lime')"],
  status: ["CASE ? WHEN 'new' THEN 'open' WHEN 'open' THEN 'done' ELSE ? END", 'upper(?)'],
  flag: ['1 - ?', 'NOT ?', 'coalesce(?, 1)'],
  integer: ['? * 100', '? + 1'],
  real: ['? * 100', 'round(?)'],
  blob: ['substr(?, 1, 2)'],
};

const DERIVATIONS: Readonly<Record<ValueClass, readonly (readonly [DataKind, string])[]>> = {
  text: [
    ['text', "replace(lower(?), ' ', '-')"],
    ['text', '?'],
    ['integer', 'length(?)'],
    ['flag', "? LIKE '%e%'"],
  ],
  number: [
    ['integer', 'CAST(? * 100 AS INTEGER)'],
    ['status', "CASE WHEN ? > 0 THEN 'done' ELSE 'new' END"],
    ['text', "'grape ' || ?"],
  ],
  blob: [['text', 'hex(?)']],
};

const CONDITIONS: Partial<Record<Column['kind'], readonly string[]>> = {
  serial: ['? % 2 = 0', '? > 2'],
  code: ["? < 'm'"],
  text: ["? LIKE '%apple%'", "? > 'g'"],
  status: ["? = 'new'", "? <> 'done'"],
  flag: ['?', '? = 0'],
  integer: ['? < 50'],
  real: ['? > 20'],
};

type ValueClass = 'text' | 'number' | 'blob';

export function expressionOf(template: string, column: Column): Expression {
  return (sqlOf) => template.replaceAll('?', () => sqlOf(column));
}

/** Returns the columns that expressions may read. Nothing is computed from a value that differs between runs. */
export function readable({ columns }: Table): Column[] {
  return columns.filter(({ kind }) => kind !== 'vector' && !isStamp(kind));
}

export function convertible(table: Table): Column[] {
  return table.columns.filter(({ id, kind }) => kind in CONVERSIONS && !table.identity.includes(id));
}

/** Returns a new value for a convertible column, computed from its old one. */
export function randomConversion(random: SeededRandom, column: Column): Expression {
  return expressionOf(random.pick(CONVERSIONS[column.kind]!), column);
}

/** Returns a value for a new column, computed from `source`. */
export function randomDerivation(
  random: SeededRandom,
  source: Column,
): { kind: DataKind; value: Expression } {
  const isText = ['text', 'status', 'code'].includes(source.kind);
  const [kind, template] = random.pick(
    DERIVATIONS[isText ? 'text' : source.kind === 'blob' ? 'blob' : 'number'],
  );
  return { kind, value: expressionOf(template, source) };
}

export function randomCondition(random: SeededRandom, table: Table): Expression {
  const column = random.pick(readable(table));
  const aboutNull = column.isRequired ? [] : ['? IS NULL'];
  return expressionOf(random.pick([...(CONDITIONS[column.kind] ?? ['? IS NOT NULL']), ...aboutNull]), column);
}
