/**
 * Propagates levels over one stream between two processes. The sender sets the transport field `level`
 * in its first message, and in the first after each rise. The receiver delivers messages in order, and holds each one
 * until it operates at the level at which that message was sent. So a process that holds data of some level
 * also operates at that level, and a storage node's data directory records it.
 */
import type { ProcessLevel } from './process-level.ts';

/** Announces the sender's level on the outgoing side of a stream. */
export class LevelAnnouncer {
  readonly #level: ProcessLevel;
  /** The first message always has the level, because a process of 0.9.0 may begin at level 1. */
  #announced = 0;

  constructor(level: ProcessLevel) {
    this.#level = level;
  }

  /** Returns the message to send, with `level` added if it is the first or the level has risen. */
  levelled<Message extends object>(message: Message): Message {
    const { inForce } = this.#level;
    if (inForce === this.#announced) return message;
    this.#announced = inForce;
    return { ...message, level: inForce };
  }
}

/** Holds incoming messages until this process has reached the sender's level. */
export class LevelGate<Message extends object> {
  readonly #level: ProcessLevel;
  readonly #deliver: (message: Message) => void;
  readonly #refuse: (why: Error) => void;
  readonly #held: Message[] = [];
  #isWaiting = false;

  /** `refuse` is called if this process cannot rise to the sender's level. */
  constructor(level: ProcessLevel, deliver: (message: Message) => void, refuse: (why: Error) => void) {
    this.#level = level;
    this.#deliver = deliver;
    this.#refuse = refuse;
  }

  take(message: Message): void {
    this.#held.push(message);
    this.#deliverHeld();
  }

  #deliverHeld(): void {
    while (!this.#isWaiting) {
      const next = this.#held[0];
      if (next === undefined) return;
      const { level = 0 } = next as { readonly level?: number };
      if (level > this.#level.inForce) {
        this.#follow(level);
        continue;
      }
      this.#held.shift();
      this.#deliver(next);
    }
  }

  #follow(level: number): void {
    this.#isWaiting = true;
    this.#level.rise(level, (why) => {
      this.#isWaiting = false;
      if (why !== null) {
        this.#held.length = 0;
        this.#refuse(why);
      }
      this.#deliverHeld();
    });
  }
}
