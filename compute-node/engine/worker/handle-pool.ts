/**
 * The SQLite handles of one thread, lent to its connections. There are fewer than connections may be: one that
 * is idle outside of a transaction can lose its handle to another, and gets one when it needs it again.
 */
import type { Connection } from './connection.ts';
import { asSqlFailure } from './sql-errors.ts';
import { type HandleEnvironment, type HandleKind, SqlHandle } from './sql-handle.ts';

/** Open at a time, a few hundred KiB each. */
const MAX_HANDLES = 256;
/** Kept open for the next connection, of each kind. */
const MAX_IDLE_HANDLES = 64;

export class HandlePool {
  readonly #env: HandleEnvironment;
  readonly #handles = new Map<number, SqlHandle>();
  /** By kind. */
  readonly #idle = new Map<string, SqlHandle[]>();
  /** With a handle that another could have, longest idle first. */
  readonly #idleConnections = new Set<Connection>();
  #lastHandle = 0;

  constructor(env: HandleEnvironment) {
    this.#env = env;
  }

  /** In use or idle. */
  get size(): number {
    return this.#handles.size;
  }

  /** As SQLite's callbacks name it. */
  get(id: number): SqlHandle | undefined {
    return this.#handles.get(id);
  }

  /** May throw SqlFailure. */
  lease(kind: HandleKind): SqlHandle {
    const idle = this.#idleOf(kind).pop();
    if (idle !== undefined) return idle;
    const isFull = this.#handles.size >= MAX_HANDLES;
    return (isFull ? this.#takeFromIdleConnection(kind) : null) ?? this.#open(kind);
  }

  /** Rolls back what is open. */
  giveBack(connection: Connection): void {
    this.#idleConnections.delete(connection);
    const handle = connection.takeHandle();
    if (handle === null) return;
    const idle = this.#idleOf(handle);
    if (handle.reset() && idle.length < MAX_IDLE_HANDLES) idle.push(handle);
    else this.#close(handle);
  }

  /** Until it is busy. */
  noteIdle(connection: Connection): void {
    if (connection.openHandle?.isClean) this.#idleConnections.add(connection);
  }

  noteBusy(connection: Connection): void {
    this.#idleConnections.delete(connection);
  }

  closeIdle(): void {
    for (const idle of this.#idle.values()) for (const handle of idle.splice(0)) this.#close(handle);
  }

  /** Closes every handle. False, with none closed, if one is in use or holds a client's state. */
  closeAll(): boolean {
    const lent = [...this.#idleConnections].filter(({ openHandle }) => openHandle?.isClean === true);
    if (lent.length + [...this.#idle.values()].flat().length < this.#handles.size) return false;
    for (const connection of lent) this.giveBack(connection);
    this.closeIdle();
    return true;
  }

  /** Of the connection that has been idle for longest. null: all are in use. */
  #takeFromIdleConnection(kind: HandleKind): SqlHandle | null {
    for (const connection of this.#idleConnections) {
      if (keyOf(connection) !== keyOf(kind)) continue;
      this.#idleConnections.delete(connection);
      const handle = connection.takeHandle();
      if (handle === null) continue;
      if (handle.reset()) return handle;
      this.#close(handle);
    }
    return null;
  }

  #idleOf(kind: HandleKind): SqlHandle[] {
    const key = keyOf(kind);
    const idle = this.#idle.get(key) ?? [];
    if (idle.length === 0) this.#idle.set(key, idle);
    return idle;
  }

  #open(kind: HandleKind): SqlHandle {
    this.#lastHandle += 1;
    const id = this.#lastHandle;
    try {
      return SqlHandle.open(this.#env, id, kind, (handle) => this.#handles.set(id, handle));
    } catch (error) {
      this.#handles.delete(id);
      throw asSqlFailure(error);
    }
  }

  #close(handle: SqlHandle): void {
    handle.close();
    this.#handles.delete(handle.id);
  }
}

function keyOf({ readonly, role }: HandleKind): string {
  return readonly ? `${role}, read-only` : role;
}
