import { expect, it } from 'vitest';
import { parameterNamesOf } from '../../../../compute-node/engine/worker/sqlite/private-structs.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';

const lib = await SqliteLibrary.load();

it.each([
  '1',
  '?, ?',
  '?3, ?, ?1, ?01, ?3',
  ':a, @a, $a, :a, ?, ?2, ?9, :ünï, $x::y(z)',
  Array.from({ length: 300 }, (_, i) => (i % 2 ? `?${900 - i}` : `:${'n'.repeat(i + 1)}`)).join(),
])("gives SQLite's names (%#)", (list) => {
  const { c } = lib;
  lib.withString(':memory:', (name) => c.sqlite3_open_v2(name, lib.out, 0x6, 0));
  const db = lib.pointer(lib.out);
  lib.withString(`SELECT ${list}`, (sql) => c.sqlite3_prepare_v3(db, sql, -1, 0, lib.out, 0));
  const statement = lib.pointer(lib.out);
  expect(statement).not.toBe(0);
  const expected = Array.from({ length: c.sqlite3_bind_parameter_count(statement) }, (_, i) =>
    lib.string(c.sqlite3_bind_parameter_name(statement, i + 1)),
  );
  expect(parameterNamesOf(lib, statement)).toEqual(expected);
  c.sqlite3_finalize(statement);
  c.sqlite3_close_v2(db);
});
