/** Names the rows that edits would leave without their parent. SQLite's own error names neither a row nor a table. */
import { ApiError } from '../../api/request.ts';
import { execute, type Result, readAll, type Statement } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import { nameSql, valueSql } from './literal.ts';

const MAX_NAMED = 5;
/** A table may have this many orphans already, and a new one is still found. */
const MAX_READ = 1_000;

/** The keys from and to the given tables, and for each the columns that name a row of the child. */
const KEYS = `
SELECT s.name, f."table", json_group_array(f."from" ORDER BY f.seq),
  json_group_array(coalesce(f."to", (SELECT name FROM pragma_table_info(f."table") WHERE pk = f.seq + 1)) ORDER BY f.seq),
  (SELECT json_group_array(name ORDER BY pk) FROM pragma_table_info(s.name) WHERE pk > 0)
FROM sqlite_schema s, pragma_foreign_key_list(s.name) f
WHERE s.type = 'table' AND EXISTS (SELECT 1 FROM json_each(?) WHERE value COLLATE NOCASE IN (s.name, f."table"))
GROUP BY s.name, f.id`;

interface Key {
  readonly child: string;
  readonly parent: string;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly naming: readonly string[];
}

/** Repeats `writes`, which change `tables`, and rolls them back. Returns null if that leaves no new orphan. */
export async function orphanError(
  volume: string,
  tables: readonly string[],
  writes: readonly Statement[],
): Promise<ApiError | null> {
  const keys = keysIn(await execute(volume, KEYS, [text(JSON.stringify(tables))]));
  const queries = keys.map(orphanQuery);
  const before = new Set(linesOf(keys, await readAll(volume, queries)));
  const begin = [{ sql: 'BEGIN EXCLUSIVE' }, { sql: 'PRAGMA defer_foreign_keys = ON' }];
  const results = await readAll(volume, [...begin, ...writes, ...queries, { sql: 'ROLLBACK' }]);
  const lines = linesOf(keys, results.slice(begin.length + writes.length)).filter((one) => !before.has(one));
  if (lines.length === 0) return null;
  const more = lines.length > MAX_NAMED ? '; and more' : '';
  return new ApiError(0, {
    code: 'SQLITE_CONSTRAINT_FOREIGNKEY',
    message: `FOREIGN KEY constraint failed: ${lines.slice(0, MAX_NAMED).join('; ')}${more}`,
    nextStep: 'nothing was written; change or remove the edit, or change those rows first',
  });
}

function keysIn({ rows }: Result): readonly Key[] {
  return rows.map((row) => {
    const [child = '', parent = '', ...lists] = row.map((value) =>
      value.type === 'text' ? value.value : '',
    );
    const [from = [], to = [], primary = []] = lists.map((list): string[] => JSON.parse(list));
    return { child, parent, from, to, naming: primary.length > 0 ? primary.map(nameSql) : ['rowid'] };
  });
}

/** With the plus sign, the parent's column decides how values compare, as it does for a foreign key. */
function orphanQuery({ child, parent, from, to, naming }: Key): Statement {
  const own = from.map((column) => `c.${nameSql(column)}`);
  const matches = to.map((column, i) => `p.${nameSql(column)} = +${own[i]}`);
  return {
    sql: [
      `SELECT ${[...naming, ...own].join(', ')} FROM ${nameSql(child)} c`,
      `WHERE ${own.map((column) => `${column} IS NOT NULL`).join(' AND ')}`,
      `AND NOT EXISTS (SELECT 1 FROM ${nameSql(parent)} p WHERE ${matches.join(' AND ')}) LIMIT ${MAX_READ}`,
    ].join(' '),
  };
}

function linesOf(keys: readonly Key[], results: readonly Result[]): readonly string[] {
  return keys.flatMap(({ child, parent, to, naming }, at) =>
    results[at]!.rows.map((row) => {
      const pairs = (columns: readonly string[], offset: number): string =>
        columns.map((column, i) => `${column} = ${valueSql(row[offset + i]!)}`).join(', ');
      return `the row of ${child} with ${pairs(naming, 0)} needs a row of ${parent} with ${pairs(to, naming.length)}`;
    }),
  );
}
