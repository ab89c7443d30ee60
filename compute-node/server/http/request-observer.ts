/** How a feature hears of the outcome of each request. */
import type { IncomingMessage } from 'node:http';
import type { Caller } from '../access/caller.ts';

/** What is known about a request so far. */
export interface Requested {
  /** The client, or null if it was not authenticated. */
  client: Caller | null;
  isAdmin: boolean;
  /** The volume of an SQL request. */
  volume: string | null;
  /** `ok`, or the error code. */
  outcome: string;
}

export interface Act {
  /** The client's name from its token, or null if it was not authenticated. */
  readonly client: string | null;
  /** The client's address. */
  readonly from: string | null;
  readonly volumes: readonly string[];
  /** The action, such as `INSERT` or `POST /-/clones`. */
  readonly act: string;
  /** `ok`, or the error code. */
  readonly outcome: string;
  /** The statement's text, if `hasTexts` is set. */
  readonly sql?: string;
}

export interface RequestObserver {
  /** An HTTP request has been answered, or an upgrade to a WebSocket refused. */
  onRequest(request: IncomingMessage, requested: Requested): Promise<void>;
  /** Something has happened that the outcome of a request does not show. */
  onAct(act: Act): void;
}
