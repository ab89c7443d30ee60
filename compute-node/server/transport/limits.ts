/** The limits of the client protocol, each with its unit and its reason. */
import { CLOSE_PROCESS_TIMEOUT_MS, MIB } from '../../../src/base/limits.ts';

export interface HranaLimits {
  /** The limit on client connections, each of which takes a file descriptor and some 20 KiB. */
  readonly maxSockets: number;
  /** The size limit of one HTTP request body or WebSocket message. */
  readonly maxRequestBytes: number;
  /** The limit on all requests in the process that are arriving or running. */
  readonly maxBufferedRequestBytes: number;
  /**
   * How long a request may take to arrive. A large upload is exempt, because it sets its own socket timeout.
   */
  readonly receiveRequestMs: number;
  /** The size limit of one buffered result. A cursor has no such limit. */
  readonly maxResponseBytes: number;
  /** The limit on all results in the process, including those of cursors, that their clients have not received yet. */
  readonly maxBufferedResponseBytes: number;
  /** How long an HTTP client may take to receive such a result. */
  readonly takeResponseMs: number;
  /**
   * The limit on one WebSocket's pending requests, above which the socket is not read. It is generous because
   * an unread message may be the COMMIT that all the others wait for.
   */
  readonly maxOutstandingRequestBytes: number;
  /** The limit on a WebSocket's unsent output, above which the socket is not read. */
  readonly maxSocketBufferBytes: number;
  /** How many bytes of rows a WebSocket cursor buffers for the next fetch. */
  readonly cursorBufferBytes: number;
  /** The nesting limit of a batch step's condition. */
  readonly maxConditionDepth: number;
  /** The interval between WebSocket pings. A client that sends nothing between two is considered gone. */
  readonly pingIntervalMs: number;
  /**
   * How long running requests may take to finish at shutdown. The rest of the process's shutdown time is left
   * for closing the volumes.
   */
  readonly closeTimeoutMs: number;
  /**
   * How long an idle HTTP connection is kept. Longer than the usual proxy's, so that the proxy closes first.
   */
  readonly keepAliveMs: number;
}

export const DEFAULT_HRANA_LIMITS: HranaLimits = {
  maxSockets: 100_000,
  maxRequestBytes: 32 * MIB,
  maxBufferedRequestBytes: 256 * MIB,
  receiveRequestMs: 5 * 60_000,
  maxResponseBytes: 64 * MIB,
  maxBufferedResponseBytes: 256 * MIB,
  takeResponseMs: 5 * 60_000,
  maxOutstandingRequestBytes: 64 * MIB,
  maxSocketBufferBytes: 8 * MIB,
  cursorBufferBytes: 512 * 1024,
  maxConditionDepth: 64,
  pingIntervalMs: 20_000,
  closeTimeoutMs: CLOSE_PROCESS_TIMEOUT_MS / 2,
  keepAliveMs: 75_000,
};
