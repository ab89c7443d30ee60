/**
 * Keeps the connections of embedded replicas on this compute node. A replica never closes its connection, so
 * an idle one expires. Closing a connection is always safe: its listing (client-register.ts) stays, and the
 * client's next request reports the loss.
 */
import { randomBytes } from 'node:crypto';
import { Shares } from '../../../../src/base/fair-shares.ts';
import type { Timer } from '../../../../src/env/env.ts';
import { KeyedMutex } from '../../../cluster/io/keyed-mutex.ts';
import type { ReplicaSource } from '../api.ts';
import type { SessionStream } from '../../../session/session-stream.ts';
import { connector } from '../../../session/volume-sessions.ts';
import type { Caller } from '../../../server/access/caller.ts';
import { settingsFor } from '../../../server/http/client-settings.ts';
import { noteIfBug, type ServerContext } from '../../../server/http/server-context.ts';
import { BeginReceipts, type Receipt } from './begin-receipts.ts';
import { LateStatements } from './late-statements.ts';

/** Above this many connections, the largest holder loses the one that has been idle longest outside a transaction. */
const MAX_CONNECTIONS = 1_000;

export interface ReplicaConnection {
  readonly id: string;
  /** Names the volume and the client. */
  readonly key: string;
  readonly name: string;
  readonly subject: string;
  readonly stream: SessionStream;
  /** True if the last response reported an open transaction to the client. */
  isInTransaction: boolean;
  /** True if the client may have set session state other than `PRAGMA foreign_keys`. */
  mayHaveOtherState: boolean;
  /** Stops watching the socket that carried the response to the BEGIN. */
  stopWatching: (() => void) | null;
  /** Shows whether the client knows that its transaction has begun. It is null after the next statement. */
  receipt: Receipt | null;
}

export function newId(): string {
  return randomBytes(12).toString('base64url');
}

export class ClientConnections {
  readonly receipts: BeginReceipts;
  readonly lateStatements = new LateStatements();
  readonly #context: ServerContext;
  /** The idle connections by key, in the order in which they became idle. */
  readonly #idle = new Map<string, { readonly connection: ReplicaConnection; readonly timer: Timer }>();
  readonly #mutex = new KeyedMutex();

  constructor(context: ServerContext, source: ReplicaSource) {
    this.#context = context;
    this.receipts = new BeginReceipts(context.sessions.timers);
    source.closeIdleConnections = (name) =>
      this.#closeAll((connection) => connection.name === name && connection.stream.hasNothingToLose);
  }

  /** Runs one request of a client at a time. */
  exclusively<T>(key: string, work: () => Promise<T>): Promise<T> {
    return this.#mutex.take(key, work);
  }

  /** Opens a connection, which the caller must keep or discard. Throws OVERLOADED. */
  open(key: string, name: string, caller: Caller): ReplicaConnection {
    const { sessions, resolveVolume } = this.#context;
    const connectOptions = { isNearby: false, grants: caller.grants, client: caller };
    const settings = settingsFor({ volume: name }, caller, 'native');
    const stream = sessions.open(connector(resolveVolume, name, connectOptions), settings, name);
    // The client may have written on an earlier connection, so `last_insert_rowid()` must not return 0.
    stream.replaceAnother();
    return {
      id: newId(),
      key,
      name,
      subject: caller.subject,
      stream,
      isInTransaction: false,
      mayHaveOtherState: false,
      stopWatching: null,
      receipt: null,
    };
  }

  /** Removes and returns the client's idle connection, which the caller must keep or discard. */
  take(key: string): ReplicaConnection | null {
    const idle = this.#idle.get(key);
    if (idle === undefined) return null;
    this.#idle.delete(key);
    idle.timer.cancel();
    return idle.connection;
  }

  /** Keeps the connection for the client's next request, unless it is closed. */
  keep(connection: ReplicaConnection): void {
    if (!connection.stream.isOpen) return;
    const { timers, limits } = this.#context.sessions;
    const timer = timers.after(limits.streamIdleMs, () => void this.discard(connection));
    this.#idle.set(connection.key, { connection, timer });
    if (this.#idle.size <= MAX_CONNECTIONS) return;
    const spare = [...this.#idle.values()].flatMap((idle) =>
      idle.connection.isInTransaction ? [] : idle.connection,
    );
    const [oldest] =
      Shares.of(spare, ({ name }) => name)
        .largest()
        ?.items.keys() ?? [];
    if (oldest !== undefined) void this.discard(oldest);
  }

  /** Closes the connection, and rolls back its transaction. Idempotent. */
  async discard(connection: ReplicaConnection): Promise<void> {
    if (this.#idle.get(connection.key)?.connection === connection) this.take(connection.key);
    connection.stopWatching?.();
    connection.receipt?.cancel();
    await connection.stream
      .close()
      .catch((error: unknown) => noteIfBug(this.#context, error, 'closing a stream'));
  }

  close(): Promise<void> {
    return this.#closeAll(() => true);
  }

  async #closeAll(isChosen: (connection: ReplicaConnection) => boolean): Promise<void> {
    const chosen = [...this.#idle.values()].map(({ connection }) => connection).filter(isChosen);
    await Promise.all(chosen.map((connection) => this.discard(connection)));
  }
}
