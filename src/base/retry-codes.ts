/**
 * The sets of error codes after which work is retried or a connection is opened again. They differ because the
 * work differs: some is safe to run twice, and some may wait for a quorum.
 */
import { type ErrorCode, isTidemarkError, type TidemarkError } from './errors.ts';

export type CodeSet = ReadonlySet<string>;

/** SQLite's codes appear in the errors of statements. */
const codes = (...list: readonly (ErrorCode | `SQLITE_${string}`)[]): CodeSet => new Set(list);

export function hasCodeIn(error: unknown, set: CodeSet): error is TidemarkError {
  return isTidemarkError(error) && set.has(error.code);
}

/** The volume is not open on this compute node. These errors guarantee that the operation has not started. */
export const MOVED = codes('VOLUME_HELD', 'DEPOSED');

/** Use this set only for operations that are safe to run twice. */
export const MOVED_OR_UNAVAILABLE = codes('VOLUME_HELD', 'DEPOSED', 'UNAVAILABLE');

/** The errors of a failover, after which a primary will soon be available. */
export const PRIMARY_GONE = codes('DEPOSED', 'UNAVAILABLE');

/** `tidemark sql PATTERN` reports the outcome of a write that fails with one of these errors as unknown. */
export const MAY_HAVE_COMMITTED = codes('OUTCOME_UNKNOWN', 'UNAVAILABLE', 'INTERNAL');

/** A request that fails as a whole with one of these errors has written nothing. */
export const REFUSED_WHOLE = codes('VOLUME_BLOCKED', 'VOLUME_NOT_FOUND');

/** A batch that fails with one of these errors has committed nothing and is not at fault, so usage leaves it out. */
export const CLUSTER_FAULTS = codes(
  'VOLUME_HELD',
  'DEPOSED',
  'UNAVAILABLE',
  'NO_QUORUM',
  'TIMEOUT',
  'BACKTRACKED',
  'VOLUME_DROPPED',
  'CUT',
);

/** A session's engine has ended, and its connection with it. */
export const ENGINE_ENDED = codes('DEPOSED', 'UNAVAILABLE', 'BACKTRACKED', 'VOLUME_DROPPED');

/** What a read meets if a reset gives the name to another volume meanwhile. It is repeated once. */
export const RESET_UNDER_READ = codes('VOLUME_DROPPED', 'CUT');

/** Errors of a read replica that the primary may not have, so the read is retried there. */
export const REPLICA_ERRORS = codes(
  'GONE',
  'CUT',
  'NO_QUORUM',
  'UNAVAILABLE',
  'DEPOSED',
  'TIMEOUT',
  'SQLITE_READONLY',
);

/** A compute node keeps a change stream open through these errors. */
export const CHANGE_STREAM_RETRIES = codes(
  'UNAVAILABLE',
  'DEPOSED',
  'VOLUME_HELD',
  'NO_QUORUM',
  'DATA_AT_RISK',
  'BEHIND',
  'BACKTRACKED',
  'OVERLOADED',
);

/** `tidemark changes` connects again when its stream ends with one of these errors. */
export const CHANGE_STREAM_RECONNECTS = codes('UNAVAILABLE', 'NO_QUORUM', 'DATA_AT_RISK');

/**
 * A deployment retries a step without halting after these errors, and after those of its change stream. The stored
 * cursor tells the retry whether the failed step was committed.
 */
export const DEPLOYMENT_RETRIES = codes(
  'OUTCOME_UNKNOWN',
  'INTERRUPTED',
  'TIMEOUT',
  'NO_QUORUM',
  'DEPOSED',
  'UNAVAILABLE',
  'SQLITE_BUSY',
);

/** A move of segments repeats its request to the volume's primary after these errors. */
export const SEGMENT_MOVE_RETRIES = codes(
  'DEPOSED',
  'UNAVAILABLE',
  'TIMEOUT',
  'VOLUME_HELD',
  'NO_QUORUM',
  'CHANGE_UNDER_WAY',
  // Another compute node learns of a new storage node within seconds.
  'NODE_NOT_FOUND',
);

/**
 * `tidemark migrate` reads the journal again after these errors, and goes on from there, and `tidemark sql PATTERN`
 * repeats a read. The last three are codes of the client protocol.
 */
export const MIGRATION_RETRIES: CodeSet = new Set([
  ...codes('OUTCOME_UNKNOWN', 'TIMEOUT', 'NO_QUORUM', 'DEPOSED', 'UNAVAILABLE', 'SQLITE_BUSY'),
  ...codes('VOLUME_HELD', 'OVERLOADED', 'BEHIND', 'TRANSACTION_LOST'),
  'TRANSACTION_TIMEOUT',
  'STREAM_EXPIRED',
  'STREAM_CLOSED',
]);
