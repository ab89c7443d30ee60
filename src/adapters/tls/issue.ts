/** Creates a CA and issues certificates. It uses ECDSA with P-256, which all clients and browsers accept. */
import {
  createHash,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { CA_NAME, type KeyPair } from './certificates.ts';

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
/** Certificates are backdated by this much, so that a machine with a slow clock accepts them. */
const BACKDATE_MS = 3_600_000;

export function issueCa(expiryMs: number): KeyPair {
  // Two CAs are trusted at once during a rotation, so their names must differ.
  return issue(`${CA_NAME} ${randomBytes(4).toString('hex')}`, expiryMs, null, [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true }), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign), true),
  ]);
}

/** Issues a server and client certificate. `hosts` lists the names and addresses that clients use. */
export function issueCertificate(
  ca: KeyPair,
  name: string,
  hosts: readonly string[],
  expiryMs: number,
): KeyPair {
  const names = hosts.map(
    (host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }),
  );
  const usages = [x509.id_kp_serverAuth, x509.id_kp_clientAuth];
  return issue(name, expiryMs, ca, [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints(), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usages)),
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
  ]);
}

/** Issues a certificate signed by `ca`, or a self-signed one if `ca` is null. */
function issue(name: string, expiryMs: number, ca: KeyPair | null, extensions: x509.Extension[]): KeyPair {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const value = new x509.AttributeValue({ utf8String: name });
  const subject = new x509.Name([
    new x509.RelativeDistinguishedName([new x509.AttributeTypeAndValue({ type: COMMON_NAME, value })]),
  ]);
  const signer = ca === null ? null : new X509Certificate(ca.cert);
  const keyIdentifier = new x509.KeyIdentifier(idOf(signer?.publicKey ?? publicKey));
  const algorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The leading 1 keeps the number positive and free of leading zeros, as DER requires.
    serialNumber: Uint8Array.of(1, ...randomBytes(16)).buffer,
    signature: algorithm,
    issuer: signer === null ? subject : AsnConvert.parse(signer.raw, x509.Certificate).tbsCertificate.subject,
    validity: new x509.Validity({
      notBefore: wholeSecond(Date.now() - BACKDATE_MS),
      notAfter: wholeSecond(expiryMs),
    }),
    subject,
    subjectPublicKeyInfo: infoOf(publicKey),
    extensions: new x509.Extensions([
      ...extensions,
      extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(idOf(publicKey))),
      extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier })),
    ]),
  });
  const signature = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), ca?.key ?? privateKey);
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm: algorithm,
    signatureValue: Uint8Array.from(signature).buffer,
  });
  return {
    cert: new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString(),
    key: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
  };
}

function extension(extnID: string, value: object, critical = false): x509.Extension {
  return new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}

function infoOf(key: KeyObject): x509.SubjectPublicKeyInfo {
  return AsnConvert.parse(key.export({ type: 'spki', format: 'der' }), x509.SubjectPublicKeyInfo);
}

/** Derives a key identifier as OpenSSL does. It only helps to find the issuer, so SHA-1 is harmless. */
function idOf(key: KeyObject): ArrayBuffer {
  const bits = Buffer.from(infoOf(key).subjectPublicKey);
  return Uint8Array.from(createHash('sha1').update(bits).digest()).buffer;
}

/** Certificate times must not contain fractional seconds. */
function wholeSecond(ms: number): Date {
  return new Date(ms - (ms % 1_000));
}
