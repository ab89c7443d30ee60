/**
 * libSQL's clients open a stream for each statement. A client whose streams keep taking the short path gets a spare
 * connection, through which its next requests run without a connection of their own. It gives way to any other.
 */
import type { EngineConnection } from '../../engine/api.ts';

export class SpareConnection {
  readonly #connectsAfter: number;
  #connection: EngineConnection | null = null;
  #shortRequests = 0;
  #isClosed = false;

  constructor(connectsAfter: number) {
    this.#connectsAfter = connectsAfter;
  }

  /** Null unless there is a connection to the volume's current engine. */
  get current(): EngineConnection | null {
    if (this.#connection?.hasEnded === true) this.#drop();
    return this.#connection;
  }

  /** Records a request that has come the usual way, and then taken the short path. */
  noteShort(connect: () => Promise<EngineConnection>): void {
    this.#shortRequests += 1;
    if (this.#shortRequests !== this.#connectsAfter) return;
    connect().then(
      (connection) => {
        this.#connection = connection;
        if (this.#isClosed || connection.becomeSpare?.() !== true) this.#drop();
      },
      // The client's next request goes the usual way, which reports the failure.
      () => this.#drop(),
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#drop();
  }

  #drop(): void {
    this.#connection?.close().catch(() => undefined);
    this.#connection = null;
    this.#shortRequests = 0;
  }
}
