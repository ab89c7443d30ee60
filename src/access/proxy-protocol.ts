/** What `tidemark proxy` and a compute node tell each other, besides the client's own requests (docs/internals/proxy.md). */

/** Marks the proxy's requests, and a node's acceptance of its WebSockets. In a request, it is the id of the client's TCP connection. */
export const PROXY_HEADER = 'tidemark-proxy';
/** The URL by which the client has reached the proxy, if the proxy is sure of it. */
export const ORIGIN_HEADER = 'tidemark-proxy-origin';
/** In a request: another node may have run it, so it must not write. In a response: the node has obeyed. */
export const REPEATED_HEADER = 'tidemark-proxy-repeated';
/** Marks the refusal of a request that has not run, so that another node may get it. */
export const NOT_RUN_HEADER = 'tidemark-not-run';
/**
 * In a response: the id of an HTTP stream that the node has declared lost, although its owner may still have it. In a
 * request: the ids of all such streams, separated by commas. No node continues one of them.
 */
export const LOST_HEADER = 'tidemark-proxy-lost';
/** The incarnation of the volume's primary, percent-encoded, if the responding node knows it. */
export const PRIMARY_HEADER = 'tidemark-primary';

/** A POST here returns a `NodeReport`. With the parameter `follow`, a line follows every `REPORT_INTERVAL_MS`. */
export const REPORT_PATH = '/-/proxy';
/** A line is empty if nothing has changed. */
export const REPORT_INTERVAL_MS = 250;

export interface NodeReport {
  /** A digest of the cluster's id, or null while the node is starting. */
  readonly cluster: string | null;
  readonly incarnation: string | null;
  /** A node is `cut-off` if it lacks a write quorum, or leaves its clients to another. */
  readonly state: 'starting' | 'ready' | 'cut-off' | 'stopping';
  /** A node with a label is meant for the reads that ask for it. */
  readonly hasLabel: boolean;
  /** The cluster gives a node up after this much silence. */
  readonly stalledMs: number;
  /** The cluster's CA certificates as PEM, or null if they do not sign the certificate that clients see. */
  readonly authorities: string | null;
  /** The URLs of the running compute nodes, or null if the request has no valid token. */
  readonly urls: readonly string[] | null;
}

/** What a stream would lose with its node. `unused` has run nothing yet, and `cursor` may be running anything. */
export type Holding = 'unused' | 'nothing' | 'state' | 'transaction' | 'cursor';

/** Whether a repeated request was the only one of its stream that the lost node may have run. */
export type Repetition = 'alone' | 'with-others';

/**
 * The proxy's own messages on a WebSocket, which get no response. They are JSON, in the kind of frame that the
 * socket's encoding does not use. So are a node's notes.
 */
export type ProxyMessage =
  /** Opens a stream in the place of one on another node. */
  | {
      readonly type: 'resume';
      readonly stream: number;
      readonly holds: Holding;
      readonly cursor: number | null;
    }
  /** Applies to the stream's next requests. */
  | { readonly type: 'repeat'; readonly stream: number; readonly repetition: Repetition | null }
  /** Stores a text, or with null removes it. */
  | { readonly type: 'store'; readonly id: number; readonly sql: string | null }
  /** The highest LSN that the client has seen at other nodes. */
  | { readonly type: 'seen'; readonly lsn: number };

/** Precedes each of a node's messages on a proxy's WebSocket, so that the proxy need not decode results. */
export interface ResponseNote {
  /** The id of the request, or null for a hello. */
  readonly id: number | null;
  readonly isOk: boolean;
  /** Present if the request has concerned a stream that is still open. */
  readonly holds?: Holding | undefined;
  readonly lsn?: number;
  /** The number of messages that follow. A large response is cut, so that the proxy need not hold all of it. */
  readonly parts: number;
  /** The incarnation of the volume's primary, if the node knows it. */
  readonly primary?: string | undefined;
}
