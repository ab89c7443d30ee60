/** Defines what `tidemark status` finds by comparing the compute nodes, and the facts that it compares. */
import type { TokenFacts } from '../../../src/access/token-facts.ts';

export type FindingKind =
  | 'version'
  | 'administrator-token'
  | 'token-keys'
  | 'signing-key'
  | 'token-claims'
  | 'master-key'
  | 'trusted-cas'
  | 'certificate-expiry'
  | 'backup-store'
  | 'unshared-store'
  | 'machine'
  | 'rotation'
  | 'recovery-kit';

export interface StatusFinding {
  readonly kind: FindingKind;
  /** What is wrong, as a clause without a full stop. */
  readonly problem: string;
  /** The command or step that repairs it, in whole sentences. */
  readonly remedy: string;
}

/** What a compute node reports about itself. Every secret appears only as a fingerprint, from which it cannot be derived. */
export interface ComputeFacts {
  readonly computeId: string;
  readonly version: string;
  /** False while the node is cut off, or leaves its clients to another because of a partition. */
  readonly isServing: boolean;
  /** Null if the node checks no tokens, or is a program that serves no clients. */
  readonly tokens: TokenFacts | null;
  readonly tls: TlsFacts | null;
  readonly backup: BackupFacts | null;
}

export interface TlsFacts {
  /** Null if TLS is only for clients. */
  readonly trustedCas: readonly string[] | null;
  /** Of all the certificates that the node depends on. */
  readonly firstToExpire: { readonly subject: string; readonly fromMs: number; readonly untilMs: number };
}

export interface BackupFacts {
  readonly url: string;
  /** The id of the master key for new uploads, or null if they are not encrypted. */
  readonly masterKey: string | null;
  /** Why the node cannot use the store, or null. */
  readonly failure: { readonly message: string; readonly nextStep: string | null } | null;
  /** Whether the node has read what the requesting node wrote to its own store. Null if that was not tried, or failed. */
  readonly seesProbe: boolean | null;
}
