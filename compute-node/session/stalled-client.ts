/**
 * Decides when a client that takes no results is given up. It counts as idle: it may block other writers for
 * `writeTransactionIdleMs`, and keep its stream for `streamIdleMs`.
 */
import type { Timer } from '../../src/env/env.ts';
import type { EngineConnection } from '../engine/api.ts';
import type { IdleTimers } from './idle-timers.ts';
import type { SessionLimits } from './limits.ts';

/** The batch may take the writer lock, and others may want it, at any time during the wait. */
const LOOKS_PER_TIMEOUT = 5;

export interface StallWatch {
  onStalled(afterMs: number): void;
  /** Returns a value that changes whenever the client takes bytes. It is called only under the writer lock. */
  progress?(): string;
}

/** Cancel the timer when the client has taken the results. */
export function watchStall(
  { timers, limits }: { readonly timers: IdleTimers; readonly limits: SessionLimits },
  connection: Pick<EngineConnection, 'holdsWriterLock' | 'holdsUpWriters'> | null,
  { onStalled, progress }: StallWatch,
): Timer {
  const stepMs = Math.ceil(Math.min(limits.writeTransactionIdleMs, limits.streamIdleMs) / LOOKS_PER_TIMEOUT);
  let idleMs = 0;
  let last: string | undefined;
  const look = (): void => {
    const now = connection?.holdsWriterLock === true ? progress?.() : undefined;
    idleMs = last === undefined || now === last ? idleMs + stepMs : 0;
    last = now;
    const limitMs = connection?.holdsUpWriters === true ? limits.writeTransactionIdleMs : limits.streamIdleMs;
    if (idleMs >= limitMs) onStalled(limitMs);
    else timer = timers.after(stepMs, look);
  };
  let timer = timers.after(stepMs, look);
  return { cancel: () => timer.cancel() };
}
