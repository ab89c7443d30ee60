/**
 * Reads a CREATE TABLE statement as sqlite_schema stores it. It is for what no PRAGMA reports, and for definitions
 * that no connection has loaded. Ask `pragma_table_xinfo` for types and defaults.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { statementTokens } from './script.ts';
import { isName, keywordOf, namesIn, splitAtCommas, textOf } from './syntax.ts';
import { TokenReader } from './token-reader.ts';
import { type Token, tokenAt, tokensOf } from './tokens.ts';
import { foldName } from './names.ts';

/** The constraints of one column, or of a whole table with its columns. */
export interface DeclaredConstraints {
  readonly checks: readonly Expression[];
  readonly references: readonly ParentKey[];
  /** The action of each ON CONFLICT clause, such as REPLACE. */
  readonly conflictActions: readonly string[];
  /** The number of columns that the PRIMARY KEY lists, or 0 without one. */
  readonly keyLength: number;
  readonly isAutoincrement: boolean;
}

export interface Expression {
  readonly sql: string;
  readonly tokens: readonly Token[];
  /** Every text in it that may be a name. */
  readonly names: readonly string[];
}

/** The parent of a foreign key. */
export interface ParentKey {
  readonly table: string;
  /** Empty if the key names none. */
  readonly columns: readonly string[];
}

export interface ColumnDefinition extends DeclaredConstraints {
  readonly name: string;
  /** The name as it is written, with its quotes. */
  readonly spelling: string;
  readonly sql: string;
  /** The tokens of the declaration, beginning with the name. */
  readonly tokens: readonly Token[];
  readonly hasDefault: boolean;
  /** The name after COLLATE, or null. */
  readonly collation: string | null;
  readonly isGenerated: boolean;
  /** Null unless the column is generated. */
  readonly generatedAs: Expression | null;
  /** True for a generated column that is STORED. */
  readonly isStored: boolean;
}

export interface TableDefinition extends DeclaredConstraints {
  /** All columns, including generated ones. */
  readonly columns: readonly ColumnDefinition[];
  /** The text after the columns: the table constraints, the closing parenthesis and options such as STRICT. */
  readonly rest: string;
  readonly hasRowid: boolean;
  readonly isStrict: boolean;
}

type Clauses = Omit<ColumnDefinition, 'name' | 'spelling' | 'sql' | 'tokens'>;

const TABLE_CONSTRAINTS: ReadonlySet<string> = new Set([
  'CONSTRAINT',
  'PRIMARY',
  'UNIQUE',
  'CHECK',
  'FOREIGN',
]);
const CONSTANT_WORD = /^(?:NULL|TRUE|FALSE|CURRENT_(?:DATE|TIME|TIMESTAMP))$/;

export function definitionOf(createTable: string): TableDefinition {
  const tokens = statementTokens(createTable);
  const reader = new TokenReader(tokens);
  reader.until(() => reader.peek() === '(');
  const list = reader.group();
  const closing = list === null ? undefined : tokens[reader.at - 1];
  const items = splitAtCommas(list ?? []);
  const options = reader.rest().map(keywordOf);
  const found = items.findIndex(([first]) => TABLE_CONSTRAINTS.has(keywordOf(first)));
  const columnCount = found < 0 ? items.length : found;
  const columns = items.slice(0, columnCount).flatMap((item) => columnOf(createTable, item) ?? []);
  const ofTable = items.slice(columnCount).flat();
  const all = [...columns, clausesOf(createTable, ofTable)];
  return {
    columns,
    rest: createTable.slice((ofTable[0] ?? closing)?.at ?? createTable.length),
    hasRowid: !options.includes('WITHOUT'),
    isStrict: options.includes('STRICT'),
    checks: all.flatMap(({ checks }) => checks),
    references: all.flatMap(({ references }) => references),
    conflictActions: all.flatMap(({ conflictActions }) => conflictActions),
    keyLength: Math.max(...all.map(({ keyLength }) => keyLength)),
    isAutoincrement: all.some(({ isAutoincrement }) => isAutoincrement),
  };
}

/** Reads a column's declaration, whose `tokens` are in `sql`. Returns null unless it begins with a name. */
export function columnOf(sql: string, tokens: readonly Token[]): ColumnDefinition | null {
  const [name, ...clauses] = tokens;
  if (!isName(name)) return null;
  const texts = { name: name.text, spelling: textOf(sql, [name]), sql: textOf(sql, tokens) };
  return { ...texts, tokens, ...clausesOf(sql, clauses) };
}

/** Reads a declaration that stands alone. */
export function declarationOf(sql: string): ColumnDefinition | null {
  return columnOf(sql, tokensOf(sql));
}

/** Every clause begins with a reserved word, so no type and no name is mistaken for one. */
function clausesOf(sql: string, tokens: readonly Token[]): Clauses {
  const reader = new TokenReader(tokens);
  const expression = (): Expression => {
    const inside = reader.group() ?? [];
    return { sql: textOf(sql, inside), tokens: inside, names: namesIn(inside) };
  };
  const checks: Expression[] = [];
  const references: ParentKey[] = [];
  const conflictActions: string[] = [];
  let generatedAs: Expression | null = null;
  let collation: string | null = null;
  let keyLength = 0;
  let hasDefault = false;
  let isStored = false;
  while (!reader.isAtEnd) {
    if (reader.take('CHECK')) checks.push(expression());
    else if (reader.take('REFERENCES'))
      references.push({ table: reader.name() ?? '', columns: reader.names() ?? [] });
    else if (reader.take('ON', 'CONFLICT')) conflictActions.push(reader.peek());
    else if (reader.take('PRIMARY', 'KEY')) keyLength = reader.names()?.length ?? 1;
    else if (reader.take('COLLATE')) collation = reader.name();
    else if (reader.take('DEFAULT')) hasDefault = true;
    else if (reader.take('AS')) {
      generatedAs = expression();
      isStored = reader.take('STORED');
    }
    // SET DEFAULT is the action of a foreign key.
    else if (!reader.take('SET', 'DEFAULT')) reader.skip();
  }
  return {
    ...{ checks, references, conflictActions, keyLength, hasDefault, collation, generatedAs, isStored },
    isGenerated: generatedAs !== null,
    // A table's PRIMARY KEY has this word inside its parentheses.
    isAutoincrement: tokens.some((token) => keywordOf(token) === 'AUTOINCREMENT'),
  };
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

/** It stays in a definition, where the owner of the volume finds it. */
export const WAS_UNIQUE = '/* was UNIQUE, until another version of SQLite computed equal keys */';

/** Replaces each UNIQUE constraint on exactly these columns, whose names are folded, by a CHECK that always holds. */
export function withoutUniqueOn(createTable: string, columns: readonly string[]): string {
  const table = new TokenReader(statementTokens(createTable));
  table.until(() => table.peek() === '(');
  const spans: (readonly [number, number])[] = [];
  for (const item of splitAtCommas(table.group() ?? [])) {
    const reader = new TokenReader(item);
    while (!reader.isAtEnd) {
      const first = item[reader.at] as Token;
      if (!reader.take('UNIQUE')) {
        reader.skip();
        continue;
      }
      const names = reader.names() ?? [item[0]?.text ?? ''];
      if (reader.take('ON', 'CONFLICT')) reader.skip();
      if (JSON.stringify(names.map(foldName)) === JSON.stringify(columns))
        spans.push([first.at, (item[reader.at - 1] as Token).end]);
    }
  }
  return spans.reduceRight(
    (sql, [at, end]) => `${sql.slice(0, at)}CHECK (1) ${WAS_UNIQUE}${sql.slice(end)}`,
    createTable,
  );
}

/** Returns the expression of the generated column at `index`. */
export function generatedBy(createTable: string, index: number): string {
  return definitionOf(createTable).columns[index]?.generatedAs?.sql ?? '';
}

/** Returns the statement that creates the same table in the temporary schema. */
export function asTemporary(createTable: string): string {
  const table = tokenAt(createTable, tokenAt(createTable, 0).end);
  return keywordOf(table) === 'TABLE' ? `CREATE TEMP ${createTable.slice(table.at)}` : createTable;
}

/**
 * Returns the text that a column's DEFAULT stands for, or null if it is not a text. SQLite reads a name there, as
 * in `DEFAULT active`, as a string.
 */
export function defaultText(defaultSql: string): string | null {
  const [token, next] = tokensOf(defaultSql);
  return isName(token) && next === undefined && !CONSTANT_WORD.test(keywordOf(token)) ? token.text : null;
}

/**
 * Formats a DEFAULT for a declaration. SQLite reports it without parentheses, which a bare word must not have
 * and anything longer needs.
 */
export function asDefault(expression: string): string {
  const tokens = tokensOf(expression);
  return tokens.length === 1 ? textOf(expression, tokens) : `(${expression}\n)`;
}
