/**
 * Compares green with a replay: a clone of blue on which the migrations ran. It needs no plan and no maps, so it also
 * covers the tables that do not follow. Rowids that are not a key are left out, because SQLite does not keep them.
 */
import { isJournalTable } from '../../../../src/base/journal-tables.ts';
import { CURSOR_TABLE } from '../../../../src/register/deployment.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { type SchemaObject, schemaChanges, type TableShape } from '../../diff/schema.ts';
import { foldName, isSameName, quoted } from '../../../engine/sql/names.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import type { Problem } from '../check/soundness.ts';
import type { VerifyProgress } from '../check/verify.ts';
import {
  columnNames,
  findTable,
  ownerOf,
  readSideSchema,
  type SideSchema,
  userTables,
  virtualTables,
} from '../plan/inspect.ts';
import { hiddenRowid } from '../plan/mapper.ts';
import { hasName, runAll } from '../plan/sql.ts';
import { type ComparedQuery, compareRows, type ReplaySides } from './rows.ts';

/** A column whose values differ from run to run. The comparison checks only which of them are NULL. */
export interface UncomparedColumn {
  readonly table: string;
  /** `rowid` stands for the rowids of a full-text table. */
  readonly column: string;
}

export interface ReplayComparison {
  readonly tables: number;
  readonly rows: number;
  readonly problems: readonly Problem[];
}

const HEADER_FIELDS = ['user_version', 'application_id'];
const TERMS = 'temp._tidemark_terms';

export async function compareWithReplay(
  sides: ReplaySides,
  uncompared: readonly UncomparedColumn[],
  onProgress: (progress: VerifyProgress) => void,
): Promise<ReplayComparison> {
  const [replay, green] = await Promise.all([
    readSideSchema(sqlSide(sides.replay)),
    readSideSchema(sqlSide(sides.green)),
  ]);
  const problems = [...schemaProblems(replay, green), ...(await headerProblems(sides))];
  const isComparable = ({ name }: { readonly name: string }): boolean =>
    !problems.some(({ table }) => isSameName(table, name)) &&
    green.objects.some((object) => isSameName(object.name, name));
  const ordinary = userTables(replay).filter((table) => !table.isShadow && isComparable(table));
  const all = [...ordinary, ...virtualTables(replay).filter(isComparable)];
  let rows = 0;
  for (const [tablesDone, table] of all.entries()) {
    const { name } = table;
    const skipped = uncompared.filter((one) => isSameName(one.table, name)).map(({ column }) => column);
    const queries =
      'columns' in table
        ? [tableQuery(table, green, skipped)]
        : await virtualQueries(sides, replay, table, skipped);
    for (const query of queries) {
      const counted = (more: number): number => rows + (query.noun === 'row' ? more : 0);
      const compared = await compareRows(sides, query, (read) =>
        onProgress({ table: name, tablesDone, tables: all.length, rows: counted(read) }),
      );
      rows = counted(compared.rows);
      problems.push(...compared.differences.map((message) => ({ table: name, message })));
    }
  }
  return { tables: all.length, rows, problems: [...problems, ...counterProblems(replay, green)] };
}

function schemaProblems(replay: SideSchema, green: SideSchema): readonly Problem[] {
  const isShadow = (schema: SideSchema, { name }: SchemaObject): boolean => {
    const table = schema.tables.get(name);
    return table !== undefined && ownerOf(schema, table) !== name;
  };
  return schemaChanges(replay, green).flatMap((change): readonly Problem[] => {
    const { type, name } = change.object;
    if (name === CURSOR_TABLE || isShadow(replay, change.object) || isShadow(green, change.object)) return [];
    // The versions of a tool define its journal in different words, and a migration by hand may have none.
    if (
      isJournalTable(change.object.table, replay.objects) &&
      (change.kind !== 'created' || type !== 'table')
    )
      return [];
    if (change.kind === 'altered' && wordsOf(change.before.sql) === wordsOf(change.object.sql)) return [];
    const message = {
      created: `this ${type} is not in the replay`,
      dropped: `this ${type} is in the replay, but is missing`,
      altered: `this ${type} has another definition in the replay`,
    }[change.kind];
    return [{ table: name, message }];
  });
}

/** Returns text that ignores spacing, comments, and the quotes and the case of names. */
function wordsOf(sql: string): string {
  return JSON.stringify(
    tokensOf(sql).map(({ kind, text }) => (kind === 'string' ? `'${text}` : foldName(text))),
  );
}

async function headerProblems({ replay, green }: ReplaySides): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  for (const field of HEADER_FIELDS) {
    const [wanted, found] = await Promise.all(
      [replay, green].map(async (side) => String(await runAll(side, `PRAGMA ${field}`))),
    );
    if (found !== wanted)
      problems.push({ table: 'sqlite_schema', message: `${field} is ${found}, but ${wanted} in the replay` });
  }
  return problems;
}

/** A counter may be higher in green, because that only skips keys. */
function counterProblems(replay: SideSchema, green: SideSchema): readonly Problem[] {
  return replay.counters.flatMap(([table, wanted]) => {
    const found = green.counters.find(([name]) => isSameName(name, table))?.[1] ?? 0n;
    if (found >= wanted || isJournalTable(table, replay.objects)) return [];
    return [{ table, message: `its AUTOINCREMENT counter is ${found}, but ${wanted} in the replay` }];
  });
}

function tableQuery(table: TableShape, green: SideSchema, skipped: readonly string[]): ComparedQuery {
  const inGreen = columnNames(findTable(green, table.name) ?? table);
  const columns = columnNames(table).filter((name) => hasName(inGreen, name));
  return rowsQuery(table.name, table.keyColumns, columns, skipped);
}

function rowsQuery(
  table: string,
  keyColumns: readonly string[],
  all: readonly string[],
  skipped: readonly string[],
): ComparedQuery {
  const key = keyColumns.some((name) => hasName(skipped, name)) ? [] : keyColumns;
  const columns = [...key, ...all.filter((name) => !key.includes(name))];
  const shown = (name: string, text: string): string => (hasName(skipped, name) ? `(${text} IS NULL)` : text);
  return {
    sql: `SELECT ${columns.map((name) => shown(name, quoted(name))).join()} FROM main.${quoted(table)}`,
    noun: 'row',
    columns: columns.map((name) => shown(name, name)),
    keyLength: key.length,
  };
}

/** The shadow tables of an index depend on the order of its writes, so its rows and its terms are compared. */
async function virtualQueries(
  sides: ReplaySides,
  schema: SideSchema,
  { name, sql }: SchemaObject,
  skipped: readonly string[],
): Promise<readonly ComparedQuery[]> {
  const { module, columns, options } = virtualTableOf(sql);
  if (module.startsWith('rtree')) {
    const info = await runAll(sides.replay, `PRAGMA table_info(${quoted(name)})`);
    const names = info.map((row) => String(row[1]));
    return [rowsQuery(name, names.slice(0, 1), names, skipped)];
  }
  if (module !== 'fts5') return [];
  for (const side of [sides.replay, sides.green]) {
    const create = `CREATE VIRTUAL TABLE ${TERMS} USING fts5vocab(main, ${quoted(name)}, instance)`;
    await runAll(side, `DROP TABLE IF EXISTS ${TERMS}`, create);
  }
  const content = findTable(schema, options.content ?? '');
  // `verify` has checked such an index against its content, whose rowids may differ between the sides.
  const isByHiddenRowid =
    content !== undefined &&
    hiddenRowid(content) !== null &&
    !hasName(columnNames(content), options.content_rowid ?? 'rowid');
  const rowid = isByHiddenRowid || hasName(skipped, 'rowid') ? [] : ['rowid'];
  const others = columns.filter((column) => hasName(skipped, column));
  const texts = others.map((column) => `'${column.replaceAll("'", "''")}'`);
  const terms = {
    sql: `SELECT ${rowid.length > 0 ? 'doc, ' : ''}col, offset, term FROM ${TERMS} WHERE col NOT IN (${texts.join()})`,
    noun: 'word',
    columns: [...rowid, 'column', 'position', 'text'],
    keyLength: 0,
  };
  return options.content === undefined ? [rowsQuery(name, rowid, columns, skipped), terms] : [terms];
}
