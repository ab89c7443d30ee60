/**
 * Tests which connections are admitted, over real sockets: gRPC, and the port that compute nodes share with
 * clients.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { Agent, get } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { tlsOptionsOf } from '../../../cli/process/tls-settings.ts';
import { listenForPeers } from '../../../compute-node/server/peer-listener.ts';
import { dialBy } from '../../../compute-node/server/peers/dial.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { listenWhileStarting } from '../../../src/adapters/grpc/starting-server.ts';
import { createLogger, silentLogger } from '../../../src/adapters/logger.ts';
import { acceptTls, whyNoMember } from '../../../src/adapters/tls/accept.ts';
import { PeerAgents, pinnedAgent } from '../../../src/adapters/tls/agents.ts';
import { connectPlain, secure } from '../../../src/adapters/tls/connect.ts';
import { plainWarning, type TlsOptions } from '../../../src/adapters/tls/options.ts';
import { Tls } from '../../../src/adapters/tls/tls.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { newCa, signedBy, writeTlsFiles } from '../../support/network/certificates.ts';

const root = mkdtempSync(join(tmpdir(), 'tidemark-tls-'));
const folder = (): string => mkdtempSync(join(root, 'files-'));
afterAll(() => rmSync(root, { recursive: true }));

const [ca, otherCa] = [newCa(), newCa()];
const member = writeTlsFiles(folder(), signedBy(ca), [ca]);
const KINDS = {
  plain: null,
  strict: member,
  lenientToClients: { ...member, allowPlain: 'clients' },
  moving: { ...member, allowPlain: 'all' },
  // This process trusts the cluster, but the cluster does not trust it.
  foreign: { ...writeTlsFiles(folder(), signedBy(otherCa), [ca, otherCa]), allowPlain: 'all' },
} as const;

/** Opens TLS files that are reloaded only when the test requests it. */
async function opened(options: TlsOptions, logger = silentLogger): Promise<Tls> {
  const tls = await Tls.open(options, logger);
  tls.close();
  return tls;
}

const tlsOf = async (kind: keyof typeof KINDS) => (kind === 'plain' ? null : opened(KINDS[kind]));

describe.each([
  ['strict', 'strict', null],
  ['moving', 'strict', null],
  ['strict', 'moving', null],
  ['plain', 'moving', null],
  ['moving', 'plain', null],
  ['plain', 'strict', /only mutual TLS/],
  ['plain', 'lenientToClients', /only mutual TLS/],
  ['strict', 'plain', /does not use TLS|ECONNRESET/],
  ['foreign', 'moving', /only certificates signed by its cluster CA/],
  ['moving', 'foreign', /certificate is not trusted/],
] as const)('from a %s process to a %s one', (from, to, refusal) => {
  it(`a call ${refusal === null ? 'arrives' : 'is refused, with the reason'}`, async () => {
    const progress = () => ({ doneBytes: 0, totalBytes: 0 });
    const { address, close } = await listenWhileStarting('127.0.0.1:0', progress, await tlsOf(to));
    const client = new GrpcStorageNodeClient(
      { nodeId: 'a' as NodeId, address },
      undefined,
      await tlsOf(from),
    );
    onTestFinished(close);
    onTestFinished(() => client.close());
    const call = client.call('status', { clusterId: '' }, { timeoutMs: 60_000 });
    await expect(call).rejects.toThrow(refusal ?? 'it is starting');
  });

  it(`a link ${refusal === null ? 'opens' : 'is refused, and the primary is not presumed dead'}`, async () => {
    const listener = await listenForPeers(
      new URL((await serve(await opened(member))).url).host,
      await tlsOf(to),
    );
    onTestFinished(listener.close);
    const secret = async () => 'known to both';
    listener.open({ incarnation: 'holder', secret, serve: () => undefined, logger: silentLogger });
    const url = listener.url.replace('https:', 'http:');
    const link = dialBy(secret, await tlsOf(from), silentLogger)({ computeId: 'holder', url });
    if (refusal === null) (await link).close();
    else
      await expect(link).rejects.toMatchObject({ hasEnded: false, message: expect.stringMatching(refusal) });
  });
});

/** Starts a server that responds with whether it considers the caller a process of the cluster. */
async function serve(tls: Tls) {
  const server = createServer(({ socket }, response) => response.end(whyNoMember(socket, tls) ?? 'member'));
  const acceptor = acceptTls(server, tls, 'http/1.1');
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = () =>
    new Promise<void>((resolve) => {
      server.close(() => resolve());
      acceptor.close();
    });
  onTestFinished(close);
  const { port } = server.address() as AddressInfo;
  return { url: `https://127.0.0.1:${port}`, port, server, close };
}

async function request(url: string, agent: ReturnType<typeof pinnedAgent>) {
  const [response] = (await once(get(url, { agent }), 'response')) as [IncomingMessage];
  const socket = response.socket as TLSSocket;
  const shown = socket.getPeerCertificate().subject?.CN;
  return { shown, isResumed: socket.isSessionReused(), answer: await text(response) };
}

const asMember = async (url: string) => request(url, new PeerAgents(await opened(member)).for(new URL(url)));

it('a client without a certificate is no member, also in a resumed session', async () => {
  const { url } = await serve(await opened(member));
  const agent = new Agent({ ca: ca.cert });
  const answer = expect.stringContaining('none was presented');
  expect(await request(url, agent)).toMatchObject({ isResumed: false, answer });
  expect(await request(url, agent)).toMatchObject({ isResumed: true, answer });
});

it("clients are shown the public certificate, processes the cluster's", async () => {
  const { own: forClients } = writeTlsFiles(folder(), signedBy(otherCa, 'public'), []);
  const tls = await opened({ ...member, forClients });
  const { url } = await serve(tls);
  expect(await request(url, new Agent({ ca: otherCa.cert }))).toMatchObject({ shown: 'public' });
  expect(await asMember(url)).toMatchObject({ shown: 'node', answer: 'member' });
  expect(await request(url, pinnedAgent(tls))).toMatchObject({ shown: 'public' });
  await expect(request(url, pinnedAgent(await opened(member)))).rejects.toThrow(/certificate/);
});

it('a silent connection does not delay shutdown', async () => {
  const { port, server, close } = await serve(await opened(member));
  const ended = once(connect(port, '127.0.0.1'), 'close');
  await once(server, 'connection');
  await Promise.all([close(), ended]);
  expect(server.listening).toBe(false);
}, 30_000);

it.each([
  [{ ...signedBy(ca), cert: '' }, 'contains no certificate'],
  [{ ...signedBy(ca), cert: signedBy(ca).cert.slice(0, 200) }, 'contains a damaged certificate'],
  [{ ...signedBy(ca), key: 'text' }, 'no usable private key'],
  [{ ...signedBy(ca), key: signedBy(ca).key }, 'is not the private key of'],
  [signedBy(ca, 'node', Date.now() - 60_000), 'expired on'],
  [signedBy(otherCa), 'is not trusted by the CA'],
])('bad files stop a start, and leave a running process its old ones (%#)', async (bad, why) => {
  const [directory, lines] = [folder(), [] as string[]];
  const options = writeTlsFiles(directory, signedBy(ca, 'old'), [ca]);
  const tls = await opened(options, createLogger({ level: 'warn', write: (line) => lines.push(line) }));
  const { url } = await serve(tls);
  writeTlsFiles(directory, bad, [ca]);
  await expect(opened(options)).rejects.toThrow(why);
  await tls.reload();
  await tls.reload();
  expect(lines).toEqual([expect.stringContaining(why)]);
  expect(await asMember(url)).toMatchObject({ shown: 'old', answer: 'member' });
  writeTlsFiles(directory, signedBy(ca, 'new'), [ca]);
  await tls.reload();
  expect(await asMember(url)).toMatchObject({ shown: 'new', answer: 'member' });
});

it('a CA that was removed from the file no longer admits any process', async () => {
  const directory = folder();
  const tls = await opened(writeTlsFiles(directory, signedBy(ca), [ca, otherCa]));
  const { url } = await serve(tls);
  const agent = new Agent({ ca: ca.cert, ...signedBy(otherCa) });
  expect((await request(url, agent)).answer).toBe('member');
  writeTlsFiles(directory, signedBy(ca), [ca]);
  await tls.reload();
  expect((await request(url, agent)).answer).toContain('only certificates');
});

it.each(['accepted', 'made'])(
  'a connection that a process has %s ends with the CA of its peer',
  async (side) => {
    const directory = folder();
    const tls = await opened(writeTlsFiles(directory, signedBy(ca), [ca, otherCa]));
    const connectTo = async (peer: Tls): Promise<Socket> => {
      const { url } = await serve(side === 'accepted' ? tls : peer);
      const late = AbortSignal.timeout(60_000);
      const raw = await connectPlain('127.0.0.1', Number(new URL(url).port), late);
      const socket = await secure(raw, side === 'accepted' ? peer : tls, 'http/1.1', late);
      onTestFinished(() => void socket.destroy());
      expect(await answerOn(socket)).toContain('member');
      return socket;
    };
    const answerOn = async (socket: Socket): Promise<string> => {
      socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
      return String(await once(socket, 'data'));
    };
    const [kept, foreign] = [
      await connectTo(await opened(member)),
      await connectTo(await opened(KINDS.foreign)),
    ];
    const closed = new Promise((resolve) => foreign.on('close', resolve));
    writeTlsFiles(directory, signedBy(ca), [ca]);
    await tls.reload();
    await closed;
    expect(await answerOn(kept)).toContain('member');
  },
);

it('warns of a certificate near its expiry, and of plain ports beyond loopback', async () => {
  const lines: string[] = [];
  const ending = writeTlsFiles(folder(), signedBy(ca, 'node', Date.now() + 600_000), [ca]);
  await opened(ending, createLogger({ write: (line) => lines.push(line) }));
  expect(lines).toEqual([expect.stringContaining('renew this certificate')]);
  expect(plainWarning('0.0.0.0', null)).toContain('without TLS');
  expect(plainWarning('::', KINDS.moving)).toContain('--allow-plain all');
  expect([plainWarning('0.0.0.0', member), plainWarning('127.0.0.1', null)]).toEqual([null, null]);
});

it.each([
  { tlsCert: 'a' },
  { tlsKey: 'a' },
  { clusterCa: 'a' },
  { httpsCert: 'a' },
  { allowPlain: 'no' } as const,
])('%o alone never starts a plain process', (settings) =>
  expect(() => tlsOptionsOf(settings)).toThrow('is not set'),
);
