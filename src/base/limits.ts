/**
 * Defines the limits that several packages must agree on, each with its unit and reason. A limit that only
 * one module needs is defined in that module.
 */

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;
/** With this much memory, every budget of a node has its full value. */
export const AMPLE_MEMORY_BYTES = 8 * GIB;

/** Formats a limit for messages: `32 MiB`, `64 KiB`, `1000 bytes`. */
export function sizeText(bytes: number): string {
  if (bytes >= MIB && bytes % MIB === 0) return `${bytes / MIB} MiB`;
  return bytes >= KIB && bytes % KIB === 0 ? `${bytes / KIB} KiB` : `${bytes} bytes`;
}

/** The page size of both the storage layer and SQLite's pager. It is fixed for format version 1. */
export const PAGE_SIZE_BYTES = 4096;
/**
 * The default size of a protection group: 10 GiB, as in the Aurora paper (section 2.2). Tests use a handful
 * of pages.
 */
export const DEFAULT_PG_PAGES = (10 * GIB) / PAGE_SIZE_BYTES;
/** LSN allocation limit (Aurora paper, section 4.2.1): the writer never allocates past VDL + LAL. */
export const DEFAULT_LAL = 10_000_000;
/** Messages between processes stay below this size, so that no single message stalls a stream. */
export const MAX_MESSAGE_BYTES = 1 * MIB;
/** A register value must fit into one message together with the message's other fields. */
export const MAX_REGISTER_BYTES = 900 * KIB;
/** The maximum payload of a boxcar. It leaves space for the envelope within MAX_MESSAGE_BYTES. */
export const MAX_BOXCAR_BYTES = 768 * KIB;
/** How long one granted promise supports a read lease, counted from the request's send time. */
export const DEFAULT_LEASE_TERM_MS = 500;
/** The heartbeat interval per pair of processes, while a volume has something to report. */
export const HEARTBEAT_INTERVAL_MS = 100;
/** A lease is trusted for its term minus this fraction, to allow for clock drift. */
export const CLOCK_RATE_ERROR = 0.05;
/** How long a commit waits for its quorum before the client gets OUTCOME_UNKNOWN. */
export const DEFAULT_COMMIT_TIMEOUT_MS = 10_000;
/** Bytes queued or unacknowledged per storage node before its stream is dropped or the engine waits. */
export const MAX_UNACKED_BYTES_PER_NODE = 32 * MIB;
/** The longest SQL text of a statement. */
export const MAX_SQL_BYTES = 4 * MIB;
/** A process that takes longer to shut down exits anyway. All acknowledged data is already durable. */
export const CLOSE_PROCESS_TIMEOUT_MS = 10_000;
/** The default history window: how far back a volume can be read or backtracked. */
export const DEFAULT_WINDOW_MS = 24 * 3_600_000;
/** The maximum history window. */
export const MAX_WINDOW_MS = 72 * 3_600_000;
/** Volume names must match this pattern. The names below are reserved for the server's own URL paths. */
export const VOLUME_NAME_PATTERN = /^[a-z0-9][a-z0-9-]{0,62}$/;
export const RESERVED_VOLUME_NAMES: ReadonlySet<string> = new Set([
  'v1',
  'v2',
  'v3',
  'v3-protobuf',
  'health',
  'version',
  'livez',
  'readyz',
  'metrics',
]);
