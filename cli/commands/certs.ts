/** `tidemark certs` creates a CA and certificates for users who have none of their own. */
import type { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { isIP, SocketAddress } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { fileError } from '../../src/adapters/file-errors.ts';
import {
  checkCertificates,
  checkPair,
  expiryMsOf,
  type KeyPair,
  parseCertificates,
  readPem,
  readTlsFiles,
} from '../../src/adapters/tls/certificates.ts';
import { badRequest } from '../../src/base/errors.ts';
import { wholeNumber } from '../process/settings.ts';
import type { CliContext } from '../terminal/context.ts';

const DEFAULT_DIRECTORY = 'tidemark-certs';
const DAY_MS = 86_400_000;
const CA_DAYS = 3_650;
const DEFAULT_DAYS = 365;
/** Every certificate includes these hosts, for commands and probes on the same machine. */
const LOOPBACK = ['localhost', '127.0.0.1', '::1'];
const NAME = /^[a-z0-9][\w.-]{0,62}$/i;
const HOST = /^(?:\*\.)?[\w-]+(?:\.[\w-]+)*$/;

interface CreateFlags {
  readonly dir: string;
  readonly caKey?: string;
  readonly host?: readonly string[];
  readonly removeHost?: readonly string[];
  readonly days: string;
  readonly ifNeeded?: boolean;
}

export function addCertsCommand(program: Command, context: CliContext): void {
  const certs = program.command('certs').description('Create, renew and list TLS certificates.');
  const print = (line: string): void => void context.stdout.write(`${line}\n`);
  certs
    .command('create')
    .description(
      'Create or renew NAME.crt and NAME.key. Also creates the CA (ca.crt, ca.key) if it does not exist.',
    )
    .argument('[NAME...]', 'certificate names: one per process, or one that all processes share', ['node'])
    .option('--dir <DIR>', 'certificate directory', DEFAULT_DIRECTORY)
    .option(
      '--host <HOSTS>',
      'host names and addresses that clients connect to, besides localhost, such as db.example.com,10.0.2.1; those of the existing certificate are kept',
      collectHosts,
    )
    .option('--remove-host <HOSTS>', 'hosts of the existing certificate to leave out', collectHosts)
    .option('--days <N>', 'validity period in days', String(DEFAULT_DAYS))
    .option('--ca-key <FILE>', 'private key of the CA; default: ca.key in the certificate directory')
    .option(
      '--if-needed',
      'keep certificates that are valid, cover these hosts and have more than a third of their lifetime left',
    )
    .action((names: string[], flags: CreateFlags) => create(names, flags, print));
  certs
    .command('list')
    .description('List the certificates in a directory, with their expiry dates and hosts.')
    .option('--dir <DIR>', 'certificate directory', DEFAULT_DIRECTORY)
    .action(({ dir }: { readonly dir: string }) => {
      const files = existsSync(dir) ? readdirSync(dir).filter((file) => file.endsWith('.crt')) : [];
      if (files.length === 0) {
        throw badRequest(`there are no certificates in ${dir}`, {
          nextStep: 'Create them with `tidemark certs create`.',
        });
      }
      for (const file of files.sort()) print(describe(join(dir, file)));
    });
}

function collectHosts(list: string, before: readonly string[] = []): readonly string[] {
  const hosts = list.split(',').map((host) => host.trim());
  return [...before, ...hosts.filter((host) => host !== '')];
}

async function create(
  names: readonly string[],
  flags: CreateFlags,
  print: (line: string) => void,
): Promise<void> {
  const days = wholeNumber(1, CA_DAYS)(flags.days);
  const pathsOf = (name: string): KeyPair => ({
    cert: join(flags.dir, `${name}.crt`),
    key: join(flags.dir, `${name}.key`),
  });
  const caPaths = { cert: pathsOf('ca').cert, key: flags.caKey ?? pathsOf('ca').key };
  for (const name of names) {
    if (!NAME.test(name) || /^ca$/i.test(name) || resolve(pathsOf(name).key) === resolve(caPaths.key)) {
      throw badRequest(`"${name}" is not a valid certificate name`, {
        nextStep: "Use letters, digits and hyphens, and do not use the CA's name.",
      });
    }
  }
  const hostsByName = plannedHosts(new Map(names.map((name) => [name, pathsOf(name).cert])), flags);
  const { issueCa, issueCertificate } = await import('../../src/adapters/tls/issue.ts');
  if (!existsSync(caPaths.cert) && !existsSync(caPaths.key)) {
    writePair(caPaths, issueCa(Date.now() + CA_DAYS * DAY_MS));
    print(`Created ${describe(caPaths.cert)}`);
    print(`Keep ${caPaths.key} off the cluster's machines: anyone who has it can join the cluster.`);
  }
  const ca = readCa(caPaths);
  const expiryMs = Math.min(Date.now() + days * DAY_MS, ca.expiryMs);
  for (const [name, hosts] of hostsByName) {
    const paths = pathsOf(name);
    const exists = existsSync(paths.cert);
    const isKept = flags.ifNeeded === true && (await isStillGood(paths, caPaths.cert, hosts));
    if (!isKept) writePair(paths, issueCertificate(ca, name, hosts, expiryMs));
    print(`${isKept ? 'Kept' : exists ? 'Renewed' : 'Created'} ${describe(paths.cert)}`);
  }
  const { cert, key } = pathsOf(names.length === 1 ? String(names[0]) : 'NAME');
  print(`\nProcesses:  --tls-cert ${cert} --tls-key ${key} --cluster-ca ${caPaths.cert}`);
  print(`Commands:   --tls-ca ${caPaths.cert}`);
  print(`Programs:   NODE_EXTRA_CA_CERTS=${caPaths.cert}`);
}

/** Returns the hosts of each certificate. A host ends only by name, because its clients are then locked out. */
function plannedHosts(
  certPaths: ReadonlyMap<string, string>,
  { host = [], removeHost = [] }: CreateFlags,
): ReadonlyMap<string, readonly string[]> {
  const [added, removed] = [host.map(parseHost), removeHost.map(parseHost)];
  const former = [...certPaths].map(([name, path]) => ({
    name,
    hosts: existsSync(path) ? formerHosts(path) : [],
  }));
  for (const each of removed) {
    if (LOOPBACK.includes(each) || added.includes(each))
      throw badRequest(
        `${each} cannot be removed: it is ${added.includes(each) ? 'in --host too' : 'always included'}`,
      );
    if (!former.some(({ hosts }) => hosts.includes(each)))
      throw badRequest(`${each} is not a host of ${[...certPaths.values()].join(' or ')}`, {
        nextStep: '`tidemark certs list` shows the hosts.',
      });
  }
  const isKept = (each: string): boolean => !removed.includes(each) && !LOOPBACK.includes(each);
  return new Map(
    former.map(({ name, hosts }) => [name, [...new Set([...hosts, ...added].filter(isKept)), ...LOOPBACK]]),
  );
}

function readCa(paths: KeyPair): KeyPair & { readonly expiryMs: number } {
  const missing = [paths.cert, paths.key].find((path) => !existsSync(path));
  if (missing !== undefined) {
    throw badRequest(`the CA is incomplete: ${missing} is missing`, {
      nextStep:
        'Restore the file (use --ca-key FILE if the key is elsewhere), or create a new CA in another --dir.',
    });
  }
  const pem = { cert: readPem(paths.cert), key: readPem(paths.key) };
  const [cert] = checkPair(paths, pem);
  if (!cert.ca || cert.publicKey.asymmetricKeyType !== 'ec') {
    throw badRequest(`${paths.cert} is not a CA certificate with an ECDSA key`, {
      nextStep: 'Sign certificates with the tool that created this CA, or use another --dir.',
    });
  }
  return { ...pem, expiryMs: expiryMsOf(cert) };
}

async function isStillGood(own: KeyPair, clusterCa: string, hosts: readonly string[]): Promise<boolean> {
  const paths = { own, clusterCa, forClients: null };
  try {
    await checkCertificates(paths, await readTlsFiles(paths));
  } catch {
    return false;
  }
  const cert = certificateAt(own.cert);
  const lifetimeMs = expiryMsOf(cert) - Date.parse(cert.validFrom);
  return hostsOf(cert).join() === hosts.join() && expiryMsOf(cert) - Date.now() > lifetimeMs / 3;
}

/** Writes both files before it replaces either, because running processes may read them at any time. */
function writePair(paths: KeyPair, pem: KeyPair): void {
  const fresh = (path: string): string => `${path}.${process.pid}.new`;
  const eachFile = (act: (path: string, part: keyof KeyPair) => void): void => {
    for (const part of ['key', 'cert'] as const) {
      try {
        act(paths[part], part);
      } catch (cause) {
        throw fileError('cannot write the certificate', paths[part], cause, 'choose another --dir');
      }
    }
  };
  eachFile((path, part) => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(fresh(path), pem[part], { mode: part === 'key' ? 0o600 : 0o644, flush: true });
  });
  eachFile((path) => renameSync(fresh(path), path));
}

function describe(path: string): string {
  const lines = parseCertificates(path, readPem(path)).map((cert) => {
    const day = new Date(expiryMsOf(cert)).toISOString().slice(0, 10);
    const what = cert.ca ? 'a CA' : `for ${hostsOf(cert).join(', ') || 'no host'}`;
    return `${path}: ${what}; ${expiryMsOf(cert) < Date.now() ? 'EXPIRED on' : 'valid until'} ${day}`;
  });
  return lines.join('\n');
}

function formerHosts(path: string): readonly string[] {
  try {
    return hostsOf(certificateAt(path));
  } catch (error) {
    throw badRequest(`${(error as Error).message}, so its hosts cannot be kept`, {
      nextStep: 'Delete the file, and specify all hosts with --host.',
    });
  }
}

function certificateAt(path: string): X509Certificate {
  return parseCertificates(path, readPem(path))[0];
}

function hostsOf({ subjectAltName = '' }: X509Certificate): readonly string[] {
  return [...subjectAltName.matchAll(/(?:DNS|IP Address):([^,\s]+)/g)].map(([, host = '']) =>
    parseHost(host),
  );
}

/** Validates a host and normalizes it, so that hosts can be compared. */
function parseHost(host: string): string {
  if (isIP(host) === 6) return new SocketAddress({ address: host, family: 'ipv6' }).address;
  if (HOST.test(host)) return host.toLowerCase();
  throw badRequest(`"${host}" is not a valid host`, {
    nextStep: 'Give the host without a scheme or port, such as db.example.com or 10.0.2.1.',
  });
}
