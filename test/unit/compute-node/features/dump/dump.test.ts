/** A dump over HTTP/1.0 never goes out without its length. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { startTestServer } from '../../../../support/clients/hrana-server.ts';
import { rawRequest } from '../../../../support/clients/raw-http.ts';

it('refuses a dump whose length takes too long to compute, and serves it over HTTP/1.1', async () => {
  const server = await startTestServer({ volumes: ['main'] });
  onTestFinished(() => server.close());
  const now = performance.now.bind(performance);
  let lateMs = 0;
  // Only the dump's own clock jumps.
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => {
    if (!new Error().stack?.includes('features/dump/endpoint.ts')) return now();
    lateMs += 60_000;
    return now() + lateMs;
  });
  onTestFinished(() => clock.mockRestore());
  const { head, body } = await rawRequest(server.url, 'GET /main/dump HTTP/1.0');
  expect(head).not.toContain(' 200 ');
  expect(body).toContain('proxy_http_version 1.1');
  expect(await (await fetch(`${server.url}/main/dump`)).text()).toMatch(/COMMIT;\n$/);
});
