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
  const { writeTransactionIdleMs, streamIdleMs } = limits;
  const lookMs = writeTransactionIdleMs / LOOKS_PER_TIMEOUT;
  let deadlines: Timer[] = [];
  let isIdle = false;
  let last: string | undefined;
  const cancel = (): void => {
    for (const timer of [looking, ...deadlines]) timer.cancel();
  };
  const giveUp = (afterMs: number): void => {
    cancel();
    onStalled(afterMs);
  };
  const restart = (): void => {
    isIdle = false;
    for (const timer of deadlines) timer.cancel();
    const onIdle = (): void => {
      isIdle = true;
      look();
    };
    deadlines = [
      timers.after(writeTransactionIdleMs, onIdle),
      timers.after(streamIdleMs, () => giveUp(streamIdleMs)),
    ];
  };
  const look = (): void => {
    looking.cancel();
    looking = timers.after(lookMs, look);
    const now = connection?.holdsWriterLock === true ? progress?.() : undefined;
    if (last !== undefined && now !== last) restart();
    last = now;
    if (isIdle && connection?.holdsUpWriters === true) giveUp(writeTransactionIdleMs);
  };
  let looking = timers.after(lookMs, look);
  restart();
  return { cancel };
}
