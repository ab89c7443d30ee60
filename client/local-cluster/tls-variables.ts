/** Passes TLS settings to locally started storage nodes through environment variables. */
import { resolve } from 'node:path';
import type { TlsOptions } from '../../src/adapters/tls/options.ts';

/** Returns the variables. A null `tls` turns TLS off, even if the inherited environment enables it. */
export function storageTlsVariables(tls: TlsOptions | null): Readonly<Record<string, string>> {
  const absolute = (path: string | null | undefined): string => (path ? resolve(path) : '');
  return {
    TIDEMARK_TLS_CERT: absolute(tls?.own.cert),
    TIDEMARK_TLS_KEY: absolute(tls?.own.key),
    TIDEMARK_CLUSTER_CA: absolute(tls?.clusterCa),
    TIDEMARK_ALLOW_PLAIN: tls?.allowPlain ?? '',
  };
}
