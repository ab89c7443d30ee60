/** The retry loops, against a client that records its calls. */
import { describe, expect, it } from 'vitest';
import {
  concurrentTransaction,
  isConflict,
  type RetriedTransaction,
  type RetryingClient,
  retryOnConflict,
} from '../../../client/retry.ts';

const errorWith = (code: string, message: string): Error => Object.assign(new Error(message), { code });
const CONFLICT = errorWith('SQLITE_BUSY', 'database is locked (SQLITE_BUSY_SNAPSHOT)');

/** `fail` returns the error of a call, or null if it succeeds. */
function recordingClient(
  calls: string[],
  fail: (call: string) => Error | null,
): RetryingClient<RetriedTransaction> {
  const call = async (text: string): Promise<void> => {
    calls.push(text);
    const error = fail(text);
    if (error !== null) throw error;
  };
  return {
    protocol: 'ws',
    transaction: async (mode) => {
      calls.push(String(mode));
      return {
        execute: call,
        batch: ([, begin = '']) => call(begin),
        commit: () => call('COMMIT'),
        close: () => calls.push('close'),
      };
    },
  };
}

describe('retrying', () => {
  it('recognizes a conflict among the causes, but not a lock timeout', () => {
    expect(isConflict(new Error('Failed query', { cause: CONFLICT }))).toBe(true);
    expect(isConflict(errorWith('SQLITE_BUSY', 'database is locked'))).toBe(false);
  });

  it("recognizes a conflict in the errors of Prisma's adapter and client", () => {
    const adapterError = (originalMessage: string): Error =>
      new Error('SocketTimeout', { cause: { kind: 'SocketTimeout', originalMessage } });
    const conflict = adapterError(`SQLITE_BUSY: database is locked: changed (SQLITE_BUSY_SNAPSHOT)`);
    expect(isConflict(conflict)).toBe(true);
    expect(isConflict(Object.assign(new Error('P2010'), { meta: { driverAdapterError: conflict } }))).toBe(
      true,
    );
    expect(isConflict(adapterError('SQLITE_BUSY: database is locked'))).toBe(false);
    expect(isConflict(adapterError('SQLITE_CONSTRAINT: SQLITE_BUSY_SNAPSHOT'))).toBe(false);
  });

  it('stops at the limit of attempts, and at any other error', async () => {
    const seen: number[] = [];
    const failing = (error: Error) => async (conflicts: number) => {
      seen.push(conflicts);
      throw error;
    };
    await expect(retryOnConflict(failing(CONFLICT), { maxAttempts: 3 })).rejects.toBe(CONFLICT);
    await expect(retryOnConflict(failing(errorWith('OUTCOME_UNKNOWN', 'unknown')))).rejects.toThrow(
      'unknown',
    );
    expect(seen).toEqual([0, 1, 2, 0]);
  });

  it('takes the lock only after eight conflicts', async () => {
    const calls: string[] = [];
    const client = recordingClient(calls, (call) =>
      call === 'COMMIT' && !calls.includes('write') ? CONFLICT : null,
    );
    expect(await concurrentTransaction(client, async () => 'done')).toBe('done');
    const attempt = ['deferred', 'BEGIN CONCURRENT', 'COMMIT', 'close'];
    expect(calls).toEqual([
      ...Array(8).fill(attempt).flat(),
      'write',
      'PRAGMA schema_version',
      'COMMIT',
      'close',
    ]);
  });

  it('takes the lock on a server that lacks BEGIN CONCURRENT', async () => {
    const calls: string[] = [];
    const syntaxError = errorWith('SQLITE_ERROR', 'near "CONCURRENT": syntax error');
    const client = recordingClient(calls, (call) => (call === 'BEGIN CONCURRENT' ? syntaxError : null));
    await concurrentTransaction(client, (transaction) => transaction.execute('work'));
    expect(calls.slice(2)).toEqual(['close', 'write', 'PRAGMA schema_version', 'work', 'COMMIT', 'close']);
  });
});

it("recognizes a conflict in an embedded replica's error, which has no code", () => {
  const remote = (code: number, text: string) => errorWith('', `RemoteSqliteFailure(0, ${code}, "${text}")`);
  expect(isConflict(remote(5, `SQLITE_BUSY: ${CONFLICT.message}`))).toBe(true);
  expect(isConflict(remote(1811, 'SQLITE_CONSTRAINT: SQLITE_BUSY_SNAPSHOT'))).toBe(false);
});

it("recognizes a conflict in the libsql package's errors, which have no code", () => {
  const busy = '"database is locked: another transaction has changed a result (SQLITE_BUSY_SNAPSHOT)"';
  expect(isConflict(errorWith('', `Hrana(Api(${busy}))`))).toBe(true);
  const streamError = `Hrana(StreamError(Error { message: ${busy}, code: "SQLITE_BUSY" }))`;
  expect(isConflict(errorWith('', streamError))).toBe(true);
  expect(isConflict(errorWith('', 'Hrana(Api("database is locked"))'))).toBe(false);
  expect(isConflict(errorWith('', 'Hrana(Api("no such table: SQLITE_BUSY_SNAPSHOT"))'))).toBe(false);
});
