/** Shared settings that supply the TLS certificates of a process. */
import type { Logger } from '../../src/adapters/logger.ts';
import type { KeyPair } from '../../src/adapters/tls/certificates.ts';
import { parseAllowPlain, type TlsOptions } from '../../src/adapters/tls/options.ts';
import { Tls } from '../../src/adapters/tls/tls.ts';
import { required, type Settings, text, variableOf } from './settings.ts';

export const TLS_SETTINGS = {
  tlsCert: {
    key: 'tlsCert',
    placeholder: 'FILE',
    help: 'enable TLS with this certificate (PEM); reloaded when it changes',
    parse: text(),
  },
  tlsKey: { key: 'tlsKey', placeholder: 'FILE', help: 'private key of the TLS certificate', parse: text() },
  clusterCa: {
    key: 'clusterCa',
    placeholder: 'FILE',
    help: 'enable mutual TLS between processes with this CA, which must sign only their certificates',
    parse: text(),
  },
  allowPlain: {
    key: 'allowPlain',
    placeholder: 'WHO',
    help: 'which connections are still accepted without TLS: no, clients or all; default no',
    parse: parseAllowPlain,
  },
} as const;

/** The TLS settings that only compute nodes have. */
export const HTTPS_SETTINGS = {
  httpsCert: {
    key: 'httpsCert',
    placeholder: 'FILE',
    help: 'separate certificate to present to clients, such as one from a public CA; default: --tls-cert',
    parse: text(),
  },
  httpsKey: {
    key: 'httpsKey',
    placeholder: 'FILE',
    help: 'private key of the certificate for clients',
    parse: text(),
  },
} as const;

const ALL = { ...TLS_SETTINGS, ...HTTPS_SETTINGS };
export type TlsSettings = Settings<typeof ALL>;

/** Returns null if TLS is off. Incomplete settings throw BAD_REQUEST and never fall back to plaintext. */
export function tlsOptionsOf(settings: TlsSettings): TlsOptions | null {
  const pair = (cert: keyof typeof ALL, key: keyof typeof ALL): KeyPair => ({
    cert: required(settings[cert], ALL[cert]),
    key: required(settings[key], ALL[key]),
  });
  const { tlsCert, tlsKey, clusterCa = null, httpsCert, httpsKey, allowPlain = 'no' } = settings;
  const forClients = (httpsCert ?? httpsKey) === undefined ? null : pair('httpsCert', 'httpsKey');
  const own = (tlsCert ?? tlsKey ?? clusterCa) === null ? forClients : pair('tlsCert', 'tlsKey');
  if (own !== null) return { own, clusterCa, forClients, allowPlain };
  if ((settings.allowPlain ?? 'all') !== 'all') required(tlsCert, ALL.tlsCert);
  return null;
}

/** Loads the certificates, or returns null if TLS is off. Rejects with BAD_REQUEST. */
export async function openTls(settings: TlsSettings, logger: Logger): Promise<Tls | null> {
  const options = tlsOptionsOf(settings);
  return options === null ? null : Tls.open(options, logger);
}

/** Opens TLS for a storage node or its client, where TLS is always mutual. Rejects with BAD_REQUEST. */
export async function openMutualTls(settings: TlsSettings, logger: Logger): Promise<Tls | null> {
  if (tlsOptionsOf(settings) !== null) required(settings.clusterCa, ALL.clusterCa);
  return openTls(settings, logger);
}

/** Returns the environment variables that pass these settings to the processes of a local cluster. */
export function tlsVariables(settings: TlsSettings): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.values(ALL).map((each) => [variableOf(each), settings[each.key] ?? '']));
}
