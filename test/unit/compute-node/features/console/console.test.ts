/** Tests which requests are redirected to the console, and how its files are served. */
import { gunzipSync } from 'node:zlib';
import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';

const PAGES = 'text/html,application/xhtml+xml,*/*;q=0.8';

let server: TestServer;
beforeAll(async () => {
  server = await startTestServer({ token: 'secret' });
});
afterAll(() => server.close());

interface Got {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

/** Sends a request without the decoding that `fetch` does. */
function get(path: string, headers: Record<string, string> = {}): Promise<Got> {
  return new Promise((resolve, reject) => {
    request(`${server.url}${path}`, { headers }, async (response) => {
      const parts: Buffer[] = [];
      for await (const part of response) parts.push(part as Buffer);
      resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(parts) });
    })
      .on('error', reject)
      .end();
  });
}

describe('a browser that opens a volume', () => {
  it.each([
    ['/', '/-/#/main'],
    ['/dev/', '/-/#/dev'],
    ['/main@-15m/', '/-/#/main@-15m'],
    ['/main@2026-11-21T10:00:00Z/', '/-/#/main@2026-11-21T10:00:00Z'],
    ['/-', '/-/'],
  ])('at %s is sent to %s', async (path, location) => {
    const { status, headers } = await get(path, { accept: PAGES });
    expect([status, headers.location]).toEqual([302, location]);
  });

  it('gets the same response as other clients on all other paths', async () => {
    expect((await get('/v2', { accept: PAGES })).status).toBe(200);
    expect((await get('/', { accept: '*/*' })).body.toString()).toContain('This is the Tidemark volume main');
    expect((await get('/')).status).toBe(200);
  });
});

describe('the page', () => {
  it('comes without a token, under its policy', async () => {
    const { status, headers, body } = await get('/-/');
    expect(status).toBe(200);
    expect(body.toString()).toContain('<script type="module"');
    expect(headers['content-security-policy']).toBe(
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    );
  });

  it('is compressed as the client accepts, and not sent again if it is cached', async () => {
    const plain = await get('/-/');
    const zipped = await get('/-/', { 'accept-encoding': 'gzip' });
    expect(gunzipSync(zipped.body)).toEqual(plain.body);
    expect((await get('/-/', { 'accept-encoding': 'gzip, br' })).headers['content-encoding']).toBe('br');
    expect((await get('/-/', { 'accept-encoding': 'gzip, br;q=0' })).headers['content-encoding']).toBe(
      'gzip',
    );
    expect((await get('/-/', { 'if-none-match': String(plain.headers.etag) })).status).toBe(304);
  });

  it('gives no access to routes that need a token, nor to other files', async () => {
    expect((await get('/-/status', { accept: PAGES })).status).toBe(401);
    expect((await get('/-/../package.json')).status).not.toBe(200);
    expect((await get('/-/assets/..%2f..%2f..%2fpackage.json')).status).not.toBe(200);
  });
});
