/**
 * An assignment is a volume's place in one SQL thread. Through one shared cell, that thread and the main thread agree on who
 * may touch the volume. The main thread needs no help to take an assignment away, since the SQL thread may never return from
 * another volume's statement.
 *
 * Invariants
 * 1. The thread takes messages only while it has claimed the assignment, and touches the volume's shared memory only then or
 *    while it is tidying.
 * 2. An assignment is revoked only at a rest that the main thread has acknowledged. All output has arrived by then, and the
 *    unconfirmed messages are exactly those that the thread never takes.
 * 3. An assignment that ends while it is in use is either released by the thread or condemned by the main thread. A thread
 *    that cannot release an assignment does nothing more, so it claims no other before it is terminated.
 */

/** The cell holds the number of the latest rest, or one of these states. */
const CLAIMED = -1;
const TIDYING = -2;
const REVOKED = -3;
const ENDED = -4;
const CONDEMNED = -5;
const REST_NUMBERS = 0x4000_0000;

/** The main thread's side. */
export class Assignment<Message> {
  readonly cell = new Int32Array(new SharedArrayBuffer(4));
  readonly #unconfirmed: Message[] = [];
  #confirmed = 0;
  #rest = 0;
  #isAtRest = true;

  /** The messages that the thread is not known to have taken. */
  get unconfirmed(): readonly Message[] {
    return this.#unconfirmed;
  }

  /** True if the thread's latest post has reported a rest. The thread may have claimed the assignment again since. */
  get isAtRest(): boolean {
    return this.#isAtRest;
  }

  get isClaimed(): boolean {
    return Atomics.load(this.cell, 0) === CLAIMED;
  }

  /** True once a thread that was using the assignment at its end has finished. */
  get isReleased(): boolean {
    return Atomics.load(this.cell, 0) === REVOKED;
  }

  add(message: Message): void {
    this.#unconfirmed.push(message);
  }

  /** Call it for each post, with the thread's count of taken messages. Returns those that are newly confirmed. */
  confirm(taken: number): readonly Message[] {
    const messages = this.#unconfirmed.splice(0, taken - this.#confirmed);
    this.#confirmed = taken;
    this.#isAtRest = false;
    return messages;
  }

  /** Call it once the output before this rest has been handled. */
  acknowledge(rest: number): void {
    this.#rest = rest;
    this.#isAtRest = true;
  }

  revoke(): boolean {
    return Atomics.compareExchange(this.cell, 0, this.#rest, REVOKED) === this.#rest;
  }

  /** Gives the assignment up in any state, and returns what the thread was doing with it. */
  end(): 'free' | 'claimed' | 'tidying' {
    const before = Atomics.exchange(this.cell, 0, ENDED);
    if (before === CLAIMED) return 'claimed';
    return before === TIDYING ? 'tidying' : 'free';
  }

  /** Returns true if the thread has not released the ended assignment, and must now be terminated. */
  condemn(): boolean {
    return Atomics.compareExchange(this.cell, 0, ENDED, CONDEMNED) === ENDED;
  }
}

/** The SQL thread's side. */
export class AssignmentClaim {
  readonly #cell: Int32Array;
  #rest = 0;

  constructor(cell: Int32Array) {
    this.#cell = cell;
  }

  get hasEnded(): boolean {
    return Atomics.load(this.#cell, 0) <= ENDED;
  }

  claim(): boolean {
    return this.#change(this.#rest, CLAIMED);
  }

  /** Ends the claim. Returns the number to report, or null if the assignment has ended. */
  rest(): number | null {
    this.#rest = (this.#rest + 1) % REST_NUMBERS;
    return this.#change(CLAIMED, this.#rest) ? this.#rest : null;
  }

  /** Tidying is brief work on the page cache of a volume at rest. It runs no SQL, and has no output. */
  beginTidying(): boolean {
    return this.#change(this.#rest, TIDYING);
  }

  /** Returns false if the assignment has been condemned. */
  endTidying(): boolean {
    return this.#change(TIDYING, this.#rest) || this.release();
  }

  /** Gives back an assignment that has ended. Returns false if it has been condemned. */
  release(): boolean {
    return this.#change(ENDED, REVOKED);
  }

  #change(from: number, to: number): boolean {
    return Atomics.compareExchange(this.#cell, 0, from, to) === from;
  }
}
