/** Whom the proxy trusts and serves: certificates, pins, other clusters, web pages and bad arguments. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { createClient } from '@libsql/client/web';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { KeyPair } from '../../../../src/adapters/tls/certificates.ts';
import { pinOf } from '../../../../src/adapters/tls/pin.ts';
import { Tls } from '../../../../src/adapters/tls/tls.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';
import { newCa, signedBy, writeTlsFiles } from '../../../support/network/certificates.ts';
import {
  startReportingServer,
  startTestProxy,
  type TestProxy,
  temporaryDirectory,
} from '../../../support/features/proxy/proxied-nodes.ts';
import { startProxyProcess } from '../../../support/features/proxy/proxy-process.ts';
import { until } from '../../../support/until.ts';

async function startSecureServer(name: string, ca: KeyPair) {
  const directory = await temporaryDirectory();
  const tls = await Tls.open(writeTlsFiles(directory, signedBy(ca), [ca]), silentLogger);
  onTestFinished(() => tls.close());
  const renew = (signer: KeyPair, trusted: readonly KeyPair[]): Promise<void> => {
    writeTlsFiles(directory, signedBy(signer), trusted);
    return tls.reload();
  };
  return { ...(await startReportingServer(name, { tls })), renew, caFile: join(directory, 'ca.crt') };
}

async function expectServed({ url }: { readonly url: string }): Promise<void> {
  for (const at of [url, url.replace('http', 'ws')]) {
    const db = createClient({ url: `${at}/main/` });
    expect((await db.execute('SELECT 1')).rows).toHaveLength(1);
    db.close();
  }
}

const untilLogged = ({ logged }: TestProxy, state: string, url: string): Promise<void> =>
  until(() => logged.includes(`a compute node is ${state} ${url}`));

it.each(['pin', 'file'])(
  'follows a rotation of the CA from a %s, also across a restart, and drops the old CA',
  async (kind) => {
    const [old, next] = [newCa(), newCa()];
    const node = await startSecureServer('node', old);
    const given = kind === 'pin' ? { pin: pinOf(old.cert) } : { ca: old.cert };
    const options = { urls: [node.url], directory: await temporaryDirectory(), ...given };
    const first = await startTestProxy(options);
    await expectServed(first);
    /** A report has a node's CAs and its URLs together, so a new URL shows that the proxy has the CAs too. */
    const announce = async (proxy: TestProxy, ca: KeyPair, state: string): Promise<void> => {
      const { url, standing } = await startSecureServer(state, ca);
      standing.state = 'starting';
      node.standing.urls = [node.url, url];
      await untilLogged(proxy, state, url);
    };
    await node.renew(old, [old, next]);
    await announce(first, next, 'starting');
    await first.close();
    await node.renew(next, [next]);
    const second = await startTestProxy(options);
    await expectServed(second);
    await announce(second, old, 'unreachable');
  },
);

it('takes another cluster at the same URL with a new pin, and forgets the old addresses', async () => {
  const [old, next] = [newCa(), newCa()];
  const [node, other] = [await startSecureServer('node', old), await startSecureServer('other', old)];
  node.standing.urls = [node.url, other.url];
  const options = { urls: [node.url], directory: await temporaryDirectory() };
  const first = await startTestProxy({ ...options, pin: pinOf(old.cert) });
  await untilLogged(first, 'ready', other.url);
  await first.close();
  await node.renew(next, [next]);
  Object.assign(node.standing, { cluster: 'recovered', urls: [node.url] });
  const second = await startTestProxy({ ...options, pin: pinOf(next.cert) });
  await expectServed(second);
  expect(second.logged).toContain(`forgot a compute node that has left the cluster ${other.url}`);
});

it('keeps trusting a given CA that no node has reported', async () => {
  const [own, operators] = [newCa(), newCa()];
  const node = await startSecureServer('node', own);
  const options = { urls: [node.url], directory: await temporaryDirectory(), ca: own.cert + operators.cert };
  await (await startTestProxy(options)).close();
  await node.renew(operators, [operators]);
  await expectServed(await startTestProxy(options));
});

it('does not start with a pin or a CA that the node does not match', async () => {
  const [{ url, caFile }, other] = [await startSecureServer('node', newCa()), newCa()];
  const urls = [url];
  await expect(startTestProxy({ urls, pin: pinOf(other.cert) })).rejects.toThrow('does not match the pin');
  await expect(startTestProxy({ urls, ca: other.cert })).rejects.toThrow('no trusted TLS connection');
  await expect(startTestProxy({ urls })).rejects.toThrow('no trusted TLS connection');
  await expect(startTestProxy({ urls: [url.replace('https', 'http')] })).rejects.toThrow('status 403');
  const proxy = await startProxyProcess(await temporaryDirectory(), url, '--tls-ca', caFile);
  await expectServed(proxy).finally(proxy.stop);
});

it('learns no plain URL over TLS, and uses no node of another cluster', async () => {
  const ca = newCa();
  const [node, stranger] = [await startSecureServer('node', ca), await startSecureServer('stranger', ca)];
  const plain = await startReportingServer('plain', {});
  stranger.standing.cluster = 'another';
  node.standing.urls = [plain.url, stranger.url];
  const proxy = await startTestProxy({ urls: [node.url], ca: ca.cert });
  await untilLogged(proxy, 'unreachable', stranger.url);
  expect(proxy.logged.join()).not.toContain(plain.url);
});

it('does not take itself for a compute node', async () => {
  const node = await startReportingServer('node', {});
  const proxy = await startTestProxy({ urls: [node.url] });
  node.standing.urls = [proxy.url];
  await untilLogged(proxy, 'unreachable', proxy.url);
  await expectServed(proxy);
});

it('holds a request until a node is ready', async () => {
  const node = await startReportingServer('node', {});
  node.standing.state = 'starting';
  const served = expectServed(await startTestProxy({ urls: [node.url] }));
  node.standing.state = 'ready';
  await served;
});

it('refuses a node that would not obey a repetition', async () => {
  const old = await startTestServer({ standing: null });
  onTestFinished(() => old.close());
  await expect(startTestProxy({ urls: [old.url] })).rejects.toMatchObject({ code: 'UNSUPPORTED' });
});

it.each([
  [['http://127.0.0.1:1/main/'], {}, 'is not the URL of a compute node'],
  [['127.0.0.1:1'], {}, 'is not the URL of a compute node'],
  [['https://127.0.0.1:1', 'http://127.0.0.1:1'], {}, 'without TLS'],
  [['http://127.0.0.1:1'], { pin: 'sha256:0' }, 'without TLS'],
  [['http://127.0.0.1:1'], { directory: '/dev/null/proxy' }, 'cannot use'],
])('refuses %j with %j', async (urls, options, message) => {
  await expect(startTestProxy({ urls, ...options })).rejects.toThrow(message);
});

it.each([
  ['POST', '/main/', { origin: 'https://evil.example.com' }, 403],
  ['POST', '/main/', { origin: 'http://evil.example.com', host: 'evil.example.com' }, 403],
  ['GET', '/metrics', { host: 'evil.example.com' }, 403],
  ['POST', '/-/proxy', { origin: 'http://localhost:3000' }, 403],
  ['POST', '/main/', { origin: 'http://localhost:3000' }, 200],
])('answers a page as a node does: %s %s with %j', async (method, path, headers, status) => {
  const node = await startReportingServer('node', {});
  for (const { url } of [node, await startTestProxy({ urls: [node.url] })]) {
    const requested = request(`${url}${path}`, { method, headers, agent: false });
    requested.end(method === 'POST' ? '{"statements": ["SELECT 1"]}' : undefined);
    const [response] = (await once(requested, 'response')) as [IncomingMessage];
    expect(response.resume().statusCode).toBe(status);
  }
});

it("refuses another site's WebSocket, and a wrong token", async () => {
  const open = await startTestProxy({ urls: [(await startReportingServer('open', {})).url] });
  const page = new WebSocket(`${open.url.replace('http', 'ws')}/main/`, {
    origin: 'https://evil.example.com',
  });
  expect(String(await once(page, 'error'))).toContain('403');
  const guarded = await startTestProxy({
    urls: [(await startReportingServer('guarded', { token: 'right' })).url],
  });
  for (const at of [guarded.url, guarded.url.replace('http', 'ws')]) {
    const [right, wrong] = ['right', 'wrong'].map((authToken) =>
      createClient({ url: `${at}/main/`, authToken }),
    );
    await right?.execute('SELECT 1').finally(() => right.close());
    await expect(wrong?.execute('SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  }
});
