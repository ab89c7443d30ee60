/**
 * Trusts a server by a pin, which is the hash of its CA's certificate. A pin fits on a command line, so nobody
 * has to copy a file.
 */
import { hash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { badRequest, TidemarkError } from '../../base/errors.ts';
import { lookup } from '../network/host-names.ts';

const PIN = /^sha256:[0-9a-f]{64}$/;
/** The time for the TCP and TLS handshakes together. */
const HANDSHAKE_TIMEOUT_MS = 5_000;

export function pinOf(certificatePem: string): string {
  return `sha256:${hash('sha256', new X509Certificate(certificatePem).raw)}`;
}

/** Throws BAD_REQUEST unless `text` has the form of a pin. */
export function parsePin(text: string): string {
  if (PIN.test(text)) return text;
  throw badRequest(`"${text}" is not a pin`, {
    nextStep: 'A pin is sha256: and 64 hexadecimal digits. Copy it again.',
  });
}

/**
 * Returns the pinned CA's certificate, from the chain that the server presents. Any server can present it, so the
 * caller must then verify its connections with that CA. Rejects with UNAVAILABLE, or WRONG_CLUSTER on a mismatch.
 */
export async function pinnedAuthority(
  { host, port }: { readonly host: string; readonly port: number },
  pin: string,
): Promise<string> {
  const servername = isIP(host) === 0 ? host : undefined;
  // This connection carries no data.
  const socket = connect({ host, port, servername, lookup, rejectUnauthorized: false });
  socket.on('error', () => undefined);
  try {
    const late = AbortSignal.timeout(HANDSHAKE_TIMEOUT_MS);
    await once(socket, 'secureConnect', { signal: late }).catch((cause: Error) => {
      const why = late.aborted ? 'it did not respond in time' : cause.message;
      throw new TidemarkError('UNAVAILABLE', `cannot reach ${host} on port ${port} with TLS: ${why}`, {
        cause,
        nextStep: 'Check that Tidemark runs there, and that no firewall blocks the port.',
      });
    });
    const authority = chainOf(socket.getPeerCertificate(true)).find((pem) => pinOf(pem) === pin);
    if (authority !== undefined) return authority;
    throw new TidemarkError('WRONG_CLUSTER', `the server at ${host}, port ${port}, does not match the pin`, {
      nextStep: 'It belongs to another cluster, or the cluster has a new CA. Nothing was sent to it.',
    });
  } finally {
    socket.destroy();
  }
}

function chainOf(leaf: DetailedPeerCertificate): readonly string[] {
  const chain = new Set<DetailedPeerCertificate>();
  // A root is its own issuer.
  for (let link = leaf; link?.raw !== undefined && !chain.has(link); link = link.issuerCertificate)
    chain.add(link);
  return [...chain].map(({ raw }) => new X509Certificate(raw).toString());
}
