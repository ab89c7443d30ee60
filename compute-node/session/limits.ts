/** The limits of the session layer, each with its unit and its reason. */

export interface SessionLimits {
  /**
   * The limit on streams in the process. It is below a volume's connection limit, because an evicted stream
   * releases its connection slightly after its replacement opens.
   */
  readonly maxStreams: number;
  /** The idle timeout of a stream outside a write transaction. It is minutes, for interactive users. */
  readonly streamIdleMs: number;
  /** The idle timeout of a write transaction. It is seconds, because all other writers are blocked. */
  readonly writeTransactionIdleMs: number;
  /** Stored SQL texts of one connection (WebSocket) or stream (HTTP). `@libsql/client` keeps up to 100. */
  readonly maxStoredSqlCount: number;
  /** Bytes (UTF-16 units) of all stored SQL texts of one connection or stream. */
  readonly maxStoredSqlBytes: number;
}

export const DEFAULT_SESSION_LIMITS: SessionLimits = {
  maxStreams: 9_000,
  streamIdleMs: 10 * 60_000,
  writeTransactionIdleMs: 5_000,
  maxStoredSqlCount: 500,
  maxStoredSqlBytes: 4 * 1024 * 1024,
};
