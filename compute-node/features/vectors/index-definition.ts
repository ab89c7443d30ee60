/**
 * Parses `CREATE INDEX … (libsql_vector_idx(column, 'option=value', …))`. A vector index is an ordinary
 * expression index. Its function cannot see the column's declared type, so Tidemark adds the options `dims`
 * and, unless the type is float32, `elements`. An index without `dims` was written by libSQL and is empty.
 */
import { indexDefinitionOf } from '../../engine/sql/index-definition.ts';
import { isSameName } from '../../engine/sql/names.ts';
import { closingOf, keywordOf } from '../../engine/sql/syntax.ts';
import type { Token } from '../../engine/sql/tokens.ts';
import { firstWords } from '../../engine/sql/words.ts';
import { TYPE_NUMBERS, type Vector, VECTOR_TYPES, vectorError, type VectorType } from './formats.ts';

export const INDEX_FUNCTION = 'libsql_vector_idx';
/** Spares other statements the lexer. */
const MENTION = new RegExp(INDEX_FUNCTION, 'i');

export type Metric = 'cosine' | 'l2';

/** What all vectors of an index have in common. */
export interface VectorShape {
  readonly type: VectorType;
  readonly dimensions: number;
}

export interface IndexDefinition {
  /** The schema name, or null if the index name is unqualified. */
  readonly schema: string | null;
  readonly name: string;
  readonly table: string;
  readonly column: string;
  readonly isUnique: boolean;
  readonly options: readonly string[];
  readonly metric: Metric;
  /** The shape that the options state, or null if they have no `dims`. */
  readonly shape: VectorShape | null;
  /** The text of the function call. */
  readonly expression: string;
  /** The offset of the call's closing parenthesis in the statement. */
  readonly optionsEnd: number;
  /** The condition of a partial index, or null. */
  readonly where: string | null;
}

/** Returns true if the statement creates an index whose key calls the function, in a valid way or not. */
export function createsVectorIndex(sql: string): boolean {
  if (firstWords(sql, 1)[0] !== 'CREATE' || !MENTION.test(sql)) return false;
  return indexDefinitionOf(sql)?.keys.some((key) => key.some((_, at) => isCallAt(key, at))) === true;
}

function isCallAt(key: readonly Token[], at: number): boolean {
  return isSameName(key[at]?.text ?? '', INDEX_FUNCTION) && keywordOf(key[at + 1]) === '(';
}

/**
 * Parses a CREATE INDEX statement whose syntax SQLite has accepted. Returns null if it is not a vector index,
 * and throws if it uses the function in another way than libSQL allows.
 */
export function parseVectorIndex(sql: string): IndexDefinition | null {
  const index = createsVectorIndex(sql) ? indexDefinitionOf(sql) : null;
  if (index === null) return null;
  const { schema, name, table, isUnique, where } = index;
  const [key = [], ...otherKeys] = index.keys;
  const callEnd = closingOf(key, 1);
  const after = key.slice(callEnd + 1).map(({ text }) => text.toUpperCase());
  if (after[0] === 'COLLATE') throw vectorError('vector index: collation in expression is forbidden');
  if (!isCallAt(key, 0) || otherKeys.length > 0 || !['', 'ASC', 'DESC'].includes(after.join(' ')))
    throw vectorError(
      `vector index: must contain exactly one column wrapped into the ${INDEX_FUNCTION} function`,
    );
  const isString = (token: Token): boolean => token.kind === 'string';
  const [column, ...rest] = key.slice(2, callEnd);
  if (column === undefined || isString(column) || (rest.length > 0 && keywordOf(rest[0]) !== ','))
    throw vectorError(`vector index: ${INDEX_FUNCTION} first argument must be a column token`);
  if (!rest.every((token, at) => (at % 2 === 0 ? keywordOf(token) === ',' : isString(token))))
    throw vectorError('vector index: all arguments after first must be strings');
  const options = rest.filter(isString).map(({ text }) => text);
  const optionsEnd = (key[callEnd] as Token).at;
  return {
    ...{ schema, name, table, isUnique, where },
    column: column.text,
    options,
    metric: optionValue(options, 'metric') === 'l2' ? 'l2' : 'cosine',
    shape: shapeInOptions(options),
    expression: sql.slice(key[0]?.at, optionsEnd + 1),
    optionsEnd,
  };
}

export function shapeInOptions(options: readonly string[]): VectorShape | null {
  const dimensions = optionValue(options, 'dims');
  if (dimensions === undefined) return null;
  const elements = optionValue(options, 'elements');
  return {
    type: VECTOR_TYPES.find((type) => type === elements) ?? 'float32',
    dimensions: Number(dimensions),
  };
}

/** Returns the arguments that state `shape`, each after a comma. */
export function shapeArguments({ type, dimensions }: VectorShape): string {
  return `, 'dims=${dimensions}'${type === 'float32' ? '' : `, 'elements=${type}'`}`;
}

/** Throws libSQL's error unless the vector fits the index. Mastra looks for its words. */
export function requireShape(
  { type, values }: Vector,
  shape: VectorShape,
  action: 'insert' | 'search',
): void {
  if (values.length !== shape.dimensions)
    throw vectorError(
      `vector index(${action}): dimensions are different: ${values.length} != ${shape.dimensions}`,
    );
  if (type === shape.type) return;
  throw vectorError(
    `vector index(${action}): vector type differs from column type: ${TYPE_NUMBERS[type]} != ${TYPE_NUMBERS[shape.type]} (${type} and ${shape.type})`,
  );
}

function optionValue(options: readonly string[], name: string): string | undefined {
  const option = options.findLast((text) => text.toLowerCase().startsWith(`${name}=`));
  return option?.slice(name.length + 1).toLowerCase();
}
