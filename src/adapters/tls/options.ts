/** What a process is told about TLS, and what it says when that leaves it open to the network. */
import { TidemarkError } from '../../base/errors.ts';
import type { TlsFiles } from './certificates.ts';

/**
 * Who may connect without TLS although there is a certificate. With `all`, the process also falls back to
 * plain connections towards processes that speak no TLS yet.
 */
export type AllowPlain = 'no' | 'clients' | 'all';

export interface TlsOptions extends TlsFiles {
  readonly allowPlain: AllowPlain;
}

/** Throws BAD_REQUEST. */
export function parseAllowPlain(value: string): AllowPlain {
  if (value === 'no' || value === 'clients' || value === 'all') return value;
  throw new TidemarkError('BAD_REQUEST', `"${value}" is none of no, clients, all`);
}

export function isLoopback(host: string): boolean {
  return /^(?:localhost|(?:::ffff:)?127(?:\.\d+){3}|::1|\[::1\])$/i.test(host);
}

/** For the start of a process that listens on `host`; null: there is nothing to warn of. */
export function plainWarning(host: string, tls: Pick<TlsOptions, 'allowPlain'> | null): string | null {
  if (isLoopback(host) || tls?.allowPlain === 'no') return null;
  return tls === null
    ? `listening on ${host} without TLS: others on the network can read and change the traffic; see \`tidemark certs create --help\``
    : `listening on ${host} with --allow-plain ${tls.allowPlain}: connections without TLS are still accepted`;
}
