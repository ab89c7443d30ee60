import { describe, expect, it } from 'vitest';
import { SqlFailure } from '../../../../compute-node/engine/api.ts';
import { parseConsistency, STRONG } from '../../../../compute-node/session/consistency.ts';
import { isExpected, reportError, SessionError } from '../../../../compute-node/session/errors.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../../compute-node/session/limits.ts';
import { StoredSql } from '../../../../compute-node/session/stored-sql.ts';
import { transactionEffect } from '../../../../compute-node/engine/sql/transaction-statement.ts';
import { leavesTransactionOpen } from '../../../../compute-node/session/transaction-effect.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';

describe('transactionEffect', () => {
  it.each([
    ['BEGIN', 'begin'],
    ['begin immediate', 'begin'],
    [' -- hello\n /* there */ Begin;', 'begin'],
    ['savepoint a', 'savepoint'],
    ['COMMIT', 'commit'],
    ['end transaction', 'commit'],
    ['ROLLBACK', 'rollback'],
    ['rollback transaction;', 'rollback'],
    ['rollback; to', 'rollback'],
    ['ROLLBACK TO a', 'rollback-to'],
    ['rollback /**/ transaction to savepoint a', 'rollback-to'],
    ['release a', 'release'],
    ['select 1', 'other'],
    ['beginning', 'other'],
    ['', 'other'],
    ['/* unclosed begin', 'other'],
  ])('%j is %s', (sql, word) => {
    expect(transactionEffect(sql)).toBe(word);
  });

  // At this length a quadratic search would outlast the test's timeout.
  it('finds the word behind megabytes of comments and spaces', () => {
    const sql = `${'/* x */ -- y\n'.repeat(100_000)}${' '.repeat(2_000_000)}rollback`;
    expect(transactionEffect(sql)).toBe('rollback');
  });
});

describe('leavesTransactionOpen', () => {
  it.each([
    ['UPDATE t SET a = CASE WHEN a THEN 1 END', true, true],
    ["INSERT INTO t VALUES ('; commit;') -- ; rollback", true, true],
    [
      'CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE 1 WHEN 1 THEN 1 END; END; SELECT 1',
      true,
      true,
    ],
    ['CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END; END', true, false],
    ['CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END', false, false],
    ['RELEASE nested; ROLLBACK TO outer', true, true],
    ['BEGIN; DELETE FROM t; COMMIT', false, false],
    ['COMMIT; SAVEPOINT a', true, true],
  ])('%j, open before: %j, after: %j', (script, wasOpen, isOpen) => {
    expect(leavesTransactionOpen(script, wasOpen)).toBe(isOpen);
  });
});

describe('parseConsistency', () => {
  it('is strong unless said otherwise', () => {
    expect(parseConsistency(undefined, null)).toBe(STRONG);
    expect(parseConsistency('session', '42')).toEqual({ level: 'session', minLsn: 42 });
    expect(parseConsistency('snapshot', undefined)).toEqual({ level: 'snapshot', minLsn: 0 });
    expect(parseConsistency(undefined, 7)).toEqual({ level: 'strong', minLsn: 7 });
  });

  it.each([
    ['eventual', null],
    [5, null],
    ['session', '-1'],
    ['session', '1.5'],
    ['session', '99999999999999999'],
    ['session', {}],
  ])('refuses %j at %j', (level, lsn) => {
    expect(() => parseConsistency(level, lsn)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  });
});

describe('StoredSql', () => {
  const limits = { ...DEFAULT_SESSION_LIMITS, maxStoredSqlCount: 2, maxStoredSqlBytes: 10 };

  it('stores, finds, closes and reuses ids', () => {
    const sqls = new StoredSql(limits);
    sqls.store(1, 'select 1');
    expect(sqls.get(1)).toBe('select 1');
    sqls.close(1);
    sqls.close(1);
    expect(() => sqls.get(1)).toThrow(expect.objectContaining({ code: 'SQL_NOT_STORED' }));
    sqls.store(1, 'select 2');
  });

  it('is bounded in count and bytes', () => {
    const sqls = new StoredSql(limits);
    sqls.store(1, 'a');
    expect(() => sqls.store(2, 'x'.repeat(10))).toThrow(
      expect.objectContaining({ code: 'SQL_STORE_TOO_LARGE' }),
    );
    sqls.store(2, 'b');
    expect(() => sqls.store(3, 'c')).toThrow(expect.objectContaining({ code: 'SQL_STORE_TOO_MANY' }));
  });
});

describe('reportError', () => {
  it('reports errors that clients and the cluster can cause, and hides the details of bugs', () => {
    const sql = { code: 'SQLITE_ERROR', extendedCode: null, message: 'no', offset: 3 };
    expect(reportError(new SqlFailure(sql))).toEqual({ ...sql, nextStep: null });
    const tidemark = new TidemarkError('NO_QUORUM', 'alone', { nextStep: 'wait' });
    expect(reportError(tidemark)).toMatchObject({ code: 'NO_QUORUM', message: 'alone', nextStep: 'wait' });
    expect(reportError(new SessionError('BATON_REUSED', 'again'))).toMatchObject({ code: 'BATON_REUSED' });
    const bug = new TypeError('secret path /root');
    expect(isExpected(bug)).toBe(false);
    expect(JSON.stringify(reportError(bug))).not.toContain('secret');
  });
});
