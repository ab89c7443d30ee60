/** The identity of an authenticated client. */
import { EVERYTHING, type Grant } from '../../../src/access/roles.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { Binding, GroupBinding } from '../../../src/access/binding.ts';

export interface AccessClient {
  /**
   * The identity that may continue a client's streams. It is equal for the same token, and for a newer token
   * with the same subject and rights. It is empty if no token is required.
   */
  readonly subject: string;
  /** The client's name in the audit log. */
  readonly name: string;
  readonly grants: readonly Grant[];
  /** True if the token has the role `metrics`. */
  readonly readsMetrics?: boolean;
  /** When the token expires, or null if it never does. */
  readonly expiresAtMs: number | null;
  /** Present for a bound token, whose grants count only after the binding has been checked. */
  readonly binding?: Binding | undefined;
  /** Present for a group's token, which has no grants until it is bound to the volume of a request. */
  readonly group?: GroupBinding;
  /** The tenant that this check has found. */
  readonly tenant?: VolumeId;
}

export interface Caller extends AccessClient {
  /** The client's address, or null if it is unknown. */
  readonly from: string | null;
  /** True if another compute node authenticated and proxied the request. SQL is not proxied again. */
  readonly isProxied: boolean;
}

/** The client of a server that requires no token. */
export const ANONYMOUS_CLIENT: AccessClient = {
  subject: '',
  name: 'anonymous',
  grants: EVERYTHING,
  expiresAtMs: null,
};

type ForwardedClient = AccessClient & Pick<Caller, 'from'>;

/** Encodes a client for the header of a proxied request. */
export function encodeClient({ subject, name, grants, expiresAtMs, from, binding }: ForwardedClient): string {
  return Buffer.from(JSON.stringify({ subject, name, grants, expiresAtMs, from, binding })).toString(
    'base64url',
  );
}

/** Decodes that header without validation, so `text` must come from a verified compute node. */
export function decodeClient(text: string): ForwardedClient {
  return JSON.parse(Buffer.from(text, 'base64url').toString()) as ForwardedClient;
}
