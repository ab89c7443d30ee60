import { describe, expect, it } from 'vitest';
import { NOTHING_DONE } from '../../../../compute-node/engine/api.ts';
import { WriteCounts } from '../../../../compute-node/session/write-counts.ts';

function afterFailover(): WriteCounts {
  const counts = new WriteCounts();
  counts.noteEvent(
    { ...NOTHING_DONE, lastInsertRowid: 7n, rowsWritten: 1 },
    () => 'INSERT INTO t VALUES (7)',
  );
  counts.connectionChanged();
  return counts;
}

describe('write counts on a new connection', () => {
  it.each([
    'SELECT last_insert_rowid()',
    'INSERT INTO child VALUES (LAST_INSERT_ROWID ( ))',
    'SELECT 1-changes()',
    'SELECT "changes"(/**/)',
    'DELETE FROM t; SELECT last_insert_rowid()',
    'INSERT OR IGNORE INTO t VALUES (1); SELECT last_insert_rowid()',
    'INSERT INTO t VALUES (1); SELECT total_changes()',
    'BEGIN; SELECT changes()',
  ])('refuse %j', (sql) => {
    expect(() => afterFailover().check(sql)).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }));
  });

  it.each([
    "SELECT * FROM pragma_table_info('t')",
    "SELECT 'changes()' -- last_insert_rowid()",
    'INSERT INTO changes (a) VALUES (1)',
    'INSERT INTO t VALUES (1); SELECT last_insert_rowid(), changes()',
    'WITH n AS (SELECT 1) UPDATE t SET a = 1; SELECT changes()',
    'CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT last_insert_rowid(); END',
  ])('allow %j', (sql) => {
    expect(() => afterFailover().check(sql)).not.toThrow();
  });

  it('come back one by one with the writes that set them', () => {
    const counts = afterFailover();
    counts.noteEvent(NOTHING_DONE, () => 'DELETE FROM t WHERE 0');
    counts.check('SELECT changes()');
    counts.noteScript('INSERT INTO t VALUES (8)', false);
    expect(() => counts.check('SELECT last_insert_rowid()')).toThrow('last_insert_rowid()');
    counts.noteScript('INSERT INTO t VALUES (8)', true);
    counts.check('SELECT last_insert_rowid()');
    expect(() => counts.check('SELECT total_changes()')).toThrow('total_changes()');
  });
});

describe('write counts on a connection that has not written', () => {
  it.each([
    'SELECT last_insert_rowid()',
    'SELECT total_changes()',
    'CREATE TABLE t AS SELECT changes()',
    'UPDATE t SET a = 1; INSERT INTO child VALUES (last_insert_rowid())',
  ])('refuse %j', (sql) => {
    expect(() => new WriteCounts().check(sql)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  });

  it.each([
    'INSERT OR IGNORE INTO t VALUES (1); SELECT last_insert_rowid(), changes()',
    'INSERT INTO t VALUES (1) RETURNING last_insert_rowid()',
    'SELECT total_changes(); DELETE FROM t; SELECT total_changes()',
    'BEGIN; SELECT total_changes()',
    'UPDATE t SET a = 1; SELECT changes(), last_insert_rowid()',
    'CREATE TABLE t (a DEFAULT (changes()))',
  ])('allow %j', (sql) => {
    expect(() => new WriteCounts().check(sql)).not.toThrow();
  });
});

it('takes no word in a comment or a definition of a script for a write', () => {
  const counts = new WriteCounts();
  counts.noteScript('-- insert later\nCREATE TABLE t (a REFERENCES p ON DELETE CASCADE)', true);
  expect(() => counts.check('SELECT last_insert_rowid()')).toThrow('no write on this connection');
  expect(() => counts.check('SELECT changes()')).toThrow('no write on this connection');
});

it('knows that an INSERT into a column named conflict sets the rowid', () => {
  afterFailover().check('INSERT INTO t (conflict, ignore) VALUES (1, 2); SELECT last_insert_rowid()');
});
