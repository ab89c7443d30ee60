/** Reads a process's certificates and checks that they work, before any connection depends on them. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { duplexPair } from 'node:stream';
import { connect, createSecureContext, createServer, type SecureContext } from 'node:tls';
import { badRequest, type TidemarkError } from '../../base/errors.ts';

/** A certificate and its key, given either as file paths or as PEM text. */
export interface KeyPair {
  /** The certificate, followed by those of intermediate CAs. */
  readonly cert: string;
  readonly key: string;
}

export interface TlsFiles {
  readonly own: KeyPair;
  /** The CA whose certificates identify cluster members, or null if TLS is only for clients. */
  readonly clusterCa: string | null;
  /** An optional certificate that is presented to clients instead of `own`. */
  readonly forClients: KeyPair | null;
}

export interface Certificates {
  readonly pem: TlsFiles;
  /** Presents the process's own certificate and trusts the cluster CA. */
  readonly context: SecureContext;
  /** The certificate that expires first among all that the process depends on. */
  readonly firstToExpire: X509Certificate;
  /** The cluster's own CAs that clients should trust, as PEM. Null if the operator's CA signs their certificate. */
  readonly authoritiesForClients: string | null;
}

/** Begins the name of each CA that Tidemark creates. */
export const CA_NAME = 'Tidemark CA';

export const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g;

/** Reads the files as PEM text. Rejects with BAD_REQUEST if one is unreadable. */
export async function readTlsFiles({ own, clusterCa, forClients }: TlsFiles): Promise<TlsFiles> {
  const read = (path: string): Promise<string> =>
    readFile(path, 'utf8').catch((cause: unknown) => Promise.reject(unreadable(path, cause)));
  const readPair = async ({ cert, key }: KeyPair) => ({ cert: await read(cert), key: await read(key) });
  return {
    own: await readPair(own),
    clusterCa: clusterCa === null ? null : await read(clusterCa),
    forClients: forClients === null ? null : await readPair(forClients),
  };
}

/** Reads a PEM file. Throws BAD_REQUEST if it is unreadable. */
export function readPem(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    throw unreadable(path, cause);
  }
}

/** Validates the certificates and keys. Rejects with a BAD_REQUEST that names the bad file. */
export async function checkCertificates(paths: TlsFiles, pem: TlsFiles): Promise<Certificates> {
  const chain = checkPair(paths.own, pem.own);
  const needed = [...chain];
  if (paths.forClients !== null && pem.forClients !== null) {
    needed.push(checkPair(paths.forClients, pem.forClients)[0]);
  }
  if (paths.clusterCa !== null && pem.clusterCa !== null) {
    const authorities = parseCertificates(paths.clusterCa, pem.clusterCa);
    const problem = await tryHandshake(pem.own, pem.clusterCa);
    if (problem !== null) {
      throw badRequest(`${paths.own.cert} is not trusted by the CA in ${paths.clusterCa} (${problem})`, {
        nextStep:
          'It must chain to a root CA in that file and allow both serverAuth and clientAuth, as certificates from `tidemark certs create` do.',
      });
    }
    needed.push(...authorities.filter((ca) => chain.some((cert) => cert.checkIssued(ca))));
  }
  return {
    pem,
    context: createSecureContext({ ...pem.own, ca: pem.clusterCa ?? [] }),
    authoritiesForClients: authoritiesForClients(pem),
    firstToExpire: needed.reduce((a, b) => (expiryMsOf(b) < expiryMsOf(a) ? b : a)),
  };
}

/** A machine lists the cluster's CAs after its certificate for clients. */
function authoritiesForClients({ clusterCa, forClients }: TlsFiles): string | null {
  const all = (forClients?.cert ?? clusterCa)?.match(PEM_CERTIFICATE) ?? [];
  return (forClients === null ? all : all.filter(isOwnAuthority)).join('\n') || null;
}

/** Returns true for a CA that Tidemark has created. */
export function isOwnAuthority(pem: string): boolean {
  return new X509Certificate(pem).subject.startsWith(`CN=${CA_NAME} `);
}

export function expiryMsOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

type Chain = readonly [X509Certificate, ...X509Certificate[]];

/** Parses a PEM chain. Throws BAD_REQUEST if it is empty or damaged. */
export function parseCertificates(path: string, pem: string): Chain {
  const [first = '', ...others] = pem.match(PEM_CERTIFICATE) ?? [];
  try {
    return [new X509Certificate(first), ...others.map((text) => new X509Certificate(text))];
  } catch (cause) {
    throw badRequest(`${path} contains ${first === '' ? 'no' : 'a damaged'} certificate`, {
      cause,
      nextStep: 'Provide a PEM file, which contains the line -----BEGIN CERTIFICATE-----.',
    });
  }
}

/** Throws BAD_REQUEST unless the key matches the certificate and the certificate is currently valid. */
export function checkPair(paths: KeyPair, pem: KeyPair): Chain {
  const chain = parseCertificates(paths.cert, pem.cert);
  const [cert] = chain;
  if (!cert.checkPrivateKey(parseKey(paths.key, pem.key))) {
    throw badRequest(`${paths.key} is not the private key of ${paths.cert}`, {
      nextStep: 'Provide a certificate and key that were created together.',
    });
  }
  if (expiryMsOf(cert) < Date.now())
    throw badRequest(`${paths.cert} expired on ${cert.validTo}`, { nextStep: 'Renew it.' });
  if (Date.parse(cert.validFrom) > Date.now()) {
    throw badRequest(`${paths.cert} is not valid before ${cert.validFrom}`, {
      nextStep: "Check this machine's clock.",
    });
  }
  try {
    createSecureContext({ ...pem });
  } catch (cause) {
    throw badRequest(`${paths.cert} cannot be used for TLS (${(cause as Error).message})`, {
      cause,
      nextStep: 'Create a new certificate.',
    });
  }
  return chain;
}

function parseKey(path: string, pem: string): KeyObject {
  try {
    // Without an explicit passphrase, OpenSSL would prompt for one on the terminal.
    return createPrivateKey({ key: pem, passphrase: '' });
  } catch (cause) {
    throw badRequest(`${path} contains no usable private key`, {
      cause,
      nextStep: 'Provide a PEM key without a passphrase.',
    });
  }
}

/**
 * Runs an in-memory handshake with itself, so that OpenSSL checks the chain, dates and key usage exactly as
 * it will in the other processes. Resolves to the error, or to null on success.
 */
function tryHandshake(pair: KeyPair, ca: string): Promise<string | null> {
  const [near, far] = duplexPair();
  const options = { ...pair, ca };
  return new Promise<string | null>((resolve) => {
    createServer({ ...options, requestCert: true, rejectUnauthorized: false }, (socket) => {
      socket.on('error', () => undefined);
      resolve(socket.authorized ? null : String(socket.authorizationError));
    })
      .on('tlsClientError', ({ message }) => resolve(message))
      .emit('connection', far);
    connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on(
      'error',
      ({ message }: Error) => resolve(message),
    );
  }).finally(() => {
    near.destroy();
    far.destroy();
  });
}

function unreadable(path: string, cause: unknown): TidemarkError {
  const { code, message } = cause as NodeJS.ErrnoException;
  // The user may have passed a key instead of its path, and the key must not reach a log.
  if (path.includes('-----BEGIN'))
    return badRequest('PEM text was provided instead of a path', {
      nextStep: 'Specify the path of the PEM file.',
    });
  return badRequest(code === 'ENOENT' ? `there is no file ${path}` : `${path} cannot be read (${message})`, {
    cause,
    nextStep: 'Check the path and its permissions. `tidemark certs create` creates certificates.',
  });
}
