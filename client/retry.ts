/** Retry loops for concurrent transactions. They work with this package's client and with `@libsql/client`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { doubled } from '../src/base/backoff.ts';
import { closing } from '../src/base/cleanup.ts';
import { refuseUnknownOptions } from '../src/base/unknown-names.ts';

const DEFAULT_MAX_ATTEMPTS = 50;
/** A transaction that holds the lock stalls all others, whose snapshots then age and conflict too. */
const DEFAULT_LOCK_AFTER = 8;
const MAX_PAUSE_MS = 100;
/** Drizzle wraps errors, so a conflict may be some levels down. */
const MAX_CAUSES = 8;
/** Any PRAGMA makes a concurrent transaction take the writer lock. */
const TAKE_LOCK = 'PRAGMA schema_version';

export interface RetryOptions {
  /** The number of attempts, after which the last conflict is thrown. The default is 50. */
  readonly maxAttempts?: number;
}

export interface ConcurrentOptions extends RetryOptions {
  /** The number of conflicts after which the transaction takes the writer lock. The default is 8. */
  readonly lockAfter?: number;
}

/** The methods of a transaction that `concurrentTransaction` calls. */
export interface RetriedTransaction {
  execute(sql: string): Promise<unknown>;
  batch(statements: string[]): Promise<unknown>;
  commit(): Promise<void>;
  close(): void;
}

export interface RetryingClient<T extends RetriedTransaction> {
  readonly protocol: string;
  transaction(mode?: 'write' | 'deferred'): Promise<T>;
}

/** Returns true if the error, or one of its causes, is SQLITE_BUSY_SNAPSHOT. */
export function isConflict(error: unknown): boolean {
  let cause = error;
  for (let depth = 0; depth < MAX_CAUSES && cause instanceof Error; depth += 1) {
    const { code, extendedCode } = cause as { code?: unknown; extendedCode?: unknown };
    if (code === 'SQLITE_BUSY_SNAPSHOT' || extendedCode === 'SQLITE_BUSY_SNAPSHOT') return true;
    // `@libsql/client` drops the extended code of a server's error.
    if (code === 'SQLITE_BUSY' && cause.message.includes('SQLITE_BUSY_SNAPSHOT')) return true;
    if (isConflictMessage(cause.message)) return true;
    // Prisma's adapter describes the error in a plain object, which Prisma's client passes on in `meta`.
    const { meta } = cause as { meta?: { driverAdapterError?: unknown } | null };
    const { originalMessage = '' } = (cause.cause ?? {}) as { originalMessage?: unknown };
    if (isConflictMessage(String(originalMessage))) return true;
    cause = cause.cause ?? meta?.driverAdapterError;
  }
  return false;
}

/** `@libsql/client`, an embedded replica and the `libsql` package each wrap the server's message differently. */
function isConflictMessage(message: string): boolean {
  const wrapped = /^SQLITE_BUSY|RemoteSqliteFailure\(\d+, 5, |^Hrana\b.*"database is locked: /s;
  return wrapped.test(message) && message.includes('SQLITE_BUSY_SNAPSHOT');
}

/**
 * Calls `attempt`, which must run one whole transaction, until it does not conflict. It receives the number of
 * conflicts so far. Any other error is thrown at once, because the transaction may have committed.
 */
export async function retryOnConflict<Result>(
  attempt: (conflicts: number) => Promise<Result>,
  options: RetryOptions = {},
): Promise<Result> {
  refuseUnknownOptions('retryOnConflict()', options, { maxAttempts: true });
  const { maxAttempts = DEFAULT_MAX_ATTEMPTS } = options;
  if (!(maxAttempts >= 1)) throw new RangeError(`maxAttempts must be at least 1, but is ${maxAttempts}`);
  for (let conflicts = 0; ; conflicts += 1) {
    try {
      return await attempt(conflicts);
    } catch (error) {
      if (!isConflict(error) || conflicts + 1 >= maxAttempts) throw error;
    }
    // A random pause separates transactions that keep conflicting with each other.
    if (conflicts > 0) await sleep(Math.random() * doubled(1, MAX_PAUSE_MS, conflicts));
  }
}

/**
 * Runs `work` in a concurrent transaction, commits, and returns the result of `work`. After a conflict, `work`
 * runs again in a new transaction. If it throws any other error, the transaction is rolled back.
 */
export async function concurrentTransaction<T extends RetriedTransaction, Result>(
  client: RetryingClient<T>,
  work: (transaction: T) => Promise<Result>,
  options: ConcurrentOptions = {},
): Promise<Result> {
  refuseUnknownOptions('concurrentTransaction()', options, { maxAttempts: true, lockAfter: true });
  const { lockAfter = DEFAULT_LOCK_AFTER, ...retries } = options;
  return retryOnConflict(async (conflicts) => {
    using transaction = closing(
      (conflicts < lockAfter ? await beginConcurrent(client) : null) ?? (await beginLocked(client)),
    );
    const result = await work(transaction);
    await transaction.commit();
    return result;
  }, retries);
}

/** Returns null if the database has no concurrent transactions: a local file, or an older server. */
async function beginConcurrent<T extends RetriedTransaction>(client: RetryingClient<T>): Promise<T | null> {
  if (client.protocol === 'tidemark') return client.transaction('concurrent' as 'write');
  if (client.protocol === 'file') return null;
  // `@libsql/client` has no such mode, so its transaction is replaced. A statement must follow BEGIN in the
  // batch: the server then knows that a library manages the transaction, and never continues it in autocommit.
  const transaction = await client.transaction('deferred');
  try {
    await transaction.batch(['ROLLBACK', 'BEGIN CONCURRENT', 'SELECT 1']);
    return transaction;
  } catch (error) {
    transaction.close();
    if (error instanceof Error && error.message.includes('near "CONCURRENT"')) return null;
    throw error;
  }
}

async function beginLocked<T extends RetriedTransaction>(client: RetryingClient<T>): Promise<T> {
  const transaction = await client.transaction('write');
  try {
    // The volume's setting may have made this transaction concurrent too.
    await transaction.execute(TAKE_LOCK);
    return transaction;
  } catch (error) {
    transaction.close();
    throw error;
  }
}
