/**
 * Finds the journals of a merge's volumes. A table is one if a tool uses its name, if a volume has marked it, or if the
 * user says so. Another table with typical signs only makes the merge ask (missed-rows.ts).
 */
import { isJournalTable, isWrittenByMigrate } from '../../../../src/base/journal-tables.ts';
import { foldName, quoted } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { noSuchTable } from '../missing-table.ts';
import { textOfRow } from '../rows.ts';
import type { Schema, SchemaOnSide, TableShape } from '../schema.ts';
import { queryOne } from '../side.ts';

/** These patterns apply to the result of `wordsOf`. */
const JOURNAL_NAME =
  /migrat|\b(schema|db|database) ?(version|history|change|revision|patch|upgrade|update|evolution)|\bapplied (script|patch|upgrade)/;
const NAMING_COLUMN =
  /^(schema|db|database|current|last)? ?(version|migration|revision|patch|script|file|name)(s| ?(id|name|num|number|no))?$/;
const DETAIL_COLUMN = /^(id|app|module|description|comment|title|sql|up|down|hash|checksum|md5 ?sum)$/;
const RUN_COLUMN =
  /\b(at|on|by|ts|ms|time|date|timestamp|tstamp|duration|batch|rank|dirty|success|status|applied|executed|created|updated)$/;
const HISTORY_NAME = /\b(versions?|revisions?|patch(es)?|upgrades?|evolutions|change ?log)\b/;
const SETTINGS_NAME = /meta|config|setting|option|propert|param|pref|\b(info|state|system|kv|key ?values?)\b/;
const VERSION_KEY = /^version$|migration|\b(schema|db|database|data) ?(version|revision|level)$/;

/** The number of rows that are read of a table that may be a journal. */
const MAX_ROWS = 2_000;

export class Journals {
  readonly #all: ReadonlySet<string>;
  readonly #own: ReadonlySet<string>;

  private constructor(all: readonly string[], own: readonly string[]) {
    this.#all = new Set(all.map(foldName));
    this.#own = new Set(own.map(foldName));
  }

  /** Throws BAD_REQUEST if no side has a declared table. */
  static of(sides: readonly SchemaOnSide[], declared: readonly string[]): Journals {
    const names = new Set(sides.flatMap(({ schema }) => [...schema.tables.keys()]));
    const missing = declared.find((name) => ![...names].map(foldName).includes(foldName(name)));
    if (missing !== undefined) throw noSuchTable(missing, names, 'either side');
    const objects = sides.flatMap(({ schema }) => schema.objects);
    return new Journals(
      [...declared, ...[...names].filter((name) => isJournalTable(name, objects))],
      [...declared, ...[...names].filter((name) => isWrittenByMigrate(name, objects))],
    );
  }

  has(table: string): boolean {
    return this.#all.has(foldName(table));
  }

  /** Returns true if it is known or declared that the commit of an entry holds nothing but its migration. */
  isTrusted(table: string): boolean {
    return this.#own.has(foldName(table));
  }

  /** Returns another table in which a side has changed something that may be the version of its schema. */
  async possibleOne(base: SchemaOnSide, side: SchemaOnSide): Promise<string | undefined> {
    for (const { name } of standaloneTables(side.schema)) {
      const versions = this.has(name) ? '' : await versionsIn(side, name);
      if (versions !== '' && versions !== (await versionsIn(base, name))) return name;
    }
    return undefined;
  }
}

/** Returns the columns that say which migration a journal's row stands for. The others differ from run to run. */
export function namingColumns({ columns }: TableShape): readonly string[] {
  const names = columns.map(({ name }) => name);
  const [ofTool] = ['migration_name', 'hash', 'version_id'].flatMap((one) =>
    names.filter((name) => foldName(name) === one),
  );
  if (ofTool !== undefined) return [ofTool];
  const stable = columns
    .filter(({ name, declaredType }) => !RUN_COLUMN.test(wordsOf(name)) && !/date|time/i.test(declaredType))
    .map(({ name }) => name)
    .filter((name) => foldName(name) !== 'checksum');
  const isNamed = stable.some((name) => NAMING_COLUMN.test(wordsOf(name)));
  return stable.length === 0 ? names : stable.filter((name) => !isNamed || foldName(name) !== 'id');
}

function standaloneTables({ tables }: Schema): readonly TableShape[] {
  return [...tables.values()].filter(
    ({ isShadow, sql }) => !isShadow && definitionOf(sql).references.length === 0,
  );
}

function isUsualColumn(words: string): boolean {
  return [NAMING_COLUMN, DETAIL_COLUMN, RUN_COLUMN].some((kind) => kind.test(words));
}

/** Returns true if the columns suggest a journal, whatever the table's name is. */
function hasJournalColumns(columns: readonly string[]): boolean {
  if (columns.some((one) => /^migration( name| id)?$|^script (name|hash)$/.test(one))) return true;
  const others = columns.filter((one) => !/^(id|app|module)$|\b(at|on)$/.test(one));
  if (others.join() === 'version') return true;
  return (
    columns.every(isUsualColumn) &&
    columns.some((one) => NAMING_COLUMN.test(one)) &&
    columns.some((one) => /\b(applied|executed|installed|migrated|ran|script|dirty)\b/.test(one))
  );
}

/** Returns the table's possible versions as one text: a column of a history or of a single row, or some settings. */
async function versionsIn(on: SchemaOnSide, table: string): Promise<string> {
  const columns = on.schema.tables.get(table)?.columns.map(({ name }) => name) ?? [];
  const words = wordsOf(table);
  const read = (names: readonly string[]) =>
    queryOne(
      on.side,
      `SELECT ${names.map((name) => `substr(${quoted(name)}, 1, 100)`)} FROM ${quoted(table)} LIMIT ${MAX_ROWS}`,
    );
  const naming = columns.filter((name) => NAMING_COLUMN.test(wordsOf(name)));
  const versions = columns.filter((name) => VERSION_KEY.test(wordsOf(name)));
  // The history of an application's records names the record in each row.
  const isOfRecords = columns.some((name) => !naming.includes(name) && / id$/.test(wordsOf(name)));
  if (columns.length > 0 && (JOURNAL_NAME.test(words) || hasJournalColumns(columns.map(wordsOf))))
    return (await read(columns)).map(textOfRow).sort().join();
  if (naming.length > 0 && HISTORY_NAME.test(words) && !isOfRecords)
    return (await read(naming)).map(textOfRow).sort().join();
  if (columns.length === 0 || !SETTINGS_NAME.test(words)) return '';
  if (versions.length > 0 && (await hasAtMost(on, table, 1)))
    return (await read(versions)).map(textOfRow).join();
  return (await read(columns))
    .filter((row) => row.slice(0, 2).some((key) => typeof key === 'string' && VERSION_KEY.test(wordsOf(key))))
    .map(textOfRow)
    .sort()
    .join();
}

async function hasAtMost({ side }: SchemaOnSide, table: string, rows: number): Promise<boolean> {
  return (await queryOne(side, `SELECT 1 FROM ${quoted(table)} LIMIT 1 OFFSET ${rows}`)).length === 0;
}

/** Turns `_SchemaVersion` into `schema version`. */
function wordsOf(name: string): string {
  return name
    .replace(/(?<=[a-z])(?=[A-Z])|[\W_]+/g, ' ')
    .trim()
    .toLowerCase();
}
