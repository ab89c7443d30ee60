/**
 * Writes the certificates and keys that a machine's nodes read, and renews the certificates. The nodes reload the files.
 *
 * Each machine is the CA of its own certificate, and the nodes trust the CAs of the roster's machines. So a replaced
 * machine is locked out without a revocation list, and nothing on its disk can sign it in again. The shared CA signs
 * only the certificates for clients.
 */
import { createPublicKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { claimsOf } from '../../../../compute-node/server/access/claims.ts';
import { readSigningKey } from '../../../../compute-node/server/access/signing-key.ts';
import { EVERYTHING } from '../../../../src/access/roles.ts';
import { makeDirectory } from '../../../../src/adapters/durable-files.ts';
import { goneIs } from '../../../../src/adapters/file-errors.ts';
import { checkPair, expiryMsOf, type KeyPair } from '../../../../src/adapters/tls/certificates.ts';
import { issueCertificate } from '../../../../src/adapters/tls/issue.ts';
import { unlessThrown } from '../../../../src/base/errors.ts';
import { type MachineFile, selfOf, writeSecret } from '../directory.ts';
import { keyPathsOf } from '../key-paths.ts';
import { acceptedKeys } from '../key-sets.ts';
import { type Admission, machinesOf } from '../roster.ts';
import type { Variables } from '../settings-file.ts';

const LIFETIME_MS = 365 * 86_400_000;
const RENEW_BEFORE_MS = LIFETIME_MS / 3;

export async function writeKeyFiles(
  directory: string,
  file: MachineFile,
  settings: Variables,
): Promise<void> {
  const paths = keyPathsOf(directory);
  const self = selfOf(file);
  const accepted = acceptedKeys(file.cluster.keySets);
  const [used] = accepted;
  await makeDirectory(paths.folder);

  const others = machinesOf(file.cluster.roster).filter(({ id }) => id !== self.id);
  await writeSecret(paths.memberCas, [self, ...others].map(({ authority }) => authority).join(''));
  await keepCertificate(paths.member, self, file.authority, '');

  // The chain shows a client the CA for its pin, and the next CA before a rotation switches to it.
  const clientCas = accepted.map(({ authority }) => authority.cert).join('');
  await writeSecret(paths.clientCa, clientCas);
  await keepCertificate(paths.https, self, used.authority, clientCas);

  await writeSecret(paths.masterKeys, `${accepted.flatMap(({ masterKeys }) => masterKeys).join('\n')}\n`);
  await writeSecret(paths.tokenPublicKeys, accepted.map(({ tokenKey }) => publicHalfOf(tokenKey)).join(''));
  await writeSecret(paths.tokenKey, used.tokenKey);
  await writeSecret(paths.adminToken, await adminToken(paths.tokenKey, self, settings));
}

/** Keeps the certificate in the files while it is good, and otherwise issues another. */
async function keepCertificate(
  paths: KeyPair,
  { name, host }: Admission,
  authority: KeyPair,
  chain: string,
): Promise<void> {
  const read = (path: string): Promise<string> => readFile(path, 'utf8').catch(goneIs(''));
  const found = { cert: await read(paths.cert), key: await read(paths.key) };
  const leaf = unlessThrown(() => checkPair(paths, found)[0], null);
  const isGood =
    leaf?.verify(new X509Certificate(authority.cert).publicKey) === true &&
    expiryMsOf(leaf) - Date.now() > RENEW_BEFORE_MS;
  const { cert, key } = isGood
    ? { cert: leaf.toString(), key: found.key }
    : issueCertificate(authority, name, [host], Date.now() + LIFETIME_MS);
  await writeSecret(paths.key, key);
  await writeSecret(paths.cert, cert + chain);
}

function publicHalfOf(privateKey: string): string {
  return String(createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }));
}

/** It need not expire, because it lies beside the key that signs it. */
async function adminToken(keyPath: string, { name }: Admission, settings: Variables): Promise<string> {
  const { TIDEMARK_AUTH_AUDIENCE: aud, TIDEMARK_AUTH_ISSUER: iss } = settings;
  const key = await readSigningKey(keyPath, '--token-signing-key');
  return key.sign({
    ...claimsOf(EVERYTHING),
    sub: `machine ${name}`,
    ...(aud && { aud }),
    ...(iss && { iss }),
  });
}
