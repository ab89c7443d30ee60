/** Reads what statements do, as evidence that a file or a part of it repeats or undoes another. */
import {
  foldName,
  hasKeyword,
  indexCommandOf,
  isTemporary,
  keywordOf,
  literalsOf,
  namesIn,
  type RowStatement,
  rowStatementOf,
  type SchemaStatement,
  schemaStatementOf,
  simpleSelectOf,
  statementsIn,
  statementTokens,
  verbOf,
} from '../../../../compute-node/engine/sql/api.ts';

export interface Effect {
  readonly sql: string;
  /** Adding a column counts as CREATE, and dropping one as DROP. */
  readonly verb: string;
  /** The object or the column that the statement changes. All names are in lower case. */
  readonly target: string;
  /** The same, except that a column is replaced by its table. */
  readonly table: string;
  /** The columns that an UPDATE may set. For other statements, it has the target. */
  readonly changed: readonly string[];
  readonly names: ReadonlySet<string>;
  /** Null unless the statement changes the schema. */
  readonly schema: SchemaStatement | null;
  /** Null unless the statement writes rows. */
  readonly rows: RowStatement | null;
}

/** Leaves out the statements that change neither the schema nor rows. */
export function effectsOf(script: string): readonly Effect[] {
  return [...statementsIn(script)].flatMap(({ sql }) => {
    const verb = verbOf(sql);
    if (!/^(?:CREATE|ALTER|DROP|INSERT|REPLACE|UPDATE|DELETE)$/.test(verb)) return [];
    const tokens = statementTokens(sql);
    const [schema, rows] = [schemaStatementOf(sql), rowStatementOf(tokens)];
    const table = foldName(schema?.name ?? rows?.table ?? '');
    const change = columnChangeOf(schema) ?? { verb, target: table };
    const assigned = rows?.verb === 'UPDATE' ? rows.assignments.map(({ column }) => foldName(column)) : null;
    const names = new Set(namesIn(tokens).map(foldName));
    return { sql, ...change, table, changed: assigned ?? [change.target], names, schema, rows };
  });
}

function columnChangeOf(schema: SchemaStatement | null): Pick<Effect, 'verb' | 'target'> | null {
  const alteration = schema?.alteration;
  if (alteration?.kind === 'add-column')
    return { verb: 'CREATE', target: foldName(alteration.declaration.name) };
  return alteration?.kind === 'drop-column' ? { verb: 'DROP', target: foldName(alteration.column) } : null;
}

/** Returns true for a statement such as DROP TABLE. */
export function isStatement(
  { schema }: Effect,
  verb: SchemaStatement['verb'],
  type: SchemaStatement['type'],
): boolean {
  return schema?.verb === verb && schema.type === type;
}

/** Returns true for an INSERT that adds nothing when it runs again. */
export function isRepeatable({ rows }: Effect): boolean {
  return rows?.verb === 'INSERT' && (rows.conflictAction === 'IGNORE' || indexCommandOf(rows) !== null);
}

/** Returns true for an INSERT of listed rows, which adds them each time that it runs. */
export function addsRows(effect: Effect): boolean {
  const { sql, rows } = effect;
  if (rows?.verb !== 'INSERT' || rows.conflictAction !== null || rows.hasUpsert) return false;
  return !hasKeyword(sql, 'SELECT') && !isRepeatable(effect);
}

/** Returns true for an UPDATE that sets one column to a whole number, a string, NULL, TRUE or FALSE. */
export function setsConstant({ rows }: Effect): boolean {
  const [first, another] = rows?.assignments ?? [];
  const [value, more] = first?.value ?? [];
  if (value === undefined || more !== undefined || another !== undefined || !rows?.isRowByRow) return false;
  return (
    value.kind === 'string' || (value.kind !== 'quoted' && /^(?:\d+|NULL|TRUE|FALSE)$/i.test(value.text))
  );
}

/** Returns true for an INSERT that takes unchanged columns from all rows of one table. */
export function copiesColumns({ verb, rows }: Effect): boolean {
  const select = verb === 'INSERT' && rows?.hasUpsert === false ? simpleSelectOf(rows.query) : null;
  if (select === null || select.where.length > 0) return false;
  return select.results.every(([first, more]) => more === undefined && first?.kind !== 'string');
}

export function writesRows({ verb }: Effect): boolean {
  return /^(?:INSERT|REPLACE|UPDATE|DELETE)$/.test(verb);
}

export function destroys({ verb }: Effect): boolean {
  return /^(?:UPDATE|DELETE|DROP)$/.test(verb);
}

/** Returns true if a statement drops what an earlier one has created, or deletes where one has inserted. */
export function undoes(effect: Effect | undefined, earlier: readonly Effect[]): boolean {
  const opposite = effect?.verb === 'DROP' ? 'CREATE' : effect?.verb === 'DELETE' ? 'INSERT' : null;
  return earlier.some(({ verb, target }) => verb === opposite && target === effect?.target);
}

/** Returns true if a later statement changes what an earlier one has changed, unless that only served another. */
export function reverses(later: readonly Effect[], earlier: readonly Effect[]): boolean {
  const serves = ({ target, table }: Effect, old: Effect): boolean => {
    if (!old.names.has(target)) return false;
    if (old.table !== table) return writesRows(old) || (old.names.has('table') && old.names.has('select'));
    if (old.schema?.verb === 'CREATE' && isTemporary(old.schema)) return true;
    return old.verb === 'UPDATE' && ![table, ...old.changed].includes(target);
  };
  const meets = (one: Effect, old: Effect): boolean => {
    if (old.verb === 'CREATE') return one.verb === 'DROP' && [old.target, old.table].includes(one.target);
    const key = keyOf(one);
    if (old.verb === 'INSERT' && key !== null && !literalsOf(old.sql).includes(key)) return false;
    return old.names.has(one.table) && old.changed.some((name) => one.names.has(name));
  };
  return later.some(
    (one) => earlier.some((old) => meets(one, old)) && !earlier.some((old) => serves(one, old)),
  );
}

/** Returns the first string of the WHERE clause, if the rows must equal it or be in a list that it begins. */
function keyOf({ rows }: Effect): string | null {
  const where = rows?.where ?? [];
  const at = where.findIndex(({ kind }) => kind === 'string');
  const [second, last] = [keywordOf(where[at - 2]), keywordOf(where[at - 1])];
  const isKey = last === '=' || last === '==' || (second === 'IN' && last === '(');
  return isKey ? (where[at]?.text ?? null) : null;
}
