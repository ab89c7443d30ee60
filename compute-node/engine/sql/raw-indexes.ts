/**
 * Names the raw indexes: the tables in which SQLite keeps parts of rows after they were deleted. A full-text index keeps
 * their words until it merges its segments, an R-tree keeps their cells, and the planner's samples keep their keys.
 * A clone shares these tables with its source, whose deleted rows its clients must not see.
 */
import { foldName } from './names.ts';
import { isVirtual, virtualTableOf } from './virtual-table-definition.ts';

/** The column with such parts, by the suffix of its shadow table. */
const RAW_COLUMNS: ReadonlyMap<string, string> = new Map([
  ['data', 'block'],
  ['idx', 'term'],
  ['node', 'data'],
]);

/** Only an imported file has these. Tidemark's planner does not use them, and `sqlite_stat1` has only counts. */
export const SAMPLE_TABLES: readonly string[] = ['sqlite_stat2', 'sqlite_stat3', 'sqlite_stat4'];

export interface RawIndex {
  readonly kind: 'text' | 'rtree' | 'samples';
  /** The virtual table, or the table of samples. */
  readonly name: string;
  /** The table with the index's bytes. */
  readonly table: string;
}

/** `tables` are the rows of sqlite_schema that define tables. */
export function rawIndexesOf(
  tables: readonly { readonly name: string; readonly sql: string }[],
): readonly RawIndex[] {
  return tables.flatMap(({ name, sql }): RawIndex[] => {
    if (SAMPLE_TABLES.includes(foldName(name))) return [{ kind: 'samples', name, table: name }];
    const suffixes = isVirtual({ sql }) ? virtualTableOf(sql).shadowSuffixes : [];
    if (suffixes.includes('data')) return [{ kind: 'text', name, table: `${name}_data` }];
    return suffixes.includes('node') ? [{ kind: 'rtree', name, table: `${name}_node` }] : [];
  });
}

/** Returns the column that a shadow table of this name must hide in a clone, or null if it has none. */
export function rawColumnOf(shadowTable: string): string | null {
  return RAW_COLUMNS.get(foldName(shadowTable.slice(shadowTable.lastIndexOf('_') + 1))) ?? null;
}

export function whyHidden(table: string): string {
  return `${table} cannot be read in a clone, because it may have parts of rows that were deleted in the clone's source`;
}

export const INSTEAD_OF_RAW_INDEX =
  'Query the virtual table itself, or fts5vocab for its words. `tidemark export` gives a file in which every table can be read.';
