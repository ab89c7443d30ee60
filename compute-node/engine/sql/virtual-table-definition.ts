/** Reads a CREATE VIRTUAL TABLE statement, and derives from it which shadow tables the table has. */
import { foldName } from './names.ts';
import { keywordOf, listAt } from './syntax.ts';
import { tokensOf } from './tokens.ts';
import { firstWords } from './words.ts';

/** FTS5 accepts any beginning of an option's name, and takes the first of these that fits. */
const FTS5_OPTIONS = [
  'prefix',
  'tokenize',
  'content',
  'contentless_delete',
  'contentless_unindexed',
  'content_rowid',
  'columnsize',
  'locale',
  'detail',
  'tokendata',
] as const;

export interface VirtualTableDefinition {
  /** The module's name in lower case. */
  readonly module: string;
  /** The columns of an FTS5 table. */
  readonly columns: readonly string[];
  /** The options of an FTS5 table. `content` names the external table, or is '' if the table is contentless. */
  readonly options: Readonly<Partial<Record<(typeof FTS5_OPTIONS)[number], string>>>;
  /** What follows the table's name and an underscore in the names of its shadow tables. */
  readonly shadowSuffixes: readonly string[];
}

/** A row of sqlite_schema. */
interface Definition {
  readonly name: string;
  readonly sql: string;
}

export function isVirtual({ sql }: Pick<Definition, 'sql'>): boolean {
  return firstWords(sql, 2)[1] === 'VIRTUAL';
}

export function virtualTableOf(sql: string): VirtualTableDefinition {
  const tokens = tokensOf(sql);
  const using = tokens.findIndex((token) => keywordOf(token) === 'USING');
  const module = foldName(tokens[using + 1]?.text ?? '');
  if (module !== 'fts5') {
    const shadowSuffixes = module === 'rtree' || module === 'rtree_i32' ? ['node', 'parent', 'rowid'] : [];
    return { module, columns: [], options: {}, shadowSuffixes };
  }
  const columns: string[] = [];
  const options: Partial<Record<(typeof FTS5_OPTIONS)[number], string>> = {};
  let hasUnindexed = false;
  for (const [first, second, value] of listAt(tokens, using + 2).items) {
    if (first === undefined) continue;
    if (keywordOf(second) === '=') {
      const option = FTS5_OPTIONS.find((name) => name.startsWith(foldName(first.text)));
      if (option !== undefined) options[option] = value?.text ?? '';
    } else {
      columns.push(first.text);
      hasUnindexed ||= second !== undefined;
    }
  }
  const storesValues =
    options.content === undefined || (options.contentless_unindexed === '1' && hasUnindexed);
  const shadowSuffixes = ['data', 'idx', 'config'];
  if (storesValues) shadowSuffixes.push('content');
  if (options.columnsize !== '0') shadowSuffixes.push('docsize');
  return { module, columns, options, shadowSuffixes };
}

/** Selects the name and the text of each virtual table of the main schema. */
export const VIRTUAL_TABLES =
  "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0";

/** Returns a test for shadow tables from the rows of `VIRTUAL_TABLES`. */
export function shadowTest(rows: readonly (readonly unknown[])[]): (table: string) => boolean {
  const ownerOf = shadowOwners(rows.map(([name, sql]) => ({ name: String(name), sql: String(sql) })));
  return (table) => ownerOf(table) !== null;
}

/** Returns a function that gives the virtual table which owns a table, or null for a table that is no shadow table. */
export function shadowOwners(schema: Iterable<Definition>): (table: string) => string | null {
  // `pragma_table_list` judges by the name alone, and so takes an external content table `pages_content` for a
  // shadow table of the index `pages`.
  const owners = new Map<string, string>();
  for (const { name, sql } of [...schema].filter(isVirtual))
    for (const suffix of virtualTableOf(sql).shadowSuffixes) owners.set(foldName(`${name}_${suffix}`), name);
  return (table) => owners.get(foldName(table)) ?? null;
}
