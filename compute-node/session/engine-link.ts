/**
 * A stream's connection to its volume's engine. The link opens a connection on demand, gives it the stream's
 * settings, and remembers what the client lost with the previous one.
 */
import type { EngineConnection } from '../engine/api.ts';
import { isReadRequest } from '../engine/classify-batch.ts';
import { SessionError, type SessionErrorCode } from './errors.ts';
import { ownQuery, type OwnQuery } from './own-query.ts';
import { NO_SETTINGS, pragmaText, type Settings } from './pragma-settings.ts';
import type { StreamSettings } from './stream-settings.ts';
import type { RequestText } from './transaction-effect.ts';
import { WriteCounts } from './write-counts.ts';

export class EngineLink {
  counts = new WriteCounts();
  readonly #connect: () => Promise<EngineConnection>;
  readonly #settings: StreamSettings | null;
  readonly #closedError: () => SessionError;
  #connection: EngineConnection | null = null;
  /** The stream's initial settings, until the connection has them. */
  #unapplied: Settings = NO_SETTINGS;
  /** The pending error that reports lost temporary tables or settings, or null if there is none. */
  #lostState: SessionError | null = null;
  #isClosed = false;

  constructor(
    connect: () => Promise<EngineConnection>,
    settings: StreamSettings | null,
    closedError: () => SessionError,
  ) {
    this.#connect = connect;
    this.#settings = settings;
    this.#closedError = closedError;
  }

  get connection(): EngineConnection | null {
    return this.#connection;
  }

  /** True if the client relies on temporary tables or settings that a new connection would lack. */
  get hasState(): boolean {
    return this.#lostState !== null || this.#hasStateToLose;
  }

  async connected(): Promise<EngineConnection> {
    if (this.#connection !== null) return this.#connection;
    const connection = await this.#connect();
    if (this.#isClosed) {
      await connection.close();
      throw this.#closedError();
    }
    this.#connection = connection;
    this.#unapplied = this.#settings?.initial ?? NO_SETTINGS;
    return connection;
  }

  /** The settings are ordinary PRAGMAs, which a primary of any release obeys. */
  async withSettings(): Promise<EngineConnection> {
    const connection = await this.connected();
    if (this.#unapplied.size === 0) return connection;
    const query = this.queryOn(connection);
    // An interrupted batch of reads can leave its transaction open, in which SQLite would ignore `foreign_keys`.
    if (!connection.isAutocommit) await query('ROLLBACK');
    for (const setting of this.#unapplied) await query(pragmaText(...setting));
    this.#unapplied = NO_SETTINGS;
    if (this.#isClosed) throw this.#closedError();
    return connection;
  }

  /** A connection with settings reads only at the primary, so it does not get them before they matter. */
  needsSettings(request: RequestText): boolean {
    if (this.#unapplied.size === 0) return false;
    return (
      this.#unapplied.get('case_sensitive_like') === true ||
      typeof request === 'string' ||
      !isReadRequest(request)
    );
  }

  queryOn(connection: EngineConnection): OwnQuery {
    return (sql) => ownQuery(connection, sql, () => this.counts.connectionChanged());
  }

  /** Resets the connection for another user. */
  renew(): void {
    this.counts = new WriteCounts();
    this.#connection?.renew();
  }

  /** Closes the current connection, so that the next request opens another. */
  async drop(code: SessionErrorCode, cause: string): Promise<void> {
    const connection = this.#connection;
    if (connection === null) return;
    if (this.#hasStateToLose)
      this.noteLostState(
        code,
        `the temporary tables and PRAGMA settings of this connection were lost: ${cause}`,
      );
    this.#connection = null;
    if (this.#settings !== null) this.#settings.isChanged = false;
    this.counts.connectionChanged();
    await connection.close().catch(() => undefined);
  }

  noteLostState(code: SessionErrorCode, message: string): void {
    this.#lostState = new SessionError(code, message, 'recreate them, then retry the request');
  }

  /** Throws once after each loss. */
  reportLostState(): void {
    const error = this.#lostState;
    this.#lostState = null;
    if (error !== null) throw error;
  }

  /** Closes the link for good. Returns nothing if there is no connection to wait for. */
  close(interrupt: boolean): Promise<void> | undefined {
    const connection = this.#connection;
    this.#isClosed = true;
    this.#connection = null;
    if (interrupt) connection?.interrupt();
    return connection?.close();
  }

  get #hasStateToLose(): boolean {
    return this.#connection?.hasState === true && this.#settings?.areAllKept !== true;
  }
}
