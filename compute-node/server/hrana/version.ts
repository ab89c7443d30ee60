/** The Hrana versions and their subprotocols (libSQL's HRANA_1_SPEC, HRANA_2_SPEC and HRANA_3_SPEC). */
import { ProtocolError } from './protocol-error.ts';

export type HranaVersion = 1 | 2 | 3;

/** The subprotocols in order of preference. A client that offers Protobuf prefers it. */
export const WEB_SOCKET_PROTOCOLS = ['hrana3-protobuf', 'hrana3', 'hrana2', 'hrana1'] as const;

export function parseSubprotocol(protocol: string): {
  readonly version: HranaVersion;
  readonly isProtobuf: boolean;
} {
  const isProtobuf = protocol === 'hrana3-protobuf';
  return { version: isProtobuf || protocol === 'hrana3' ? 3 : protocol === 'hrana2' ? 2 : 1, isProtobuf };
}

export function requireVersion(version: HranaVersion, least: HranaVersion, what: string): void {
  if (version < least) {
    throw new ProtocolError(
      `${what} requires version ${least} of Hrana; this connection uses version ${version}`,
    );
  }
}
