/**
 * Finds the values that a schema's indexes turn into text. If one is a REAL, the entries depend on how many digits
 * the SQLite that wrote them prints.
 */
import { foldName, isSameName } from './names.ts';
import { closingOf, isName, keywordOf, listAt, namesIn, textOf } from './syntax.ts';
import { type ColumnDefinition, definitionOf, generatedBy } from './table-definition.ts';
import { type Token, tokensOf } from './tokens.ts';

export interface IndexedReals {
  /** Names the index in a message. */
  readonly index: string;
  readonly table: string;
  /** True if the table certainly has a rowid under that name. */
  readonly hasRowid: boolean;
  /** The expressions whose text matters. */
  readonly operands: readonly IndexedValue[];
}

/** An expression, with the condition for the rows in which an index computes it. */
export interface IndexedValue {
  readonly sql: string;
  readonly where: string;
}

export interface SchemaText {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly sql: string;
}

const TAKES_TEXT =
  /^(?:lower|upper|(?:octet_)?length|substr(?:ing)?|[lr]?trim|replace|instr|hex|quote|concat(?:_ws)?|like|glob|jsonb?_(?:array|object|quote|set|insert|replace))$/;
const FORMATS_TEXT = /%[^a-z%]*[sqwz]/i;
const TEXT_TYPE = /CHAR|CLOB|TEXT/i;
const MATCHES = /^(?:LIKE|GLOB|REGEXP|MATCH)$/;
/** What ends an operand of `||`, which binds more tightly than any of these. */
const WEAKER =
  /^(?:[-+*/%&|,<>=]|[<>!=]=|<[<>]|>>|AND|OR|NOT|IS|IN|BETWEEN|LIKE|GLOB|REGEXP|MATCH|ESCAPE|WHEN|THEN|ELSE|AS|ASC|DESC|FROM)$/;

/** Leaves out the indexes that cannot have such a value. */
export function indexedRealsOf(schema: readonly SchemaText[]): readonly IndexedReals[] {
  const tables = new Map(
    schema.flatMap(({ type, name, sql }) => (type === 'table' ? [[foldName(name), sql] as const] : [])),
  );
  return schema.flatMap(({ type, name, table, sql }) => {
    const tableSql = tables.get(foldName(table)) ?? '';
    if (type !== 'index' && !(type === 'table' && /\bUNIQUE\b/i.test(sql))) return [];
    const { columns } = definitionOf(tableSql);
    const parts = type === 'index' ? partsOfIndex(sql) : uniqueColumns(sql);
    const operands = parts.flatMap((part) =>
      operandsOf(part.sql, { sql: tableSql, columns }, new Set()).map((operand) => ({
        ...part,
        sql: operand,
      })),
    );
    const index = type === 'index' ? `index ${name}` : `a UNIQUE constraint of table ${name}`;
    return operands.length === 0 ? [] : [{ index, table, hasRowid: !/rowid/i.test(tableSql), operands }];
  });
}

interface Table {
  readonly sql: string;
  readonly columns: readonly ColumnDefinition[];
}

function partsOfIndex(sql: string): readonly IndexedValue[] {
  const tokens = tokensOf(sql);
  const { items, next } = listAt(tokens, tokens.map(keywordOf).indexOf('('));
  const where = next < tokens.length ? textOf(sql, tokens.slice(next + 1)) : '1';
  return [...items.map((key) => ({ sql: textOf(sql, key), where })), { sql: where, where: '1' }];
}

function uniqueColumns(sql: string): readonly IndexedValue[] {
  const { columns, rest } = definitionOf(sql);
  const tokens = tokensOf(rest);
  const listed = tokens.flatMap((token, at) =>
    keywordOf(token) === 'UNIQUE' ? namesIn(listAt(tokens, at + 1).items.flat()) : [],
  );
  return columns
    .filter((column) => hasWord(column, 'UNIQUE') || listed.some((name) => isSameName(name, column.name)))
    .map(({ spelling }) => ({ sql: spelling, where: '1' }));
}

/** Returns what the expression turns into text, also through the virtual columns that it names. */
function operandsOf(expression: string, table: Table, visited: Set<number>): readonly string[] {
  const { columns } = table;
  const tokens = tokensOf(expression);
  const indexOf = (name: string): number => columns.findIndex((column) => isSameName(column.name, name));
  const mayBeReal = (operand: readonly Token[]): boolean => {
    const [first, second] = operand;
    if (first === undefined) return false;
    if (second !== undefined) return !isTextCall(operand);
    if (first.kind === 'number') return !/^\d{1,15}$/.test(first.text);
    return first.kind !== 'string' && !isText(columns[indexOf(first.text)]);
  };
  const throughColumns = namesIn(tokens).flatMap((name) => {
    const index = indexOf(name);
    const column = columns[index];
    if (!column?.isGenerated || hasWord(column, 'STORED') || visited.has(index)) return [];
    visited.add(index);
    const value = generatedBy(table.sql, index);
    return operandsOf(isText(column) ? `(${value}) || ''` : value, table, visited);
  });
  const own = textsIn(tokens).filter(mayBeReal);
  return [...own.map((operand) => textOf(expression, operand)), ...throughColumns];
}

function isTextCall(tokens: readonly Token[]): boolean {
  const isCall = keywordOf(tokens[1]) === '(' && closingOf(tokens, 1) === tokens.length - 1;
  return isCall && TAKES_TEXT.test(foldName(tokens[0]?.text ?? ''));
}

/** Returns the operands of `||`, of LIKE and its kind, of a cast to text, and of the functions for text. */
function textsIn(tokens: readonly Token[]): readonly (readonly Token[])[] {
  const found: (readonly Token[])[] = [];
  let from = 0;
  for (let at = 0; at <= tokens.length; at += 1) {
    const word = keywordOf(tokens[at]);
    if (word === '(' || word === 'CASE') {
      const end = word === '(' ? closingOf(tokens, at) : endOfCase(tokens, at);
      found.push(...textsIn(tokens.slice(at + 1, end)), ...textArguments(tokens, at));
      at = end;
    } else if (at === tokens.length || word === '||' || WEAKER.test(word)) {
      const sides = [keywordOf(tokens[from - 1]), word === 'NOT' ? keywordOf(tokens[at + 1]) : word];
      if (sides.some((side) => side === '||' || MATCHES.test(side))) found.push(tokens.slice(from, at));
      from = at + 1;
    }
  }
  return found;
}

function endOfCase(tokens: readonly Token[], start: number): number {
  let at = start + 1;
  for (; at < tokens.length && keywordOf(tokens[at]) !== 'END'; at += 1)
    if (keywordOf(tokens[at]) === 'CASE') at = endOfCase(tokens, at);
  return at;
}

function textArguments(tokens: readonly Token[], open: number): readonly (readonly Token[])[] {
  const callee = tokens[open - 1];
  if (!isName(callee) || keywordOf(tokens[open]) !== '(') return [];
  const name = foldName(callee.text);
  const { items } = listAt(tokens, open);
  const [first = []] = items;
  if (name === 'printf' || name === 'format')
    return FORMATS_TEXT.test(first[0]?.text ?? '') ? items.slice(1) : [];
  if (name !== 'cast') return TAKES_TEXT.test(name) ? items : [];
  const as = first.map(keywordOf).lastIndexOf('AS');
  return first.slice(as + 1).some(({ text }) => TEXT_TYPE.test(text) || /BLOB/i.test(text))
    ? [first.slice(0, as)]
    : [];
}

function isText(column: ColumnDefinition | undefined): boolean {
  return TEXT_TYPE.test(column?.tokens[1]?.text ?? '');
}

function hasWord({ tokens }: ColumnDefinition, word: string): boolean {
  return tokens.some((token) => keywordOf(token) === word);
}
