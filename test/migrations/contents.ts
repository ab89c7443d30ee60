/** Reads everything that an application can observe in a database, and compares two such readings. */
import type { SqlValue } from '../../compute-node/engine/api.ts';
import { isJournalTable } from '../../src/base/journal-tables.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { CONTENT_TABLE } from './applications.ts';
import { WORDS } from './writes.ts';

export interface Contents {
  /** Maps a subject, such as `rows of users`, to its sorted lines. */
  readonly subjects: ReadonlyMap<string, readonly string[]>;
  /** The AUTOINCREMENT counters, by table. */
  readonly counters: ReadonlyMap<string, number>;
  /** What SQLite's own checks found. This is empty in a sound database. */
  readonly damage: readonly string[];
}

/** A column whose values come from random numbers or the clock, and so differ between runs. */
export interface VolatileColumn {
  readonly table: string;
  readonly column: string;
  readonly source: 'random' | 'clock';
}

const OBJECTS = `SELECT s.type, s.name, s.tbl_name, s.sql FROM sqlite_schema AS s
  WHERE s.name NOT GLOB 'sqlite_*' AND s.name NOT GLOB '_tidemark_*'
    AND s.name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow' AND name <> '${CONTENT_TABLE}')`;
const MAX_SHOWN_LINES = 4;

/**
 * Rowids that are not a key are left out, because SQLite does not promise to keep them. Of a volatile column, only
 * the type of each value is read, and whether random values repeat.
 */
export function contentsOf(
  database: Pick<PlainDatabase, 'rows'>,
  volatile: readonly VolatileColumn[] = [],
): Contents {
  const subjects = new Map<string, string[]>();
  const damage: string[] = [];
  const linesOf = (subject: string, sql: string): string[] => {
    try {
      return database.rows(sql).map((row) => row.map(show).join(', '));
    } catch (error) {
      damage.push(`${subject}: ${(error as Error).message}`);
      return [];
    }
  };
  const read = (subject: string, sql: string): void =>
    void subjects.set(subject, linesOf(subject, sql).sort());
  const check = (subject: string, sql: string): void => {
    for (const line of linesOf(subject, sql)) if (line !== "'ok'") damage.push(`${subject}: ${line}`);
  };
  const objects = database.rows(OBJECTS).map((row) => row.map(String) as [string, string, string, string]);
  for (const [type, name, table, sql] of objects) {
    const quoted = `"${name}"`;
    subjects.set(`definition of ${name}`, [normalized(sql)]);
    const vectors = /libsql_vector_idx\(([^,)]+)/.exec(sql)?.[1];
    if (/USING fts5/i.test(sql)) {
      const columns = /content=|UNINDEXED/.test(sql) ? '*' : 'rowid, *';
      const searches = WORDS.map((word) => `SELECT '${word}', ${columns} FROM ${quoted}('${word}')`);
      read(`rows of ${name}`, `SELECT ${columns} FROM ${quoted}`);
      read(`searches of ${name}`, searches.join(' UNION ALL '));
      check(`integrity of ${name}`, `INSERT INTO ${quoted} (${quoted}, rank) VALUES ('integrity-check', 1)`);
    } else if (type === 'table' || type === 'view') {
      const masked = volatile.filter((one) => one.table === name);
      const names =
        masked.length === 0 ? [] : database.rows('SELECT name FROM pragma_table_info(?1)', [name]);
      const results = names.map(([column]) => {
        const source = masked.find((one) => one.column === column)?.source;
        const repeats = `SELECT count("${column}") - count(DISTINCT "${column}") FROM ${quoted}`;
        if (source === 'random') read(`repeated values of ${name}.${column}`, repeats);
        return source === undefined ? `"${column}"` : `typeof("${column}")`;
      });
      read(`rows of ${name}`, `SELECT ${results.join(', ') || '*'} FROM ${quoted}`);
    } else if (vectors !== undefined) {
      read(
        `searches of ${name}`,
        `SELECT vector_distance_cos(t.${vectors}, '[3, 2, 1]')
          FROM vector_top_k('${name}', '[3, 2, 1]', 3) AS k LEFT JOIN "${table}" AS t ON t.rowid = k.id`,
      );
    }
    if (/USING rtree/i.test(sql)) {
      const [, low, high] = database.rows('SELECT name FROM pragma_table_info(?1)', [name]);
      read(`searches of ${name}`, `SELECT * FROM ${quoted} WHERE ${low} <= 30 AND ${high} >= 70`);
      check(`integrity of ${name}`, `SELECT rtreecheck('${name}')`);
    }
  }
  read('user_version', 'PRAGMA user_version');
  check('foreign_key_check', 'PRAGMA foreign_key_check');
  check('integrity_check', 'PRAGMA integrity_check');
  const hasCounters = objects.some(([, , , sql]) => /AUTOINCREMENT/i.test(sql));
  const counters = hasCounters ? database.rows('SELECT name, seq FROM sqlite_sequence') : [];
  return { subjects, damage, counters: new Map(counters.map(([name, seq]) => [String(name), Number(seq)])) };
}

/** Leaves out the tables of migration tools, and their indexes. */
export function withoutJournals({ subjects, counters, damage }: Contents): Contents {
  const isOfJournal = ([subject, [line = '']]: [string, readonly string[]]): boolean =>
    isJournalTable(subject.replace(/^\w+ of /, '')) ||
    isJournalTable(/^CREATE.* INDEX .* ON (\w+)/i.exec(line)?.[1] ?? '');
  return {
    subjects: new Map([...subjects].filter((entry) => !isOfJournal(entry))),
    counters: new Map([...counters].filter(([table]) => !isJournalTable(table))),
    damage,
  };
}

/** Returns a line for each difference. A counter may be higher than expected, since that only skips keys. */
export function differences(expected: Contents, actual: Contents): string[] {
  const found = without(actual.damage, expected.damage);
  for (const subject of new Set([...expected.subjects.keys(), ...actual.subjects.keys()])) {
    const [wanted = [], got = []] = [expected.subjects.get(subject), actual.subjects.get(subject)];
    const report = (label: string, lines: string[]): void => {
      for (const line of lines.slice(0, MAX_SHOWN_LINES)) found.push(`${subject}: ${label} ${line}`);
    };
    report('missing', without(wanted, got));
    report('unexpected', without(got, wanted));
  }
  for (const [table, wanted] of expected.counters) {
    const got = actual.counters.get(table) ?? 0;
    if (got < wanted) found.push(`counter of ${table}: ${got} is below ${wanted}`);
  }
  return found;
}

/** Subtracts one multiset from another. */
function without(lines: readonly string[], removed: readonly string[]): string[] {
  const rest = [...lines];
  for (const line of removed) {
    const at = rest.indexOf(line);
    if (at >= 0) rest.splice(at, 1);
  }
  return rest;
}

/** Removes the quotes and spaces in which equal definitions may differ. */
function normalized(sql: string): string {
  return sql
    .replace(/["`[\]]/g, '')
    .replace(/\s+/g, ' ')
    .replace(/ ?([(),]) ?/g, '$1');
}

function show(value: SqlValue): string {
  if (value instanceof Uint8Array) return `x'${Buffer.from(value).toString('hex')}'`;
  if (typeof value === 'string')
    return `'${value.replace(/0{100,}/g, (zeros) => `(${zeros.length} zeros)`)}'`;
  return typeof value === 'number' && Number.isInteger(value) ? value.toFixed(1) : String(value);
}
