/** Reads and compares the CREATE statements in sqlite_schema. */
import { isSameName } from '../engine/sql/names.ts';
import { type Token, tokensOf } from '../engine/sql/tokens.ts';

export interface ColumnDefinition {
  readonly name: string;
  /** The name as it is written, with its quotes. */
  readonly spelling: string;
  readonly sql: string;
}

export interface TableDefinition {
  /** All columns, including generated ones. */
  readonly columns: readonly ColumnDefinition[];
  /** The table constraints and options, such as STRICT. */
  readonly rest: string;
}

const TABLE_CONSTRAINT = /^(?:constraint|primary|unique|check|foreign)$/i;

export function definitionOf(createTable: string): TableDefinition {
  const columns: ColumnDefinition[] = [];
  let depth = 0;
  let own: Token[] = [];
  for (const token of tokensOf(createTable)) {
    const sign = token.kind === 'other' ? token.text : '';
    const [first] = own;
    if (depth === 1 && first === undefined && token.kind === 'word' && TABLE_CONSTRAINT.test(token.text))
      return { columns, rest: createTable.slice(token.at) };
    if (depth === 1 && first !== undefined && (sign === ',' || sign === ')')) {
      const spelling = createTable.slice(first.at, first.end);
      columns.push({ name: first.text, spelling, sql: createTable.slice(first.at, own.at(-1)?.end) });
      own = [];
      if (sign === ')') return { columns, rest: createTable.slice(token.at) };
      continue;
    }
    if (depth > 0) own.push(token);
    if (sign === '(') depth += 1;
    if (sign === ')') depth -= 1;
  }
  return { columns, rest: '' };
}

/** Returns true if the texts differ only in spacing, comments, the case of words and the quoting of names. */
export function isSameSql(a: string, b: string): boolean {
  if (a === b) return true;
  const [left, right] = [tokensOf(a), tokensOf(b)];
  return (
    left.length === right.length &&
    left.every((token, index) => {
      const other = right[index] ?? token;
      if (token.kind === 'word' && other.kind === 'word') return isSameName(token.text, other.text);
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
  return tokensOf(sql).some(({ kind, text, at }) => {
    if (quote === undefined ? sql[at] === "'" : sql[at] !== quote) return false;
    // The tokenizer reads `a-b` as one word, for the names of volumes.
    return (kind === 'word' ? text.split('-') : [text]).some((word) => isSameName(word, name));
  });
}
