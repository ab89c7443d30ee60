/**
 * A span is the LSN range of one large commit, which the manifest declares before the first record is sent.
 * Storage nodes coalesce its records as they arrive, although no reader may see them before the last one is
 * durable. A takeover that finds the log ending inside the span continues from the state before it.
 */
import type { Lsn } from './lsn.ts';

export interface CommitSpan {
  /** The state before the commit. It was durable when the span was declared. */
  readonly afterLsn: Lsn;
  /** The commit's CPL. */
  readonly lastLsn: Lsn;
  /** The newest commit timestamp at `afterLsn`. */
  readonly afterMicros: number;
}

/** Returns true if a log that ends at `lsn` holds some of the span's records, but not all. */
export function isInside<Span extends Omit<CommitSpan, 'afterMicros'>>(
  span: Span | undefined,
  lsn: number,
): span is Span {
  return span !== undefined && lsn > span.afterLsn && lsn < span.lastLsn;
}
