/**
 * Tests sqlite3 dumps with virtual tables, which insert directly into sqlite_schema and copy the shadow
 * tables unchanged.
 */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const entry = (name: string, definition: string): string =>
  `INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','${name}','${name}',0,'${definition.replaceAll("'", "''")}');`;

/** Returns a dump in the tool's format, taken from a table that was filled in the usual way. */
async function dumped(make: readonly string[], name: string): Promise<string[]> {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(c, ...make);
  const [definition] = h.rows(c, `SELECT sql FROM sqlite_schema WHERE name = '${name}'`)[0] as [string];
  const lines = [entry(name, definition)];
  for (const [table, sql] of h.rows(
    c,
    "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 ORDER BY rowid",
  ) as [string, string][]) {
    lines.push(`${sql.replace('CREATE TABLE', 'CREATE TABLE IF NOT EXISTS')};`);
    const columns = h
      .rows(c, `SELECT name FROM pragma_table_info('${table}')`)
      .map(([column]) => `quote(${column})`);
    for (const [values] of h.rows(c, `SELECT ${columns.join(" || ',' || ")} FROM ${table}`))
      lines.push(`INSERT INTO ${table} VALUES(${values});`);
  }
  return lines;
}

const CONTENTLESS = [
  "CREATE VIRTUAL TABLE f USING fts5(body, content='')",
  "INSERT INTO f(rowid, body) VALUES (3, 'low tide'), (9, 'high tide')",
];
const FIND = "SELECT rowid FROM f WHERE f MATCH 'low'";

describe('a dump with a virtual table', () => {
  it('is read back, as a script and statement by statement, and every client sees the table', async () => {
    const lines = await dumped(CONTENTLESS, 'f');
    const isEntry = (line: string) => line.startsWith('INSERT INTO sqlite_schema');
    // After a VACUUM, the entry comes after its shadow tables.
    for (const order of [lines, [...lines.filter((line) => !isEntry(line)), ...lines.filter(isEntry)]]) {
      const all = [
        'BEGIN TRANSACTION;',
        'PRAGMA writable_schema=ON;',
        ...order,
        'PRAGMA writable_schema=OFF;',
        'COMMIT;',
      ];
      for (const isScript of [true, false]) {
        const h = await CoreHarness.create();
        const [other, c] = [h.connect(), h.connect()];
        expect(h.rows(other, 'SELECT count(*) FROM sqlite_schema')).toEqual([[0n]]);
        if (isScript) expect(h.script(c, all.join('\n'))).toBe(null);
        else h.ok(c, ...all);
        for (const reader of [c, other, h.connect()])
          expect(h.run(reader, FIND)[0], String([isScript, order.indexOf(lines[0]!), reader])).toMatchObject({
            error: null,
            rows: [[3n]],
          });
        h.ok(other, "INSERT INTO f(rowid, body) VALUES (4, 'low sun')");
        expect(h.rows(c, FIND)).toEqual([[3n], [4n]]);
        expect(h.errorOf(c, 'DELETE FROM f_data')?.message).toContain('may not be modified');
        expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
        h.ok(c, 'DROP TABLE f');
        expect(h.rows(other, 'SELECT count(*) FROM sqlite_schema')).toEqual([[0n]]);
      }
    }
  });

  it('is visible to other clients even if only the table was created', async () => {
    const h = await CoreHarness.create();
    const [other, c] = [h.connect(), h.connect()];
    expect(h.errorOf(other, 'SELECT count(*) FROM s')).not.toBe(null);
    h.ok(
      c,
      'PRAGMA writable_schema=ON',
      entry('s', 'CREATE VIRTUAL TABLE s USING dbstat'),
      'PRAGMA writable_schema=OFF',
    );
    expect(h.rows(other, 'SELECT count(*) FROM s')).toEqual([[1n]]);
  });

  it('writes nothing into the schema but virtual tables that SQLite would have made', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    h.ok(c, 'CREATE TABLE t (x)', 'PRAGMA writable_schema=ON');
    expect(h.rows(c, 'PRAGMA writable_schema')).toEqual([[1n]]);
    const fts = 'CREATE VIRTUAL TABLE f USING fts5(body)';
    for (const [sql, why] of [
      [entry('f', 'CREATE VIRTUAL TABLE f USING spellfix1(body)'), 'no such module: spellfix1'],
      [entry('f', 'CREATE VIRTUAL TABLE f USING fts5(body'), 'f cannot be created'],
      [entry('f', 'CREATE TABLE f (x)'), 'does not create a virtual table of that name'],
      [entry('g', fts), 'does not create a virtual table of that name'],
      [entry('f', `${fts}; DROP TABLE f`), 'does not create a virtual table of that name'],
      [entry('T', 'CREATE VIRTUAL TABLE T USING fts5(body)'), 'already exists'],
      [entry('f', fts).replace(',0,', ',2,'), 'may not be modified'],
      [`${entry('f', fts).slice(0, -1)}, ('table','g','g',0,'x')`, 'may not be modified'],
      ["UPDATE sqlite_schema SET sql = 'x'", 'may not be modified'],
      ['DELETE FROM sqlite_schema', 'may not be modified'],
    ] as const) {
      expect(h.errorOf(c, sql)?.message, sql).toContain(why);
    }
    expect(h.errorOf(c, 'DELETE FROM sqlite_schema')?.nextStep).toContain('tidemark import');
    h.ok(c, 'PRAGMA writable_schema=OFF');
    expect(h.errorOf(c, entry('f', fts))?.message).toContain('may not be modified');
    expect(h.rows(c, 'SELECT name FROM sqlite_schema')).toEqual([['t']]);
    // The connection does not keep the permission to write to the schema.
    expect(h.errorOf(c, "UPDATE sqlite_schema SET sql = 'x'")?.message).toContain('may not be modified');
  });
});
