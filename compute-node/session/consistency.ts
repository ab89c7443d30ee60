/** The consistency level of a request or connection, and the LSN token of the `session` level. */
import { type Lsn, NO_LSN, toLsn } from '../../src/log/lsn.ts';
import type { RunOptions } from '../engine/api.ts';
import { SessionError } from './errors.ts';

export interface Consistency {
  readonly level: RunOptions['consistency'];
  /** The lowest LSN that a `session` read may use. NO_LSN means whatever this stream has seen. */
  readonly minLsn: Lsn;
  /** If set, a read sees all commits acknowledged at least this long before it. Not valid with `strong`. */
  readonly maxStalenessMs?: number;
}

/** These names are headers over HTTP, and URL parameters over WebSocket. */
export const CONSISTENCY_WORDS = [
  'tidemark-consistency',
  'tidemark-min-lsn',
  'tidemark-max-staleness-ms',
] as const;

export const STRONG: Consistency = { level: 'strong', minLsn: NO_LSN };

/** Parses the client's values. Null or undefined means that a value was not given. */
export function parseConsistency(level: unknown, minLsn: unknown): Consistency {
  if (level == null && minLsn == null) return STRONG;
  if (level != null && level !== 'strong' && level !== 'session' && level !== 'snapshot') {
    throw new SessionError(
      'BAD_REQUEST',
      `${JSON.stringify(level)} is not a consistency level`,
      'use strong, session or snapshot',
    );
  }
  return { level: level ?? 'strong', minLsn: minLsn == null ? NO_LSN : parseLsn(minLsn) };
}

/** Returns `consistency` with the client's maximum staleness, if it gave one. */
export function withMaxStaleness(consistency: Consistency, milliseconds: unknown): Consistency {
  if (milliseconds == null) return consistency;
  if (typeof milliseconds !== 'string' || !/^\d{1,9}$/.test(milliseconds)) {
    throw new SessionError(
      'BAD_REQUEST',
      `${JSON.stringify(milliseconds)} is not a valid maximum staleness`,
      'specify it in whole milliseconds, such as 500',
    );
  }
  if (consistency.level === 'strong') {
    throw new SessionError(
      'BAD_REQUEST',
      'strong reads are never stale, so they do not accept a maximum staleness',
      'use it with session or snapshot consistency',
    );
  }
  return { ...consistency, maxStalenessMs: Number(milliseconds) };
}

function parseLsn(value: unknown): Lsn {
  const number = typeof value === 'string' && /^\d{1,16}$/.test(value) ? Number(value) : value;
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 0) {
    throw new SessionError(
      'BAD_REQUEST',
      `${JSON.stringify(value)} is not an LSN`,
      'use the LSN of an earlier result, as decimal digits',
    );
  }
  return toLsn(number);
}
