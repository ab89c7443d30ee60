/**
 * Offloads a read to a reader thread and waits for it to end. The reader uses this connection's read point,
 * which stays pinned meanwhile, and sends the result to the client itself. The batch keeps its connection,
 * its transaction and its position in this thread.
 */
import type { FromWorker, OffloadedRead, ReadOutcome } from '../worker-messages.ts';
import type { Connection, Offload } from './connection.ts';
import type { LongReads } from './scheduling/long-reads.ts';
import type { Wait, Wake } from './scheduling/scheduler.ts';
import { MAX_WAITING_CACHES } from './handle/growing-cache.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { TimeSlice } from './time-slice.ts';
import type { Pass } from './batch-strategy.ts';

export interface Offloading {
  readonly longReads: LongReads;
  readonly inFlight: Set<Offload>;
}

export interface OffloadEnvironment {
  nowMs(): number;
  readonly post: (message: FromWorker) => void;
}

/** Runs a read in a reader thread. All earlier output of the batch must already have been posted. */
export function* offload(
  env: OffloadEnvironment,
  { inFlight, longReads }: Offloading,
  connection: Connection,
  handle: SqlHandle,
  timeSlice: TimeSlice,
  read: Pick<OffloadedRead, 'run' | 'step' | 'statement' | 'jsonForm' | 'isLong' | 'earlier'>,
  pass: Pass | null,
): Generator<Wait, ReadOutcome, Wake> {
  const { id, slot, transactionDeadlineMs } = connection;
  const { readPoint, schema } = handle.shareReadPoint();
  const away: Offload = { readPoint, isLong: read.isLong, ended: null };
  connection.offload = away;
  if (inFlight.size >= MAX_WAITING_CACHES) handle.cache.empty();
  inFlight.add(away);
  env.post({
    kind: 'offload',
    read: {
      ...read,
      connection: id,
      slot,
      readPoint,
      schema,
      client: handle.memory,
      hasOnlyOwnSql: connection.options.hasOnlyOwnSql,
      timeLeftMs: transactionDeadlineMs === null ? null : transactionDeadlineMs - env.nowMs(),
      ...(pass === null ? null : { pass: pass.setup, externalAccess: connection.options.externalAccess }),
    },
  });
  // A cancellation also reaches the reader thread, so always wait for the read to end there first.
  while (away.ended === null) yield* timeSlice.waitInAnyCase(null);
  inFlight.delete(away);
  connection.offload = null;
  // The client has now seen the volume at this read point, whatever this handle has read.
  handle.file.noteVersion(readPoint);
  const { outcome, tookMs, needs = null } = away.ended;
  if (outcome === 'ok' || outcome === 'error') pass?.adopt(needs);
  connection.excuse(tookMs ?? 0);
  if (tookMs !== null) longReads.note(read.statement.sql, tookMs, env.nowMs());
  return outcome;
}
