/**
 * The connection pool of one client. Each statement appears to run on its own connection, as it would over
 * the network. Opening a connection costs more than a statement, so connections are reused, but only if they
 * carry no state: they ran only plain reads and writes and have no open transaction.
 *
 * As on a file, a call that only makes PRAGMA settings makes them for the client's later calls.
 */
import type { EngineConnection } from '../compute-node/engine/api.ts';
import { NO_SETTINGS, type Settings } from '../compute-node/session/pragma-settings.ts';
import {
  type SettingsClient,
  type StreamEnd,
  StreamSettings,
} from '../compute-node/session/stream-settings.ts';
import type { SessionStream } from '../compute-node/session/session-stream.ts';
import type { Sessions } from '../compute-node/session/sessions.ts';
import { firstWords } from '../compute-node/engine/sql/words.ts';
import { LibsqlError } from './errors.ts';

/** The maximum number of idle connections. Each uses a few tens of KB in the engine. */
const MAX_IDLE = 256;
/** EXPLAIN is not among them: SQLite applies many PRAGMAs while it prepares them, even behind EXPLAIN. */
const LEAVES_NOTHING = new Set(['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'REPLACE', 'WITH', 'VALUES']);
const ONE_CALL: StreamEnd = { requests: null, loses: () => true };
const ONE_TRANSACTION: StreamEnd = { requests: null, loses: ({ kind }) => kind !== 'transaction' };

export interface StreamsOptions {
  readonly sessions: Sessions;
  readonly volume: string;
  /** The settings that followed the volume's name. */
  readonly ofUrl: Settings;
  readonly connect: () => Promise<EngineConnection>;
  /** The maximum number of concurrent calls. Further calls wait. */
  readonly concurrency: number;
}

export class Streams {
  readonly #options: StreamsOptions;
  readonly #idle: SessionStream[] = [];
  readonly #taken = new Set<SessionStream>();
  readonly #waiting: { readonly go: () => void; readonly refuse: (error: Error) => void }[] = [];
  readonly #client: SettingsClient;
  /** The settings in which the client differs from a new connection. */
  #kept: Settings = NO_SETTINGS;
  #running = 0;
  #isClosed = false;

  constructor(options: StreamsOptions) {
    this.#options = options;
    this.#client = { kind: 'in-process', ofUrl: options.ofUrl, mayWrite: !options.volume.includes('@') };
  }

  /** Runs `call` on its own stream, which is reused if `isClean` then reports that no session state remains. */
  async use<T>(call: (stream: SessionStream) => Promise<T>, isClean: () => boolean): Promise<T> {
    if (this.#running >= this.#options.concurrency) {
      await new Promise<void>((go, refuse) => {
        this.#waiting.push({ go, refuse });
      });
    } else {
      this.#running += 1;
    }
    try {
      const stream = this.take(ONE_CALL);
      let clean = false;
      try {
        const result = await call(stream);
        this.#keepSettings(stream);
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

  #keepSettings({ settings }: SessionStream): void {
    if (settings?.latest == null) return;
    const { made, lasting } = settings.latest;
    const kept = new Map(this.#kept);
    for (const [name, isOn] of made) {
      // Any call can undo a kept setting.
      if (kept.get(name) === !isOn) kept.delete(name);
      else if (lasting.has(name) && !settings.kept.has(name)) kept.set(name, isOn);
    }
    this.#kept = kept;
  }

  /** Takes a stream that the caller must return with `giveBack`. Throws CLIENT_CLOSED or OVERLOADED. */
  take(end = ONE_TRANSACTION): SessionStream {
    if (this.#isClosed) throw clientClosed();
    // A connection with settings is not pooled, because `renew` would reset them.
    let stream = this.#kept.size === 0 ? this.#idle.pop() : undefined;
    // Idle streams that have ended are discarded silently, because no caller is waiting for their error.
    for (; stream?.hasEnded === true; stream = this.#idle.pop()) closeQuietly(stream);
    if (stream === undefined)
      stream = this.#options.sessions.open(
        this.#options.connect,
        new StreamSettings(this.#client, this.#kept),
      );
    else stream.renew();
    if (stream.settings !== null) stream.settings.end = end;
    this.#taken.add(stream);
    return stream;
  }

  /** Returns a stream to the pool. If it is not clean, it is closed, which rolls back any transaction. */
  giveBack(stream: SessionStream, isClean: boolean): void {
    if (!this.#taken.delete(stream)) return;
    const isReusable = isClean && stream.settings?.initial.size === 0;
    if (isReusable && !this.#isClosed && stream.isOpen && this.#idle.length < MAX_IDLE)
      this.#idle.push(stream);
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
