/** Finds the write transaction of an idle client that holds up other writers, and rolls it back. */
import type { Timer } from '../../src/env/env.ts';
import type { EngineConnection, Step } from '../engine/api.ts';
import type { EngineLink } from './engine-link.ts';
import type { IdleTimers } from './idle-timers.ts';

/** How often a transaction that has exceeded its idle timeout is checked for blocking other writers. */
const IDLE_LOOK_MS = 250;

export const ROLLBACK: Step = {
  statement: { sql: 'ROLLBACK', args: [], namedArgs: [], wantRows: false, isUncounted: true },
  condition: null,
};

export class IdleTransactionWatch {
  readonly #link: EngineLink;
  readonly #timers: IdleTimers;
  readonly #limitMs: number;
  readonly #onInTheWay: () => void;
  #timer: Timer | null = null;

  constructor(link: EngineLink, timers: IdleTimers, limitMs: number, onInTheWay: () => void) {
    this.#link = link;
    this.#timers = timers;
    this.#limitMs = limitMs;
    this.#onInTheWay = onInTheWay;
  }

  /** With `isOverdue`, the client has been idle for too long already. */
  start(isOverdue = false): void {
    if (this.#link.connection?.holdsWriterLock !== true) return;
    this.#timer = this.#timers.after(isOverdue ? IDLE_LOOK_MS : this.#limitMs, () => {
      this.#timer = null;
      if (this.#link.connection?.holdsUpWriters === true) this.#onInTheWay();
      else this.start(true);
    });
  }

  /** Gives the client its whole time again, if it is being watched. */
  restart(): void {
    if (this.#timer === null) return;
    this.cancel();
    this.start();
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }
}

/** Never leaves the writer lock held. */
export async function rollBack(link: EngineLink, connection: EngineConnection): Promise<void> {
  let failed = false;
  try {
    await connection.run([ROLLBACK], {
      consistency: 'snapshot',
      onEvent: (event) => {
        if (event.kind === 'step-error') failed = true;
      },
    });
  } catch {
    failed = true;
  }
  // If the rollback failed, closing the connection releases the lock. The next request reconnects.
  if ((failed || !connection.isAutocommit) && link.connection === connection) {
    await link.drop('UNAVAILABLE', 'it was closed to roll back its transaction');
  }
}
