/**
 * Tests whether a batch may commit, judging by its text. The client gets this verdict when the real outcome
 * is unavailable.
 */
import { describe, expect, it } from 'vitest';
import { isReadBatch, mayCommit } from '../../../../compute-node/engine/classify-batch.ts';

function ofSteps(...texts: readonly string[]) {
  const statement = (sql: string) => ({ sql, args: [], namedArgs: [], wantRows: true });
  return {
    kind: 'steps',
    steps: texts.map((sql) => ({ statement: statement(sql), condition: null })),
  } as const;
}

describe('a batch that any compute node can run', () => {
  const BEGIN = 'BEGIN TRANSACTION READONLY';

  it.each([
    [[BEGIN, 'SELECT 1', 'COMMIT'], true],
    [[BEGIN, 'SELECT 1'], false],
    [['BEGIN IMMEDIATE', 'SELECT 1', 'COMMIT'], false],
    [[BEGIN, 'COMMIT', 'DELETE FROM t', 'COMMIT'], false],
    [[BEGIN, 'PRAGMA foreign_keys=ON', 'COMMIT'], false],
    [[BEGIN, 'SELECT 1', 'ROLLBACK TO a'], false],
  ])('%j: %s', (texts, is) => {
    expect(isReadBatch(ofSteps(...texts).steps)).toBe(is);
  });

  it('ends whichever step fails', () => {
    const { steps } = ofSteps(BEGIN, 'SELECT 1', 'COMMIT', 'ROLLBACK');
    const unless = (step: number) =>
      isReadBatch([
        ...steps.slice(0, 3),
        { ...steps[3]!, condition: { kind: 'not', cond: { kind: 'ok', step } } },
      ]);
    expect([unless(2), unless(0)]).toEqual([true, false]);
  });
});

describe('a batch whose outcome can no longer be queried', () => {
  it.each([
    ['a write in autocommit mode', ofSteps('INSERT INTO t VALUES (1)'), true, true],
    ['a write in a transaction that stays open', ofSteps('INSERT INTO t VALUES (1)'), false, false],
    ['a whole transaction', ofSteps('BEGIN', 'DELETE FROM t', 'COMMIT'), true, true],
    ['one that was only begun', ofSteps('BEGIN', 'DELETE FROM t'), true, false],
    ['a write after a rollback', ofSteps('ROLLBACK', 'DELETE FROM t'), false, true],
    ['reads', ofSteps('SELECT 1', 'WITH a AS (SELECT 1) SELECT * FROM a'), true, false],
    ['a script after a rollback', { kind: 'script', sql: 'ROLLBACK; DELETE FROM t' } as const, false, true],
    ['a script in a transaction', { kind: 'script', sql: 'DELETE FROM t' } as const, false, false],
  ])('%s', (_, batch, wasAutocommit, may) => {
    expect(mayCommit(batch, wasAutocommit)).toBe(may);
  });
});
