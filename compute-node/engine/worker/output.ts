/**
 * Buffers a batch's output for the main thread, posts it in bounded pieces, and applies backpressure when the
 * client is slow.
 *
 * Each piece carries the highest CPL that it depends on, and whether a later MTR of the batch covers all of
 * it. Uncovered output is a read, which must be confirmed before it is released.
 */
import { notePassingBuffers, scaledToMemory } from '../../../src/adapters/process-memory.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { KIB, MIB, sizeText } from '../../../src/base/limits.ts';
import type { BatchEvent, JsonForm, SqlValue } from '../api.ts';
import { type FromWorker, maxUndeliveredBytes, type BatchDone } from '../worker-messages.ts';
import { JsonRowWriter } from './sqlite/json-rows.ts';
import { VALUE_BYTES } from './sqlite/row-size.ts';
import { failure } from './sqlite/sql-errors.ts';
import type { PreparedStatement } from './sqlite/statement.ts';

const PIECE_BYTES = 64 * KIB;
const EVENT_BYTES = 64;
const NONE: readonly never[] = [];
/** The limit on the output of a statement that calls a model, which is held until its final pass. */
const MAX_HELD_BYTES = 32 * MIB;

/** A state of the buffer, to which it can return until output is sent. */
export interface OutputPlace {
  readonly sendings: number;
  readonly events: number;
  readonly bytes: number;
  readonly isUncovered: boolean;
}

export class Output {
  readonly jsonForm: JsonForm | undefined;
  readonly #post: (message: FromWorker) => void;
  readonly #connection: number;
  readonly #run: number;
  #events: BatchEvent[] = [];
  /** The rows since the last event: first those in JSON, and from the first that it refuses, values. */
  #json: JsonRowWriter | null = null;
  #rows: SqlValue[][] | null = null;
  #bytes = 0;
  #undeliveredBytes = 0;
  #isUncovered = false;
  /** How often output has been posted. */
  #sendings = 0;
  /** The size of the buffer at `hold`, or null if no output is held. */
  #held: { readonly events: number; readonly bytes: number } | null = null;

  constructor(post: (message: FromWorker) => void, connection: number, run: number, jsonForm?: JsonForm) {
    this.jsonForm = jsonForm;
    this.#post = post;
    this.#connection = connection;
    this.#run = run;
  }

  event(event: BatchEvent): void {
    this.#closeRows();
    this.#events.push(event);
    this.#bytes += EVENT_BYTES;
    // A skipped step reveals nothing new, because it follows from the results of earlier steps.
    if (event.kind !== 'step-skipped') this.#isUncovered = true;
  }

  /** Begins a step's result. Call it after the statement's first step, which may change its columns. */
  begin(step: number, statement: PreparedStatement): void {
    const json = this.jsonForm === undefined ? null : statement.columnsJson();
    if (json === null) this.event({ kind: 'step-begin', step, columns: statement.columns() });
    else this.event({ kind: 'step-begin', step, columns: NONE, json });
  }

  /** Adds the statement's current row, whose `values` may have been read. Throws if held output exceeds its limit. */
  row(statement: PreparedStatement, values: SqlValue[] | null): void {
    if (this.#held !== null && this.#bytes > scaledToMemory(MAX_HELD_BYTES)) throw heldTooMuch();
    this.#isUncovered = true;
    if (this.jsonForm !== undefined && this.#rows === null) {
      this.#json ??= new JsonRowWriter(this.jsonForm);
      const bytes = statement.writeRow(this.#json);
      this.#bytes += bytes;
      if (bytes > 0) return;
    }
    const row = values ?? statement.row();
    this.#rows ??= [];
    this.#rows.push(row);
    for (const value of row) this.#bytes += VALUE_BYTES + sizeOf(value);
  }

  /** Marks the output as uncovered, for an outcome that reveals database state without an event. */
  touch(): void {
    this.#isUncovered = true;
  }

  /** Records that the batch has just made an MTR, which covers all output not yet posted. */
  cover(): void {
    this.#isUncovered = false;
  }

  get isEmpty(): boolean {
    return this.#events.length === 0 && this.#json === null && this.#rows === null;
  }

  /** Returns the present state, for `returnTo`. */
  place(): OutputPlace {
    this.#closeRows();
    return {
      sendings: this.#sendings,
      events: this.#events.length,
      bytes: this.#bytes,
      isUncovered: this.#isUncovered,
    };
  }

  /** Returns true if no output has been sent since `place`. */
  canReturnTo(place: OutputPlace): boolean {
    return place.sendings === this.#sendings;
  }

  /** Discards the output since `place`, because it will be produced again. Returns the discarded events. */
  returnTo(place: OutputPlace): BatchEvent[] {
    notePassingBuffers(this.#bytes - place.bytes);
    this.#closeRows();
    this.#bytes = place.bytes;
    this.#isUncovered = place.isUncovered;
    return this.#events.splice(place.events);
  }

  /** Keeps further output in the buffer until `release`, because its statements may run again. */
  hold(): void {
    this.#closeRows();
    this.#held = { events: this.#events.length, bytes: this.#bytes };
  }

  /** Discards the output since `hold`, and keeps holding. */
  discardHeld(): void {
    if (this.#held === null) return;
    this.#closeRows();
    this.#events.length = this.#held.events;
    this.#bytes = this.#held.bytes;
  }

  release(): void {
    this.#held = null;
  }

  /** The size of the output that is buffered but not yet posted. */
  get bytes(): number {
    return this.#bytes;
  }

  get isPieceFull(): boolean {
    return this.#bytes >= PIECE_BYTES && this.#held === null;
  }

  get mustWait(): boolean {
    return this.#undeliveredBytes > maxUndeliveredBytes();
  }

  given(bytes: number): void {
    this.#undeliveredBytes -= bytes;
  }

  /** Posts the buffered output. `seenLsn` is the highest CPL that the client has written or seen. */
  post(lsn: Lsn, done: BatchDone | null, seenLsn = lsn): void {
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
      done,
    });
    this.#undeliveredBytes += bytes;
    notePassingBuffers(bytes);
    this.#sendings += 1;
    // Before a read is offloaded, the output that precedes the hold is posted.
    if (this.#held !== null) this.#held = { events: 0, bytes: 0 };
    this.#events = [];
    this.#bytes = 0;
    this.#isUncovered = false;
  }

  #closeRows(): void {
    const json = this.#json?.finish() ?? null;
    this.#json = null;
    if (json !== null) this.#events.push({ kind: 'rows', rows: NONE, json });
    if (this.#rows === null) return;
    this.#events.push({ kind: 'rows', rows: this.#rows });
    this.#rows = null;
  }
}

function heldTooMuch(): Error {
  return failure(
    'SQLITE_TOOBIG',
    `the result exceeds the limit of ${sizeText(scaledToMemory(MAX_HELD_BYTES))} for a statement or transaction that calls a model`,
    { nextStep: 'Return fewer rows, or call the model first and pass its result as an argument.' },
  );
}

function sizeOf(value: SqlValue): number {
  if (typeof value === 'string') return value.length;
  return value instanceof Uint8Array ? value.length : 0;
}
