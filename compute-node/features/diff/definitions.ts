/** Compares and extends the CREATE statements in sqlite_schema. */
import { isSameName } from '../../engine/sql/names.ts';
import { namesIn } from '../../engine/sql/syntax.ts';
import { type ColumnDefinition, definitionOf } from '../../engine/sql/table-definition.ts';
import { tokensOf } from '../../engine/sql/tokens.ts';

/** Returns true if the texts differ only in spacing, comments, the case of words and the quoting of names. */
export function isSameSql(a: string, b: string): boolean {
  if (a === b) return true;
  const [left, right] = [tokensOf(a), tokensOf(b)];
  return (
    left.length === right.length &&
    left.every((token, index) => {
      const other = right[index] ?? token;
      if (token.kind === other.kind && token.kind !== 'quoted' && token.kind !== 'string')
        return isSameName(token.text, other.text);
      // ALTER TABLE turns double-quoted strings into single-quoted ones, but no name ever becomes a string.
      const quotes = [a[token.at], b[other.at]];
      const isNameAndString = quotes.includes("'") && quotes.some((quote) => quote !== "'" && quote !== '"');
      return token.text === other.text && !isNameAndString;
    })
  );
}

/** Returns the columns that `sql` adds to the table `base`, or null if it changes anything else. */
export function addedColumns(base: string, sql: string): readonly ColumnDefinition[] | null {
  const [before, after] = [definitionOf(base), definitionOf(sql)];
  const isKept =
    isSameSql(before.rest, after.rest) &&
    before.columns.every((column, index) => isSameSql(column.sql, after.columns[index]?.sql ?? ''));
  return isKept ? after.columns.slice(before.columns.length) : null;
}

/** Returns the table's definition after ALTER TABLE has added the columns. */
export function withColumns(createTable: string, added: readonly ColumnDefinition[]): string {
  const { rest } = definitionOf(createTable);
  const head = createTable.slice(0, createTable.length - rest.length);
  const list = added.map(({ sql }) => sql).join(', ');
  return rest.startsWith(')') ? `${head}, ${list}${rest}` : `${head}${list}, ${rest}`;
}

/** Returns true if `sql` contains the name. With `quote`, only a name in those quotes counts. */
export function mentions(sql: string, name: string, quote?: string): boolean {
  const tokens = tokensOf(sql).filter(({ at }) => quote === undefined || sql[at] === quote);
  return namesIn(tokens).some((other) => isSameName(other, name));
}
