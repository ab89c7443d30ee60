/** Defines what a compute node reports about its token settings. Keys, tokens and URLs appear only as fingerprints. */

export interface TokenFacts {
  readonly administratorToken: string | null;
  /** All keys that verify tokens, including the public half of the signing key. */
  readonly keys: readonly TokenKeyFacts[];
  /** The URL of a key set. Nodes fetch it at different times, so their keys from it may differ for a while. */
  readonly keySetUrl: string | null;
  readonly signingKey: string | null;
  /** A claim that is empty is not checked. */
  readonly audience: string;
  readonly issuer: string;
}

export interface TokenKeyFacts {
  readonly fingerprint: string;
  /** True if `tidemark token rotate` has marked the key as replaced. */
  readonly isSuperseded: boolean;
  readonly isFetched: boolean;
  /** Null if no token of the key was presented since the node's start. */
  readonly use: TokenKeyUse | null;
}

export interface TokenKeyUse {
  readonly lastAtMs: number;
  /** The name of the last client, as in the audit log. */
  readonly lastClient: string;
  /** When the last of the presented tokens expires, or null if one never does. */
  readonly untilMs: number | null;
}
