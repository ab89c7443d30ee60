/** Proves that a new machine has its address and ports, and that the other machines reach it there. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { lookup } from '../../../src/adapters/network/host-names.ts';
import { isLoopback } from '../../../src/adapters/tls/options.ts';
import { undoing } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { formatHostPort } from '../../../src/register/node-list.ts';
import { type Address, PORTS, portsOf } from './roster.ts';

const PROBE_TIMEOUT_MS = 3_000;

export interface HeldPorts extends AsyncDisposable {
  /** The text that each port sends on a new connection. */
  readonly greeting: string;
}

/** Listens on all ports of a machine. Rejects with BAD_REQUEST or IN_USE. */
export async function holdPorts(address: Address): Promise<HeldPorts> {
  const greeting = randomUUID();
  const servers: Server[] = [];
  const release = async (): Promise<void> => {
    await Promise.all(servers.map((server) => once(server.close(), 'close')));
  };
  for (const port of portsOf(address)) {
    const server = createServer((socket) =>
      socket.on('error', () => undefined).end(greeting, () => socket.destroy()),
    );
    const ip = await listen(server, { host: address.host, port }).catch(undoing(release));
    servers.push(server);
    if (!isLoopback(ip) || isLoopback(address.host)) continue;
    await release();
    throw badRequest(`on this machine, ${address.host} means ${ip}, which no other machine can reach`, {
      nextStep: 'Give --address the IP address, or correct the name in /etc/hosts.',
    });
  }
  return { greeting, [Symbol.asyncDispose]: release };
}

/** Resolves with the IP address. */
export async function listen(server: Server, address: Address): Promise<string> {
  try {
    await once(server.listen(address), 'listening');
    return (server.address() as AddressInfo).address;
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'EADDRINUSE' || code === 'EACCES') {
      const why = code === 'EACCES' ? 'needs root' : 'is already in use';
      throw new TidemarkError('IN_USE', `port ${address.port} on ${address.host} ${why}`, {
        cause,
        nextStep: `Free it, or set the machine up with another --port. A machine uses ${PORTS} ports from that one.`,
      });
    }
    // This is no BAD_REQUEST, which would keep systemd from trying again when the network comes up late.
    throw new TidemarkError('UNAVAILABLE', `this machine does not have the address ${address.host}`, {
      cause: new Error(message),
      nextStep: 'Give --address the IP address or host name at which the other machines reach this one.',
    });
  }
}

/** Returns why this machine does not reach the holder of the ports, or null if it does. */
export async function probePorts(address: Address, greeting: string): Promise<string | null> {
  const problems = await Promise.all(
    portsOf(address).map((port) => probe({ host: address.host, port }, greeting)),
  );
  return problems.find((problem) => problem !== null) ?? null;
}

async function probe(address: Address, greeting: string): Promise<string | null> {
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
  const socket = connect({ ...address, lookup }).on('error', () => undefined);
  try {
    const [said] = (await once(socket, 'data', { signal })) as [Buffer];
    return said.toString() === greeting ? null : `another program responds at ${formatHostPort(address)}`;
  } catch (error) {
    const why = signal.aborted ? 'no response' : ((error as NodeJS.ErrnoException).code ?? 'it failed');
    return `${formatHostPort(address)} is unreachable (${why})`;
  } finally {
    socket.destroy();
  }
}

/** Parses `--address`. Throws BAD_REQUEST. */
export function parseHost(text: string): string {
  const bare = text.replace(/^\[(.*)\]$/, '$1');
  const url = URL.parse(`https://${formatHostPort({ host: bare, port: 1 })}`);
  const host = url?.hostname.replace(/^\[(.*)\]$/, '$1') ?? '';
  // A URL reads 10.1 as 10.0.0.1, and takes a user or a path.
  const isAsWritten = host === bare.toLowerCase() || host.includes(':');
  if (isAsWritten && /^[\w.:-]+$/.test(host) && host !== '0.0.0.0' && host !== '::') return host;
  throw badRequest(`"${text}" is not an address at which other machines can reach this one`, {
    nextStep: 'Give one IP address or host name, such as 10.0.1.1. The port has its own flag, --port.',
  });
}
