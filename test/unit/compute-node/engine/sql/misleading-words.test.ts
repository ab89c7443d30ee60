/** A word in a comment, a string or a name decides nothing. */
import { expect, it } from 'vitest';
import { isPlainRead } from '../../../../../compute-node/engine/classify-batch.ts';
import { fillsSamples, virtualTableEntryOf } from '../../../../../compute-node/engine/sql/dump-statements.ts';
import { literalsOf } from '../../../../../compute-node/engine/sql/syntax.ts';
import { mayReadWriteCounts } from '../../../../../compute-node/engine/sql/text.ts';
import { leavesState } from '../../../../../compute-node/engine/sql/traceless-pragmas.ts';
import { NO_STATE, stateAfter } from '../../../../../compute-node/session/connection-state.ts';
import { settingsNamedIn } from '../../../../../compute-node/session/pragma-settings.ts';

it.each([
  ['INSERT INTO changes (a) VALUES (1)', false],
  ["SELECT 'changes()' -- last_insert_rowid()", false],
  ['SELECT last_insert_rowid(*)', true],
])('knows whether %s reads a count of writes', (sql, expected) => {
  expect(mayReadWriteCounts(sql)).toBe(expected);
});

it.each([
  ["SELECT 'see pragma_foreign_keys' -- sqlite_temp_schema", true],
  ["SELECT * FROM t, 'pragma_foreign_keys'", false],
  ['SELECT * FROM temp.[SQLITE_TEMP_schema]', false],
])('knows whether %s gives the same result on every connection', (sql, expected) => {
  expect(isPlainRead(sql)).toBe(expected);
});

it.each([
  ["CREATE TABLE weather (temp REAL); INSERT INTO notes VALUES ('a temporary pragma')", false],
  ['/* first */ PRAGMA table_info(t); PRAGMA foreign_keys', false],
  ['SELECT 1; CREATE TEMP VIEW v AS SELECT 1', true],
  ["CREATE VIRTUAL TABLE IF NOT EXISTS 'Temp'.t USING fts5(a)", true],
  ['ANALYZE temp', true],
  ['PRAGMA temp.user_version = 1', true],
  ['EXPLAIN QUERY PLAN PRAGMA foreign_keys = OFF', true],
  ['PRAGMA foreign_keys = OFF and more', true],
])('knows whether %s leaves state in its connection', (sql, expected) => {
  expect(leavesState(sql)).toBe(expected);
});

it('names only the settings that a PRAGMA sets', () => {
  const script =
    "PRAGMA 'query_only' /**/ (1); PRAGMA foreign_keys -- = 0\n; UPDATE t SET recursive_triggers = 1";
  expect(settingsNamedIn(script)).toEqual(['query_only']);
});

it.each([
  ['case_sensitive_like', "SELECT 'I like it' -- like", "SELECT 'a' LIKE 'A'"],
  ['ignore_check_constraints', "SELECT 'integrity_check'", 'SELECT * FROM pragma_quick_check'],
])('knows which statements use %s', (flag, idle, using) => {
  const isUsedBy = (sql: string) =>
    [...stateAfter(NO_STATE, [`PRAGMA ${flag} = ON`, sql]).flags.values()][0]?.isUsed;
  expect([idle, using].map(isUsedBy)).toEqual([false, true]);
});

it('takes no constant from a comment or a name', () => {
  expect(literalsOf(`SELECT /* don't */ secret, 'a', "b 2", 3 -- 'c'`)).toEqual(['a', '3']);
});

it("accepts a dump's own statements with comments, and nothing that does more", () => {
  const entry =
    "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','a''b','a''b',0,'text')";
  expect(virtualTableEntryOf(`-- next\n${entry}; SELECT 1`)).toEqual({ name: "a'b", sql: 'text' });
  const others = [`${entry}, ('table','c','c',0,'')`, `${entry} RETURNING 1`, entry.replace(',0,', ',2,')];
  expect(others.map(virtualTableEntryOf)).toEqual([null, null, null]);
  const samples = ['/**/ INSERT INTO [sqlite_stat4]\nVALUES (1)', 'INSERT INTO t SELECT * FROM sqlite_stat4'];
  expect(samples.map(fillsSamples)).toEqual([true, false]);
});
