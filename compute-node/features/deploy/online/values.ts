/** Finds out on which columns and random numbers an expression may depend. Only SQLite ever evaluates it. */
import { isVolatile } from '../../diff/volatile.ts';
import { foldName, isSameName } from '../../../engine/sql/names.ts';
import { keywordOf } from '../../../engine/sql/syntax.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import type { SqlTokens } from '../../../engine/sql/row-statements.ts';
import type { TracedColumn, TracedTable, TracedValue } from './traced-table.ts';

export const NULL_VALUE: TracedValue = {
  id: 'NULL',
  origin: null,
  computedBy: null,
  reads: [],
  isVolatile: false,
  draws: [],
};

export function defaultValue(defaultSql: string, affinity: string): TracedValue {
  if (/^NULL$/i.test(defaultSql)) return NULL_VALUE;
  return { ...dependenciesOf(undefined, tokensOf(defaultSql)), id: `DEFAULT ${defaultSql} AS ${affinity}` };
}

/** The caller gives the result its `id`. It also depends on the `others`. */
export function dependenciesOf(
  table: TracedTable | undefined,
  tokens: SqlTokens,
  ...others: readonly TracedValue[]
): TracedValue {
  const named = mentionsIn(tokens).flatMap((name) => (table && columnValue(table, name)) ?? []);
  const parts = [...named, ...others];
  const own = isVolatile(tokens) ? [tokens] : [];
  return {
    ...NULL_VALUE,
    reads: [...new Set(parts.flatMap(({ reads }) => reads))],
    draws: [...new Set([...own, ...parts.flatMap(({ draws }) => draws)])],
    isVolatile: own.length > 0 || parts.some((part) => part.isVolatile),
  };
}

/** Also knows generated columns. Returns undefined for any other name. */
export function columnValue(table: TracedTable, name: string): TracedValue | undefined {
  const known = table.target(name);
  if (known !== undefined || table.isVirtual) return known?.value;
  if (table.isHiddenRowid(name)) return { ...NULL_VALUE, id: `rowid of ${table.source}`, reads: ['rowid'] };
  const column = definitionOf(table.sql).columns.find((one) => isSameName(one.name, name));
  if (column === undefined) return undefined;
  const expression = column.generatedAs?.tokens ?? [];
  // Its own name can occur only as a function, a type or a keyword.
  const tokens = expression.filter(({ text }) => !isSameName(text, name));
  return { ...dependenciesOf(table, tokens), id: fingerprintOf(table, tokens) };
}

/** Returns the column that is the whole expression, if there is one. */
export function plainColumn(table: TracedTable, tokens: SqlTokens): TracedColumn | undefined {
  const isAlone = tokens.length === 1 || (tokens.length === 3 && keywordOf(tokens[1]) === '.');
  const [name] = mentionsIn(tokens);
  if (!isAlone || name === undefined || /^(?:NULL$|CURRENT_(?:TIME|DATE))/.test(keywordOf(tokens[0])))
    return undefined;
  return table.target(name);
}

/** Returns a text that is equal for the same expression over the same values, whatever their columns are named. */
export function fingerprintOf(table: TracedTable, tokens: SqlTokens): string {
  const words = tokens.flatMap((token, at) => {
    if (keywordOf(token) === '.' || keywordOf(tokens[at + 1]) === '.') return [];
    if (!mayBeColumn(tokens, at)) return token.kind === 'string' ? `'${token.text}` : foldName(token.text);
    return columnValue(table, token.text)?.id ?? foldName(token.text);
  });
  return words.join(' ');
}

/** Returns every name that may be a column. */
export function mentionsIn(tokens: SqlTokens): readonly string[] {
  return tokens.filter((_, at) => mayBeColumn(tokens, at)).map(({ text }) => text);
}

function mayBeColumn(tokens: SqlTokens, at: number): boolean {
  const kind = tokens[at]?.kind;
  if (['.', '('].includes(keywordOf(tokens[at + 1]))) return false;
  return kind === 'word' || kind === 'quoted' || (kind === 'string' && keywordOf(tokens[at - 1]) === '.');
}
