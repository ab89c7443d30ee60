/** Names the files in a machine's folder `keys`. */
import { join } from 'node:path';
import type { KeyPair } from '../../../src/adapters/tls/certificates.ts';
import type { TlsOptions } from '../../../src/adapters/tls/options.ts';

export interface KeyPaths {
  readonly folder: string;
  /** The CAs that clients trust, and the certificate for them. */
  readonly clientCa: string;
  readonly https: KeyPair;
  /** The CAs of all machines, and the certificate for those. */
  readonly memberCas: string;
  readonly member: KeyPair;
  readonly tokenKey: string;
  readonly tokenPublicKeys: string;
  /** The token of the commands that run on the machine. */
  readonly adminToken: string;
  readonly masterKeys: string;
}

export function keyPathsOf(directory: string): KeyPaths {
  const path = (name: string): string => join(directory, 'keys', name);
  return {
    folder: path(''),
    clientCa: path('ca.crt'),
    https: { cert: path('https.crt'), key: path('https.key') },
    memberCas: path('machines.crt'),
    member: { cert: path('machine.crt'), key: path('machine.key') },
    tokenKey: path('token.key'),
    tokenPublicKeys: path('token.pub'),
    adminToken: path('admin.token'),
    masterKeys: path('master.key'),
  };
}

export function tlsOptionsIn(directory: string): TlsOptions {
  const { member, memberCas, https } = keyPathsOf(directory);
  return { own: member, clusterCa: memberCas, forClients: https, allowPlain: 'no' };
}
