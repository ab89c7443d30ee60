/** Creates certificate files for tests. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { KeyPair } from '../../../src/adapters/tls/certificates.ts';
import { issueCa, issueCertificate } from '../../../src/adapters/tls/issue.ts';
import type { TlsOptions } from '../../../src/adapters/tls/options.ts';

const TOMORROW_MS = Date.now() + 86_400_000;

export function newCa(): KeyPair {
  return issueCa(TOMORROW_MS);
}

export function signedBy(ca: KeyPair, name = 'node', expiryMs = TOMORROW_MS): KeyPair {
  return issueCertificate(ca, name, ['127.0.0.1', 'db.example.com'], expiryMs);
}

/** Overwrites existing files. */
export function writeTlsFiles(directory: string, own: KeyPair, trusted: readonly KeyPair[]): TlsOptions {
  mkdirSync(directory, { recursive: true });
  const write = (name: string, pem: string): string => {
    writeFileSync(join(directory, name), pem);
    return join(directory, name);
  };
  return {
    own: { cert: write('node.crt', own.cert), key: write('node.key', own.key) },
    clusterCa: write('ca.crt', trusted.map(({ cert }) => cert).join('')),
    forClients: null,
    allowPlain: 'no',
  };
}
