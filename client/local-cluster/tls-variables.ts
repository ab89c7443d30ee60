/** How storage nodes that are started on this machine learn of TLS. */
import { resolve } from 'node:path';
import type { TlsOptions } from '../../src/adapters/tls/options.ts';

/** null: they are plain, whatever else the environment says. */
export function storageTlsVariables(tls: TlsOptions | null): Readonly<Record<string, string>> {
  const absolute = (path: string | null | undefined): string => (path ? resolve(path) : '');
  return {
    TIDEMARK_TLS_CERT: absolute(tls?.own.cert),
    TIDEMARK_TLS_KEY: absolute(tls?.own.key),
    TIDEMARK_CLUSTER_CA: absolute(tls?.clusterCa),
    TIDEMARK_ALLOW_PLAIN: tls?.allowPlain ?? '',
  };
}
