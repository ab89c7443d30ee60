/**
 * The connection pool of one client. Each statement appears to run on its own connection, as it would over
 * the network. Opening a connection costs more than a statement, so connections are reused, but only if they
 * carry no state: they ran only plain reads and writes and have no open transaction.
 */
import type { EngineConnection } from '../compute-node/engine/api.ts';
import type { SessionStream } from '../compute-node/session/session-stream.ts';
import type { Sessions } from '../compute-node/session/sessions.ts';
import { firstWords } from '../compute-node/engine/sql/words.ts';
import { LibsqlError } from './errors.ts';

/** The maximum number of idle connections. Each uses a few tens of KB in the engine. */
const MAX_IDLE = 256;
/** EXPLAIN is not among them: SQLite applies many PRAGMAs while it prepares them, even behind EXPLAIN. */
const LEAVES_NOTHING = new Set(['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'REPLACE', 'WITH', 'VALUES']);

export interface StreamsOptions {
  readonly sessions: Sessions;
  readonly connect: () => Promise<EngineConnection>;
  /** The maximum number of concurrent calls. Further calls wait. */
  readonly concurrency: number;
}

export class Streams {
  readonly #options: StreamsOptions;
  readonly #idle: SessionStream[] = [];
  readonly #taken = new Set<SessionStream>();
  readonly #waiting: { readonly go: () => void; readonly refuse: (error: Error) => void }[] = [];
  #running = 0;
  #isClosed = false;

  constructor(options: StreamsOptions) {
    this.#options = options;
  }

  /**
   * Runs `call` on its own stream, which is reused if `isClean` then reports that no session state remains.
   */
  async use<T>(call: (stream: SessionStream) => Promise<T>, isClean: () => boolean): Promise<T> {
    if (this.#running >= this.#options.concurrency) {
      await new Promise<void>((go, refuse) => {
        this.#waiting.push({ go, refuse });
      });
    } else {
      this.#running += 1;
    }
    try {
      const stream = this.take();
      let clean = false;
      try {
        const result = await call(stream);
        clean = isClean();
        return result;
      } finally {
        this.giveBack(stream, clean);
      }
    } finally {
      // The slot passes straight to a waiting call, so that a new call cannot take it first.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running -= 1;
      else next.go();
    }
  }

  /** Takes a stream that the caller must return with `giveBack`. Throws CLIENT_CLOSED or OVERLOADED. */
  take(): SessionStream {
    if (this.#isClosed) throw clientClosed();
    let stream = this.#idle.pop();
    // Idle streams that have ended are discarded silently, because no caller is waiting for their error.
    for (; stream?.hasEnded === true; stream = this.#idle.pop()) closeQuietly(stream);
    if (stream === undefined) stream = this.#options.sessions.open(this.#options.connect);
    else stream.renew();
    this.#taken.add(stream);
    return stream;
  }

  /** Returns a stream to the pool. If it is not clean, it is closed, which rolls back any transaction. */
  giveBack(stream: SessionStream, isClean: boolean): void {
    if (!this.#taken.delete(stream)) return;
    if (isClean && !this.#isClosed && stream.isOpen && this.#idle.length < MAX_IDLE) this.#idle.push(stream);
    else closeQuietly(stream);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { refuse } of this.#waiting.splice(0)) refuse(clientClosed());
    const streams = [...this.#idle.splice(0), ...this.#taken];
    this.#taken.clear();
    await Promise.allSettled(streams.map((stream) => stream.close()));
  }
}

/** Returns true if `sql` leaves no session state when it runs outside of a transaction. */
export function leavesNoSessionState(sql: string): boolean {
  return LEAVES_NOTHING.has(firstWords(sql, 1)[0] ?? '');
}

export function clientClosed(): LibsqlError {
  return new LibsqlError('the client is closed', 'CLIENT_CLOSED');
}

/** Closes a stream and ignores errors, which only mean that its engine has already ended. */
function closeQuietly(stream: SessionStream): void {
  stream.close().catch(() => undefined);
}
