import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parseVolumeDomain, servedAt, urlInDomain } from '../../../../../src/access/volume-domain.ts';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';

const volumes = ['main', 'acme', 'other', 'dump', 'info', 'node'];
const ACME = 'acme.db.example.com';
let servers: Record<'domain' | 'pattern' | 'none', TestServer>;

beforeAll(async () => {
  const start = (settings: { volumeDomain?: string; advertiseUrl?: string }): Promise<TestServer> =>
    startTestServer({ volumes, admin: (_request, response) => void response.end('admin'), ...settings });
  servers = {
    domain: await start({ volumeDomain: 'db.example.com', advertiseUrl: 'http://node.db.example.com' }),
    pattern: await start({
      volumeDomain: 'db-{volume}-org.example.com',
      advertiseUrl: 'http://db-c1-org.example.com',
    }),
    none: await start({}),
  };
});
afterAll(() => Promise.all(Object.values(servers).map((server) => server.close())));

/** Returns the volume that greets the request, or the error code, or else the last line of the response. */
async function reached(
  { server }: TestServer,
  host: string,
  target: string,
  headers: readonly string[],
): Promise<string | undefined> {
  const socket = connect(server.port, '127.0.0.1');
  socket.write([`GET ${target} HTTP/1.0`, `Host: ${host}`, ...headers, '', ''].join('\r\n'));
  const response = await text(socket);
  return (/Tidemark volume (\S+)\./.exec(response) ??
    /"code":"(\w+)"/.exec(response) ??
    /(.*)\n?$/.exec(response))?.[1];
}
const bin = (name: string): string => `x-namespace-bin: ${btoa(name)}`;

it.each<[string, string, string[], string]>([
  [ACME, '/', [], 'acme'],
  ['ACME.Db.example.com.:8443', '/', [], 'acme'],
  [ACME, '/acme', [], 'acme'],
  [ACME, '/@-15m/', [], 'acme@-15m'],
  [ACME, '/%7Eread@lsn:5/', [], 'acme@lsn:5'],
  [ACME, '/acme~read/', [], 'acme'],
  [ACME, '/main/', [], 'BAD_REQUEST'],
  [ACME, '/acme/../other/dump', [], 'BAD_REQUEST'],
  [ACME, '/dump', [], 'COMMIT;'],
  [ACME, '/dump/v2', [], 'BAD_REQUEST'],
  ['dump.db.example.com', '/', [], 'dump'],
  ['dump.db.example.com', '/dump', [], 'COMMIT;'],
  ['info.db.example.com', '/', [], 'info'],
  ['default.db.example.com', '/', [bin('default')], 'VOLUME_NOT_FOUND'],
  ['unknown.db.example.com', '/dump', [], 'VOLUME_NOT_FOUND'],
  ['health.db.example.com', '/', [], 'BAD_NAME'],
  ['metrics.db.example.com', '/', [], 'BAD_NAME'],
  [`www.${ACME}`, '/', [], 'BAD_NAME'],
  ['a_b.db.example.com', '/', [], 'BAD_NAME'],
  ['.db.example.com', '/', [], 'BAD_NAME'],
  ['a_b.db.example.com', '/health', [], 'ok'],
  ['db.example.com', '/', [], 'main'],
  ['db.example.com', '/other/', [], 'other'],
  ['node.db.example.com', '/other/', [], 'other'],
  ['node.db.example.com', '/', [], 'BAD_REQUEST'],
  ['node.db.example.com', '/', [`x-forwarded-host: ${ACME}`], 'acme'],
  ['upstream', `http://${ACME}:80/`, [], 'acme'],
  [ACME, 'http://other.db.example.com/', [], 'BAD_REQUEST'],
  [ACME, '/', ['host: other.db.example.com'], 'BAD_REQUEST'],
  ['upstream', '/', [`X-Forwarded-Host: edge.example.org, ${ACME}`], 'acme'],
  ['upstream', '/', [`forwarded: for=x;Host="${ACME}:443", for=y`], 'acme'],
  [ACME, '/', ['x-forwarded-host: other.db.example.com'], 'BAD_REQUEST'],
  [ACME, '/', [`forwarded: host=${ACME}`, 'forwarded: host=other.db.example.com'], 'BAD_REQUEST'],
  [ACME, '/', ['x-namespace: acme'], 'acme'],
  [ACME, '/acme/', ['x-namespace: other'], 'BAD_REQUEST'],
  [ACME, '/', ['x-namespace: acme', bin('other')], 'BAD_REQUEST'],
  [ACME, '/', [bin('acme'), bin('other')], 'BAD_REQUEST'],
  [ACME, '/other', ['connection: upgrade', 'upgrade: websocket'], 'BAD_REQUEST'],
  [ACME, '/-/volumes/%61cme/settings', [], 'admin'],
  [ACME, '/-/volumes/main/database', [], 'BAD_REQUEST'],
  [ACME, '/-/status', [], 'admin'],
  [ACME, '/dump', ['origin: http://other.db.example.com'], 'FORBIDDEN'],
  ['acmedb.example.com', '/main/dump', [], 'FORBIDDEN'],
  ['site.example.org', '/dump', [`x-forwarded-host: ${ACME}`], 'FORBIDDEN'],
])('under a domain, %s %s with %j gives %s', async (host, target, headers, expected) => {
  expect(await reached(servers.domain, host, target, headers)).toBe(expected);
});

it.each<[string, string[], string]>([
  ['db-acme-org.example.com', [bin('db-acme-org')], 'acme'],
  ['db-acme-org.example.com', [bin('acme')], 'acme'],
  ['db-acme-org.example.com', [bin('db-other-org')], 'BAD_REQUEST'],
  ['www.db-acme-org.example.com', [], 'BAD_NAME'],
  ['db--org.example.com', [], 'BAD_NAME'],
  ['db-c1-org.example.com', [], 'main'],
])('under a pattern, %s with %j gives %s', async (host, headers, expected) => {
  expect(await reached(servers.pattern, host, '/', headers)).toBe(expected);
});

it('ignores the host without the setting', async () => {
  expect(await reached(servers.none, ACME, '/', [])).toBe('main');
});

it.each([
  ['DB.example.com.', 'acme', `http://${ACME}:8080`],
  ['*.db.example.com:80', 'acme', `http://${ACME}`],
  ['https://db.example.com/', 'acme@-15m', `https://${ACME}/@-15m/`],
  ['https://{volume}-org.example.com:8443', 'acme', 'https://acme-org.example.com:8443'],
  ['{volume}-org.example.com', 'a'.repeat(60), null],
  ['db.example.com', 'acme-', null],
])('with %s, the URL of %s is %s', (setting, volume, url) => {
  expect(urlInDomain(servedAt(parseVolumeDomain(setting), 'http://localhost:8080'), volume)).toBe(url);
});

it.each([
  '',
  '{volume}',
  'a.{volume}.com',
  '{volume}{volume}.com',
  '{name}.com',
  '127.0.0.1',
  'a..com',
  'a.com/x',
  'ftp://a.com',
  'a.com:70000',
])('refuses the setting %j', (setting) =>
  expect(() => parseVolumeDomain(setting)).toThrow('not a valid volume domain'),
);
