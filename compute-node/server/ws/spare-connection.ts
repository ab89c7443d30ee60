/**
 * libSQL's clients open a stream for each statement. Once a WebSocket's streams keep taking the short path, it gets a
 * spare connection. Its new streams then connect only when they must, which a first request that only reads does not.
 */
import type { EngineConnection } from '../../engine/api.ts';

const CONNECTS_AFTER = 4;

export class SpareConnection {
  #connection: EngineConnection | null = null;
  #shortRequests = 0;
  #isClosed = false;

  /** Null unless there is a connection to the volume's current engine. */
  get current(): EngineConnection | null {
    if (this.#connection?.hasEnded === true) this.#drop();
    return this.#connection;
  }

  /** Records the first request of a stream that has taken the short path. */
  noteShort(connect: () => Promise<EngineConnection>): void {
    this.#shortRequests += 1;
    if (this.#shortRequests !== CONNECTS_AFTER) return;
    connect().then(
      (connection) => {
        this.#connection = connection;
        if (this.#isClosed || connection.becomeSpare?.() !== true) this.#drop();
      },
      // The next stream reports the failure.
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
