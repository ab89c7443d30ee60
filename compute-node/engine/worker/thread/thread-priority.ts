/**
 * Lowers the priority of reader threads, so that commits and short reads go first when CPUs are scarce. Only
 * Linux has per-thread priorities; elsewhere, or without permission, all threads are equal.
 */
import { readlinkSync } from 'node:fs';
import { setPriority } from 'node:os';

/** This gives the thread about a third of a normal thread's CPU share, so it is never starved. */
const NICENESS = 5;

/** Lowers this thread's priority permanently, because raising it again requires a privilege. */
export function lowerThreadPriority(): void {
  if (process.platform !== 'linux') return;
  try {
    const thread = Number(readlinkSync('/proc/thread-self').split('/').at(-1));
    if (thread > 0) setPriority(thread, NICENESS);
  } catch {
    // The thread keeps its normal priority.
  }
}
