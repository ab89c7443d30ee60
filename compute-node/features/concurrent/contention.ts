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
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import type { SqlValue, Statement } from '../../engine/api.ts';
import { MAX_CARRIED_TEXTS, type TimedTexts } from '../../engine/client-memory.ts';
import type { Transcript } from '../../engine/worker/replay/transcript.ts';

/** A statement is contended for this long after its last conflict. */
export const CONTENDED_MS = 30_000;
/** A turn ends after this time, so that an idle transaction does not hold up the others. */
export const TURN_MS = 1_000;
const MAX_CONTENDED = 256;
const MAX_SQL_CHARS = 4_096;

interface Claim {
  readonly key: string;
  readonly wake: () => void;
}

/** The claims for one statement and its arguments. The first has had its turn since `sinceMs`. */
interface Queue {
  readonly claims: Claim[];
  sinceMs: number;
}

export class Contention {
  readonly #nowMs: () => number;
  /** Maps SQL texts to the time of their last conflict, oldest first. */
  readonly #contended = new BoundedMap<string, number>(MAX_CONTENDED);
  readonly #queues = new Map<string, Queue>();
  readonly #claims = new Map<Transcript, Claim>();
  /** The contended statements that follow the volume to its next assignment. */
  newest: TimedTexts = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  restore(texts: TimedTexts): void {
    this.newest = texts;
    for (const [sql, atMs] of texts) this.#contended.set(sql, atMs);
  }

  /** Records that the replay of this statement gave another result. A read blames the next write. */
  noteConflict({ statements }: Transcript, index: number): void {
    const sql = statements.slice(index).find(({ changes }) => changes.size > 0)?.request.sql;
    if (sql === undefined || sql.length > MAX_SQL_CHARS) return;
    this.#contended.set(sql, this.#nowMs());
    this.newest = [...this.#contended].slice(-MAX_CARRIED_TEXTS);
  }

  needsTurn(transcript: Transcript, { sql }: Statement): boolean {
    const sinceMs = this.#contended.get(sql);
    if (sinceMs === undefined || this.#nowMs() - sinceMs >= CONTENDED_MS || this.#claims.has(transcript))
      return false;
    return transcript.statements.every(
      ({ reservation, inputs }) => reservation === null && inputs.timeMs === null,
    );
  }

  /** Queues the transaction. `wake` is called when its turn comes. */
  askForTurn(transcript: Transcript, request: Statement, wake: () => void): void {
    const claim = { key: keyOf(request), wake };
    const queue = this.#queues.get(claim.key) ?? { claims: [], sinceMs: this.#nowMs() };
    queue.claims.push(claim);
    this.#queues.set(claim.key, queue);
    this.#claims.set(transcript, claim);
  }

  /** Returns the time at which the current turn ends, or null if the transaction need not wait. */
  waitsUntilMs(transcript: Transcript): number | null {
    const claim = this.#claims.get(transcript);
    const queue = claim && this.#queues.get(claim.key);
    if (claim === undefined || queue === undefined) return null;
    const isWaiting = (): boolean => queue.claims.indexOf(claim) > 0;
    if (isWaiting() && this.#nowMs() >= queue.sinceMs + TURN_MS) this.#leave(queue.claims[0]);
    return isWaiting() ? queue.sinceMs + TURN_MS : null;
  }

  /** Takes the transaction out of its queue, unless it has its turn. */
  stopWaiting(transcript: Transcript): void {
    if (this.waitsUntilMs(transcript) !== null) this.#leave(this.#claims.get(transcript));
  }

  /** Call it when the transaction ends or takes the writer lock. */
  endTurn(transcript: Transcript): void {
    this.#leave(this.#claims.get(transcript));
    this.#claims.delete(transcript);
  }

  #leave(claim: Claim | undefined): void {
    const queue = claim && this.#queues.get(claim.key);
    if (claim === undefined || queue === undefined) return;
    const at = queue.claims.indexOf(claim);
    if (at >= 0) queue.claims.splice(at, 1);
    if (queue.claims.length === 0) this.#queues.delete(claim.key);
    if (at !== 0) return;
    queue.sinceMs = this.#nowMs();
    queue.claims[0]?.wake();
  }
}

function keyOf({ sql, args, namedArgs }: Statement): string {
  return [sql, ...args.map(textOf), ...namedArgs.map(({ value }) => textOf(value))].join('\0');
}

/** Long values are cut, because a needless turn costs only time. */
function textOf(value: SqlValue): string {
  return String(typeof value === 'string' || value instanceof Uint8Array ? value.slice(0, 64) : value);
}
