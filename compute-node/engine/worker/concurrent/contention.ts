/**
 * Lets concurrent transactions take turns at a statement that has caused a conflict, such as one that increments a
 * counter and returns it. A transaction that is about to run such a *contended* statement waits for those that have
 * run it with the same arguments. It then continues on the newest state, instead of repeating all its round trips.
 *
 * 1. Turns only avoid conflicts. The replay at the commit alone decides what commits.
 * 2. A transaction asks for at most one turn, so turns cannot deadlock.
 * 3. Only writes are contended, so a transaction that only reads never waits.
 * 4. A transaction that has reserved a rowid or read the clock takes no turn. On the newest state it could be
 *    overtaken, and its later changes would have no earlier run to be compared with (overtaking.ts).
 */
import type { SqlValue, Statement } from '../../api.ts';
import type { Work } from '../scheduler.ts';
import type { TimeSlice } from '../time-slice.ts';
import { WriterLock } from '../writer-lock.ts';
import type { Transcript } from './transcript.ts';

/** A statement is contended for this long after its last conflict. */
export const CONTENDED_MS = 30_000;
/** A turn ends after this time, so that an idle transaction does not hold up the others. */
export const TURN_MS = 1_000;
const MAX_CONTENDED = 256;
const MAX_SQL_CHARS = 4_096;

interface Claim {
  readonly key: string;
  readonly queue: WriterLock<Claim>;
  readonly wake: () => void;
}

export class Contention {
  readonly #nowMs: () => number;
  /** Maps SQL texts to the time of their last conflict, oldest first. */
  readonly #contended = new Map<string, number>();
  readonly #queues = new Map<string, WriterLock<Claim>>();
  readonly #claims = new Map<Transcript, Claim>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Records that the replay of this statement gave another result. A read blames the next write. */
  noteConflict({ statements }: Transcript, index: number): void {
    const sql = statements.slice(index).find(({ changes }) => changes.size > 0)?.request.sql;
    if (sql === undefined || sql.length > MAX_SQL_CHARS) return;
    this.#contended.delete(sql);
    this.#contended.set(sql, this.#nowMs());
    const [oldest = ''] = this.#contended.keys();
    if (this.#contended.size > MAX_CONTENDED) this.#contended.delete(oldest);
  }

  needsTurn(transcript: Transcript, { sql }: Statement): boolean {
    const sinceMs = this.#contended.get(sql);
    if (sinceMs === undefined || this.#nowMs() - sinceMs >= CONTENDED_MS || this.#claims.has(transcript))
      return false;
    return transcript.statements.every(
      ({ reservation, inputs }) => reservation === null && inputs.timeMs === null,
    );
  }

  /** Waits for the transaction's turn. After `patienceMs`, the transaction goes on without one. */
  *awaitTurn(
    transcript: Transcript,
    request: Statement,
    { timeSlice, wake, patienceMs }: { timeSlice: TimeSlice; wake: () => void; patienceMs: number },
  ): Work {
    const key = keyOf(request);
    const queue = this.#queues.get(key) ?? new WriterLock<Claim>((next) => next.wake());
    const claim = { key, queue, wake };
    this.#queues.set(key, queue);
    this.#claims.set(transcript, claim);
    const deadlineMs = this.#nowMs() + patienceMs;
    try {
      for (let nowMs = this.#nowMs(); !queue.acquire(claim, nowMs); nowMs = this.#nowMs()) {
        if (nowMs >= queue.sinceMs + TURN_MS) queue.release(queue.owner as Claim, nowMs);
        else if (nowMs >= deadlineMs) return;
        else yield* timeSlice.wait(Math.min(deadlineMs, queue.sinceMs + TURN_MS));
      }
    } finally {
      if (queue.owner !== claim) this.#leave(claim);
    }
  }

  /** Call it when the transaction ends or takes the writer lock. */
  endTurn(transcript: Transcript): void {
    const claim = this.#claims.get(transcript);
    this.#claims.delete(transcript);
    if (claim !== undefined) this.#leave(claim);
  }

  #leave(claim: Claim): void {
    const { key, queue } = claim;
    queue.release(claim, this.#nowMs());
    if (queue.owner === null && this.#queues.get(key) === queue) this.#queues.delete(key);
  }
}

function keyOf({ sql, args, namedArgs }: Statement): string {
  return [sql, ...args.map(textOf), ...namedArgs.map(({ value }) => textOf(value))].join('\0');
}

/** Long values are cut, because a needless turn costs only time. */
function textOf(value: SqlValue): string {
  return String(typeof value === 'string' || value instanceof Uint8Array ? value.slice(0, 64) : value);
}
