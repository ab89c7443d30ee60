/**
 * A program's output on its way to the main thread: collected, posted in bounded pieces, held back when the
 * client is slow.
 *
 * Each piece names the highest CPL that it depends on, and whether all of it is covered by an MTR that the
 * program made afterwards: what is not, is a read, and has to be confirmed before it is given out.
 */
import type { Lsn } from '../../../src/log/lsn.ts';
import { KIB } from '../../../src/base/limits.ts';
import type { ProgramEvent, SqlValue } from '../api.ts';
import { hasEscapedBytes } from '../exact-text.ts';
import { type FromWorker, MAX_UNGIVEN_BYTES, type ProgramDone } from '../worker-messages.ts';

const PIECE_BYTES = 64 * KIB;
const EVENT_BYTES = 64;
const VALUE_BYTES = 16;

export class Output {
  readonly #post: (message: FromWorker) => void;
  readonly #connection: number;
  readonly #run: number;
  #events: ProgramEvent[] = [];
  #rows: SqlValue[][] | null = null;
  #bytes = 0;
  #ungivenBytes = 0;
  #isUncovered = false;
  #hasUnpackableValue = false;
  // At the mark.
  #markedEvents = 0;
  #markedBytes = 0;
  #wasUncovered = false;
  #hadUnpackableValue = false;

  constructor(post: (message: FromWorker) => void, connection: number, run: number) {
    this.#post = post;
    this.#connection = connection;
    this.#run = run;
  }

  event(event: ProgramEvent): void {
    this.#closeRows();
    this.#events.push(event);
    this.#bytes += EVENT_BYTES;
    // Whether a step is skipped follows from what the steps before it said.
    if (event.kind !== 'step-skipped') this.#isUncovered = true;
  }

  row(row: SqlValue[]): void {
    this.#rows ??= [];
    this.#rows.push(row);
    for (const value of row) {
      this.#bytes += VALUE_BYTES + sizeOf(value);
      if (typeof value === 'string' ? hasEscapedBytes(value) : Object.is(value, -0))
        this.#hasUnpackableValue = true;
    }
    this.#isUncovered = true;
  }

  /** The outcome itself is a reply. */
  touch(): void {
    this.#isUncovered = true;
  }

  /** The program just made an MTR: all it said so far and has not posted is covered by it. */
  cover(): void {
    this.#isUncovered = false;
  }

  get isEmpty(): boolean {
    return this.#events.length === 0 && this.#rows === null;
  }

  /** A step begins that `takeBack` may take back. */
  mark(): void {
    this.#closeRows();
    this.#markedEvents = this.#events.length;
    this.#markedBytes = this.#bytes;
    this.#wasUncovered = this.#isUncovered;
    this.#hadUnpackableValue = this.#hasUnpackableValue;
  }

  /** What came since the mark, and was not posted, is said by another. */
  takeBack(): void {
    this.#rows = null;
    this.#events.length = this.#markedEvents;
    this.#bytes = this.#markedBytes;
    this.#isUncovered = this.#wasUncovered;
    this.#hasUnpackableValue = this.#hadUnpackableValue;
  }

  /** Collected and not posted. */
  get bytes(): number {
    return this.#bytes;
  }

  get isPieceFull(): boolean {
    return this.#bytes >= PIECE_BYTES;
  }

  get mustWait(): boolean {
    return this.#ungivenBytes > MAX_UNGIVEN_BYTES;
  }

  given(bytes: number): void {
    this.#ungivenBytes -= bytes;
  }

  /** `seenLsn`: highest CPL that the client has written or seen. */
  post(lsn: Lsn, done: ProgramDone | null, seenLsn = lsn): void {
    this.#closeRows();
    const bytes = this.#bytes;
    this.#post({
      kind: 'output',
      connection: this.#connection,
      run: this.#run,
      events: this.#events,
      lsn,
      seenLsn,
      needsConfirmation: this.#isUncovered,
      bytes,
      hasUnpackableValue: this.#hasUnpackableValue,
      done,
    });
    this.#ungivenBytes += bytes;
    this.#events = [];
    this.#bytes = 0;
    this.#isUncovered = false;
    this.#hasUnpackableValue = false;
  }

  #closeRows(): void {
    if (this.#rows === null) return;
    this.#events.push({ kind: 'rows', rows: this.#rows });
    this.#rows = null;
  }
}

function sizeOf(value: SqlValue): number {
  if (typeof value === 'string') return value.length;
  return value instanceof Uint8Array ? value.length : 0;
}
