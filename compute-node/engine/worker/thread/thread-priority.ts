/**
 * Lowers the priority of reader threads, so that commits and short reads go first when CPUs are scarce. Only
 * Linux has per-thread priorities; elsewhere, or without permission, all threads are equal.
 */
import { readlinkSync } from 'node:fs';
import { setPriority } from 'node:os';
import { unlessThrown } from '../../../../src/base/errors.ts';

/** These give a thread about a third and a thirtieth of a normal thread's CPU share, so it is never starved. */
const NICENESS = { reader: 5, demoted: 15 } as const;

/** Returns this thread's id in the operating system, or 0. */
export function ownSystemId(): number {
  return unlessThrown(() => Number(readlinkSync('/proc/thread-self').split('/').at(-1)), 0);
}

/** Lowers a thread's priority permanently, because raising it again requires a privilege. */
export function lowerThreadPriority(systemId = ownSystemId(), to: keyof typeof NICENESS = 'reader'): void {
  try {
    if (systemId > 0) setPriority(systemId, NICENESS[to]);
  } catch {
    // The thread keeps its priority.
  }
}
