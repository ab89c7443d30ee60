/**
 * Decides how each virtual table of the standby follows. This file calls them indexes, because that is what the
 * available modules, FTS5 and R-tree, provide.
 *
 * Shadow tables are copied only while they are equal on both sides, and are computed from the same rows by the same
 * triggers. Any other index is maintained by the standby.
 */
import type { Schema, SchemaObject } from '../../diff/schema.ts';
import { foldName, isSameName, quoted } from '../../../engine/sql/names.ts';
import { isName, keywordOf, listAt, namesIn, namesOf } from '../../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../../engine/sql/tokens.ts';
import { tokensIn } from '../../../engine/sql/trigger-definition.ts';
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import { columnNames, findTable, virtualTables } from './inspect.ts';
import { cannotFollow, hasName, ownOption } from './sql.ts';
import { copiedColumn, type FollowedTable } from './table-plan.ts';
import { type Trigger, tempTrigger, triggersOf, writes } from './trigger-syntax.ts';

export interface PlannedIndex {
  readonly name: string;
  readonly module: string;
  /**
   * How the index follows:
   * - shadow-tables: the applier copies its shadow tables.
   * - rows: the applier writes the rows that the source's FTS5 table stores to it.
   * - content: it indexes exactly the rows of its content table, and the applier's triggers maintain it.
   * - triggers: the standby's own triggers write to it.
   * - nothing: it does not follow.
   */
  readonly follows: 'shadow-tables' | 'rows' | 'content' | 'triggers' | 'nothing';
  /** True if it must agree with an external content table or view. */
  readonly mustMatchContent: boolean;
  readonly definition: IndexDefinition;
}

interface IndexDefinition {
  readonly columns: readonly string[];
  /** FTS5's `content` option: the external table, null if the index stores its rows, or '' if it is contentless. */
  readonly content: string | null;
  readonly contentRowid: string;
}

export interface IndexRequest {
  readonly source: Schema;
  readonly target: Schema;
  /** The target's ordinary tables that follow. */
  readonly tables: readonly FollowedTable[];
  readonly declaredOwn: readonly string[];
  readonly diverged: readonly string[];
  /** The tables in which the migration is known to have added or changed rows. */
  readonly written: readonly string[];
}

/** Throws UNSUPPORTED if an index exists on both sides, and the target's would miss the source's changes. */
export function planIndexes(request: IndexRequest): readonly PlannedIndex[] {
  return virtualTables(request.target).map((object) => {
    const { module, definition } = parseIndex(object);
    const follows = wayOf(request, object, module, definition);
    const isOfView = request.target.objects.some(
      ({ type, name }) => type === 'view' && isSameName(name, definition.content ?? ''),
    );
    const mustMatchContent =
      follows === 'content' ||
      (isOfView && follows !== 'shadow-tables' && !hasName(request.declaredOwn, object.name));
    return { name: object.name, module, follows, mustMatchContent, definition };
  });
}

export function storesData({ module }: Pick<PlannedIndex, 'module'>): boolean {
  return module !== 'fts5vocab' && module !== 'dbstat';
}

function wayOf(
  request: IndexRequest,
  index: SchemaObject,
  module: string,
  definition: IndexDefinition,
): PlannedIndex['follows'] {
  const { columns, content } = definition;
  const { source, target, declaredOwn, diverged } = request;
  const { name } = index;
  if (!storesData({ module })) return 'nothing';
  const other = hasName(declaredOwn, name)
    ? undefined
    : virtualTables(source).find((table) => isSameName(table.name, name));
  const fillers = fillersOf(target, name).filter(({ table }) => findTable(target, table) !== undefined);
  if (other !== undefined && textOf(tokensOf(other.sql)) === textOf(tokensOf(index.sql))) {
    const isAlike = hasSameInputs(request, index, definition);
    const stored = findTable(source, `${name}_content`);
    const storesRows = module === 'fts5' && content === null && stored?.columns.length === columns.length + 1;
    // If one side has no triggers for the index, that side can follow only by copying the shadow tables. The other
    // side must then copy them too, so that they stay equal.
    const isOneSided =
      !content && !storesRows && (fillers.length === 0 || fillersOf(source, name).length === 0);
    if ((isAlike || isOneSided) && !hasName(diverged, name)) return 'shadow-tables';
    // The migration has fired the triggers on only one side, so the entries or their rowids differ.
    const hasFired = fillers.some(({ table }) => hasName(request.written, table));
    if (storesRows && ((isAlike && !hasFired) || fillers.length === 0)) return 'rows';
  }
  if (content !== null && findTable(target, content) !== undefined) {
    const isExact = fillers.every((one) => isSameName(one.table, content) && indexesRowAsItIs(one, name));
    if (isExact && (fillers.length > 0 || !hasName(declaredOwn, name))) return 'content';
  }
  if (fillers.length > 0) return 'triggers';
  if (other === undefined) return 'nothing';
  throw cannotFollow(
    `virtual table '${name}' differs between the two sides, and no trigger keeps it current`,
    `Create the triggers that fill it, or pass ${ownOption(name)} if it is not written during the deployment.`,
  );
}

/** Returns the triggers that write the index, with only the statements that do. */
export function fillersOf(schema: Schema, index: string): readonly Trigger[] {
  return triggersOf(schema)
    .map((trigger) => ({ ...trigger, statements: trigger.statements.filter((one) => writes(one, index)) }))
    .filter(({ statements }) => statements.length > 0);
}

export function hasSameFillers(source: Schema, target: Schema, index: string): boolean {
  const fingerprint = (schema: Schema): string =>
    fillersOf(schema, index)
      .map((one) => `${one.event} ${textOf([...tokensOf(one.scope), ...tokensIn(one)])}`)
      .sort()
      .join('\n');
  return fingerprint(source) === fingerprint(target);
}

/** Returns the folded names in the triggers, the `others`, and those in the views that any of them names. */
export function namesReadBy(
  schema: Schema,
  triggers: readonly Trigger[],
  others: readonly string[] = [],
): ReadonlySet<string> {
  const names = new Set([...triggers.flatMap((one) => namesIn(tokensIn(one))), ...others].map(foldName));
  // The loop also visits the names that it adds to the set, so it follows nested views.
  for (const name of names) {
    const view = schema.objects.find((object) => object.type === 'view' && isSameName(object.name, name));
    for (const more of namesOf(view?.sql ?? '')) names.add(foldName(more));
  }
  return names;
}

/** Returns true if the same writes give the index the same entries on both sides. */
function hasSameInputs(
  { source, target, tables }: IndexRequest,
  index: SchemaObject,
  { columns, content, contentRowid }: IndexDefinition,
): boolean {
  if (!hasSameFillers(source, target, index.name)) return false;
  const fillers = fillersOf(target, index.name);
  const mentioned = namesReadBy(target, fillers, [
    ...fillers.map(({ table }) => table),
    ...(content ? [content, contentRowid, ...columns] : []),
  ]);
  const views = target.objects.filter(({ type, name }) => type === 'view' && mentioned.has(foldName(name)));
  if (views.some((view) => !source.objects.some(({ sql }) => sql === view.sql))) return false;
  return [...mentioned].every((name) => {
    if (findTable(target, name) === undefined) return findTable(source, name) === undefined;
    const table = tables.find((one) => isSameName(one.target.name, name));
    return table !== undefined && isCopiedIn(table, mentioned);
  });
}

/** Returns true if the table has the source's rows and rowids, and its values in the named columns. */
function isCopiedIn(table: FollowedTable, names: ReadonlySet<string>): boolean {
  const { source, target, map, ownRowid } = table;
  if (!isSameName(source.name, target.name) || map?.hasFilter === true) return false;
  const isByRowid = ['rowid', '_rowid_', 'oid'].some((name) => names.has(name));
  if (isByRowid && ownRowid !== null) return false;
  return target.columns.every(({ name, declaredType, keyPlace }) => {
    if (keyPlace === 0 && !names.has(foldName(name))) return true;
    const old = source.columns.find((column) => column.name === copiedColumn(table, name));
    return old !== undefined && isSameName(old.name, name) && isSameName(old.declaredType, declaredType);
  });
}

/** Returns false if the trigger leaves rows out of the index, or indexes other values than the row's. */
function indexesRowAsItIs({ event, condition, statements }: Trigger, index: string): boolean {
  if (event !== 'INSERT') return true;
  const isPlain = (tokens: readonly Token[]): boolean => {
    const words = tokens.map(keywordOf);
    const [names = [], values = []] = [words.indexOf('('), words.indexOf('VALUES') + 1].map(
      (at) => listAt(tokens, at).items,
    );
    return (
      words.includes('VALUES') &&
      values.every((value, at) => {
        const [column = '', read = ''] = [names[at]?.[0]?.text, value[2]?.text];
        const isColumn = value.length === 3 && keywordOf(value[0]) === 'NEW';
        return isColumn && (isSameName(column, read) || isSameName(column, 'rowid'));
      })
    );
  };
  return condition.length === 0 && statements.every((one) => !writes(one, index) || isPlain(one.tokens));
}

/** Returns the triggers for an index that follows its content table. */
export function contentTriggers({ name, definition }: PlannedIndex): readonly string[] {
  const { columns, content, contentRowid } = definition;
  const [index, table] = [quoted(name), `main.${quoted(content ?? '')}`];
  const list = ['rowid', ...columns.map(quoted)].join();
  const valuesOf = (row: string): string =>
    [contentRowid, ...columns].map((column) => `${row}.${quoted(column)} COLLATE BINARY`).join();
  const add = `INSERT INTO ${index} (${list}) VALUES (${valuesOf('new')})`;
  const remove = `INSERT INTO ${index} (${index}, ${list}) VALUES ('delete', ${valuesOf('old')})`;
  const isChanged = `(${valuesOf('old')}) IS NOT (${valuesOf('new')})`;
  return [
    tempTrigger(`_tidemark_insert_${name}`, `AFTER INSERT ON ${table}`, [add]),
    tempTrigger(`_tidemark_delete_${name}`, `AFTER DELETE ON ${table}`, [remove]),
    tempTrigger(`_tidemark_update_${name}`, `AFTER UPDATE ON ${table} WHEN ${isChanged}`, [remove, add]),
  ];
}

/** Returns the plan for an index that follows by its rows, which FTS5 stores as `id, c0, c1, …`. */
export function storedRows({ name, definition }: PlannedIndex, schema: Schema): readonly FollowedTable[] {
  const source = findTable(schema, `${name}_content`);
  if (source === undefined) return [];
  const columns = ['rowid', ...definition.columns];
  const target = {
    ...{ ...source, name, keyColumns: ['rowid'] },
    columns: source.columns.map((column, at) => ({ ...column, name: columns[at] ?? '' })),
  };
  const select = `SELECT ${columnNames(source).map(quoted).join()}, NULL FROM ${quoted(source.name)}`;
  return [
    {
      ...{ source, target, select, columns, positions: columns.map((_, at) => at), key: [0] },
      ...{
        map: null,
        origins: new Map(),
        unmapped: [],
        volatile: [],
        extraRows: 0,
        missingRows: 0,
        ownRowid: null,
        copiedRowid: null,
        hasCounter: false,
      },
    },
  ];
}

function parseIndex({ sql }: SchemaObject): Pick<PlannedIndex, 'module' | 'definition'> {
  const { module, columns, options } = virtualTableOf(sql);
  const { content = null, content_rowid: contentRowid = 'rowid' } = options;
  return { module, definition: { columns, content, contentRowid } };
}

/** Returns text that ignores spacing, comments, the quotes of names, and the case of keywords. */
function textOf(tokens: readonly Token[]): string {
  return JSON.stringify(
    tokens.map((token) => (token.kind === 'word' || !isName(token) ? foldName(token.text) : token.text)),
  );
}
