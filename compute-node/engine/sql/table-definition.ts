/** Reads a CREATE TABLE statement as sqlite_schema stores it. */
import { TidemarkError } from '../../../src/base/errors.ts';
import { closingOf, isName, keywordOf, listAt, namesIn, outsideParentheses, textOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';

export interface ColumnDefinition {
  readonly name: string;
  /** The name as it is written, with its quotes. */
  readonly spelling: string;
  readonly sql: string;
  /** The tokens of the declaration, beginning with the name. */
  readonly tokens: readonly Token[];
  readonly isGenerated: boolean;
}

export interface TableDefinition {
  /** All columns, including generated ones. */
  readonly columns: readonly ColumnDefinition[];
  /** The text after the columns: the table constraints, the closing parenthesis and options such as STRICT. */
  readonly rest: string;
}

export interface CheckConstraint {
  readonly expression: string;
  /** Every text in the expression that may be a name. */
  readonly names: readonly string[];
}

const TABLE_CONSTRAINTS: ReadonlySet<string> = new Set([
  'CONSTRAINT',
  'PRIMARY',
  'UNIQUE',
  'CHECK',
  'FOREIGN',
]);
const CONSTANT_WORD = /^(?:NULL|TRUE|FALSE|CURRENT_(?:DATE|TIME|TIMESTAMP))$/;

export function definitionOf(createTable: string): TableDefinition {
  const all = tokensOf(createTable);
  const open = all.findIndex((token) => keywordOf(token) === '(');
  if (open < 0) return { columns: [], rest: '' };
  const { items, next } = listAt(all, open);
  const columns: ColumnDefinition[] = [];
  for (const tokens of items) {
    const [first] = tokens;
    if (first === undefined) continue;
    if (TABLE_CONSTRAINTS.has(keywordOf(first))) return { columns, rest: createTable.slice(first.at) };
    columns.push({
      name: first.text,
      spelling: textOf(createTable, [first]),
      sql: textOf(createTable, tokens),
      tokens,
      isGenerated: outsideParentheses(tokens).some((token) => keywordOf(token) === 'AS'),
    });
  }
  return { columns, rest: createTable.slice(all[next - 1]?.at ?? createTable.length) };
}

/**
 * Throws unless the definition has the columns that `pragma_table_xinfo` lists. Code that acted on a misread
 * definition could lose a column.
 */
export function verifyColumnNames(table: string, createTable: string, names: readonly string[]): void {
  const { columns } = definitionOf(createTable);
  if (columns.length === names.length && columns.every(({ name }, at) => name === names[at])) return;
  throw new TidemarkError(
    'UNSUPPORTED',
    `the definition of table '${table}' cannot be read: its columns are ${JSON.stringify(names)}, but its text seems to declare ${JSON.stringify(columns.map(({ name }) => name))}`,
    { nextStep: 'Rebuild the table with its column names in double quotes, and report this as a bug.' },
  );
}

/** Replaces the declaration of the column at `index`. */
export function replaceColumn(createTable: string, index: number, declaration: string): string {
  const tokens = definitionOf(createTable).columns[index]?.tokens ?? [];
  return `${createTable.slice(0, tokens[0]?.at)}${declaration}${createTable.slice(tokens.at(-1)?.end)}`;
}

/** Returns the expression of the generated column at `index`. */
export function generatedBy(createTable: string, index: number): string {
  const tokens = definitionOf(createTable).columns[index]?.tokens ?? [];
  const outside = outsideParentheses(tokens);
  const open = tokens.findIndex((token) => keywordOf(token) === 'AS' && outside.includes(token)) + 1;
  return textOf(createTable, tokens.slice(open + 1, closingOf(tokens, open)));
}

/** Returns the number of columns in the key of a WITHOUT ROWID table, or 0 for a table with rowids. */
export function clusteredKeyLength(createTable: string): number {
  const outside = outsideParentheses(tokensOf(createTable)).map(keywordOf);
  if (!outside.includes('WITHOUT', 3)) return 0;
  const rest = tokensOf(definitionOf(createTable).rest);
  const primary = rest.findIndex((token) => keywordOf(token) === 'PRIMARY');
  return primary < 0 ? 1 : listAt(rest, primary + 2).items.length;
}

/** Returns the CHECK constraints in a CREATE TABLE statement or in a column's declaration. */
export function checksOf(sql: string): readonly CheckConstraint[] {
  const tokens = tokensOf(sql);
  return tokens.flatMap((token, at) => {
    if (keywordOf(token) !== 'CHECK') return [];
    const inside = tokens.slice(at + 2, closingOf(tokens, at + 1));
    return [{ expression: textOf(sql, inside), names: namesIn(inside) }];
  });
}

/** Returns the parent table of each foreign key, with the parent's columns if the key names them. */
export function referencesOf(
  createTable: string,
): readonly { readonly table: string; readonly columns: readonly string[] }[] {
  const tokens = tokensOf(createTable);
  return tokens.flatMap((token, at) => {
    if (keywordOf(token) !== 'REFERENCES') return [];
    const items = keywordOf(tokens[at + 2]) === '(' ? listAt(tokens, at + 2).items : [];
    return [{ table: tokens[at + 1]?.text ?? '', columns: items.map(([name]) => name?.text ?? '') }];
  });
}

/**
 * Returns the text that a column's DEFAULT stands for, or null if it is not a text. SQLite reads a name there, as
 * in `DEFAULT active`, as a string.
 */
export function defaultText(defaultSql: string): string | null {
  const [token, next] = tokensOf(defaultSql);
  return isName(token) && next === undefined && !CONSTANT_WORD.test(keywordOf(token)) ? token.text : null;
}
