/**
 * Finds the values that a schema's indexes turn into text. If one is a REAL, the entries depend on how many digits
 * the SQLite that wrote them prints.
 */
import { foldName, isSameName } from './names.ts';
import { isName, keywordOf, listAt, namesIn, nestingOf, textOf } from './syntax.ts';
import { type ColumnDefinition, definitionOf, generatedBy } from './table-definition.ts';
import { type Token, tokensOf } from './tokens.ts';

export interface IndexedTexts {
  /** Names the index in a message. */
  readonly index: string;
  readonly table: string;
  /** The expressions whose text matters, each with the condition for the rows in which it does. */
  readonly operands: readonly { readonly sql: string; readonly where: string }[];
}

export interface SchemaEntry {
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

/** Leaves out the indexes that cannot have the text of a REAL. */
export function indexedTextsOf(schema: readonly SchemaEntry[]): readonly IndexedTexts[] {
  const tables = new Map(schema.flatMap(({ type, name, sql }) => (type === 'table' ? [[foldName(name), sql] as const] : [])));
  return schema.flatMap(({ type, name, table, sql }) => {
    const tableSql = tables.get(foldName(table)) ?? '';
    if (type !== 'index' && !(type === 'table' && /\bUNIQUE\b/i.test(sql))) return [];
    const operands = (type === 'index' ? partsOfIndex(sql) : uniqueColumns(sql)).flatMap(({ expression, where }) =>
      convertedIn(expression, tableSql, new Set()).map((operand) => ({ sql: operand, where })),
    );
    const index = type === 'index' ? `index ${name}` : `a UNIQUE constraint of table ${name}`;
    return operands.length === 0 ? [] : [{ index, table, operands }];
  });
}

interface Part {
  readonly expression: string;
  readonly where: string;
}

function partsOfIndex(sql: string): readonly Part[] {
  const tokens = tokensOf(sql);
  const { items, next } = listAt(tokens, tokens.map(keywordOf).indexOf('('));
  const where = next < tokens.length ? textOf(sql, tokens.slice(next + 1)) : '1';
  return [...items.map((key) => ({ expression: textOf(sql, key), where })), { expression: where, where: '1' }];
}

function uniqueColumns(sql: string): readonly Part[] {
  const { columns, rest } = definitionOf(sql);
  const tokens = tokensOf(rest);
  const listed = tokens.flatMap((token, at) => (keywordOf(token) === 'UNIQUE' ? namesIn(listAt(tokens, at + 1).items.flat()) : []));
  return columns
    .filter((column) => hasWord(column, 'UNIQUE') || listed.some((name) => isSameName(name, column.name)))
    .map(({ spelling }) => ({ expression: spelling, where: '1' }));
}

/** Returns what the expression turns into text, also through the virtual columns that it names. */
function convertedIn(expression: string, tableSql: string, visited: Set<number>): readonly string[] {
  const { columns } = definitionOf(tableSql);
  const tokens = tokensOf(expression);
  const indexOf = (name: string): number => columns.findIndex((column) => isSameName(column.name, name));
  const mayBeReal = (operand: readonly Token[]): boolean => {
    const [first, second] = operand;
    if (first === undefined) return false;
    if (second !== undefined) return !(keywordOf(second) === '(' && TAKES_TEXT.test(foldName(first.text)) && operand.length === listAt(operand, 1).next);
    if (first.kind === 'number') return !/^\d{1,15}$/.test(first.text);
    return first.kind !== 'string' && !isText(columns[indexOf(first.text)]);
  };
  const throughColumns = namesIn(tokens).flatMap((name) => {
    const at = indexOf(name);
    const column = columns[at];
    if (!column?.isGenerated || hasWord(column, 'STORED') || visited.has(at)) return [];
    visited.add(at);
    const value = generatedBy(tableSql, at);
    return convertedIn(isText(column) ? `(${value}) || ''` : value, tableSql, visited);
  });
  return [...operandsIn(tokens).filter(mayBeReal).map((operand) => textOf(expression, operand)), ...throughColumns];
}

/** Returns the operands of `||`, of LIKE and its kind, of a cast to text, and of the functions for text. */
function operandsIn(tokens: readonly Token[]): readonly (readonly Token[])[] {
  const found: (readonly Token[])[] = [];
  let [from, openedAt, depth] = [0, 0, 0];
  for (let at = 0; at <= tokens.length; at += 1) {
    const token = tokens[at];
    const word = keywordOf(token);
    const nesting = token === undefined ? 0 : nestingOf(token) || Number(word === 'CASE') || -Number(word === 'END' && keywordOf(tokens[openedAt]) === 'CASE' && depth > 0);
    if (depth === 0 && nesting > 0) openedAt = at;
    if (word !== 'CASE' || depth === 0 || keywordOf(tokens[openedAt]) === 'CASE') depth += nesting;
    if (depth === 0 && nesting < 0) found.push(...operandsIn(tokens.slice(openedAt + 1, at)), ...textArguments(tokens, openedAt));
    if (depth > 0 || (token !== undefined && word !== '||' && !WEAKER.test(word))) continue;
    const after = word === 'NOT' ? keywordOf(tokens[at + 1]) : word;
    if ([keywordOf(tokens[from - 1]), after].some((each) => each === '||' || MATCHES.test(each))) found.push(tokens.slice(from, at));
    from = at + 1;
  }
  return found;
}

function textArguments(tokens: readonly Token[], open: number): readonly (readonly Token[])[] {
  const callee = tokens[open - 1];
  if (!isName(callee) || keywordOf(tokens[open]) !== '(') return [];
  const name = foldName(callee.text);
  const { items } = listAt(tokens, open);
  const [first = []] = items;
  if (name === 'printf' || name === 'format') return FORMATS_TEXT.test(first[0]?.text ?? '') ? items.slice(1) : [];
  if (name !== 'cast') return TAKES_TEXT.test(name) ? items : [];
  const as = first.map(keywordOf).lastIndexOf('AS');
  return first.slice(as + 1).some(({ text }) => TEXT_TYPE.test(text) || /BLOB/i.test(text)) ? [first.slice(0, as)] : [];
}

function isText(column: ColumnDefinition | undefined): boolean {
  return TEXT_TYPE.test(column?.tokens[1]?.text ?? '');
}

function hasWord({ tokens }: ColumnDefinition, word: string): boolean {
  return tokens.some((token) => keywordOf(token) === word);
}
