/** What one client can do to the proxy, and to a node by speaking as a proxy: bad messages, floods and stalls. */
import { expect, it, onTestFinished } from 'vitest';
import { RawWs } from '../../support/clients/hrana-server.ts';
import { startReportingServer, startTestProxy } from '../../support/network/proxied-nodes.ts';

async function openSocket(url: string): Promise<RawWs> {
  const ws = await RawWs.open(`${url.replace('http', 'ws')}/main/`);
  onTestFinished(() => ws.webSocket.terminate());
  return ws;
}

it('closes only the socket of a message with a field of the wrong kind', async () => {
  const proxy = await startTestProxy({ urls: [(await startReportingServer('node', {})).url] });
  const values = ['é'.repeat(100), 2 ** 31, 0.5, null, { toString: null }];
  const fields = [
    ['open_stream', 'stream_id'],
    ['execute', 'stream_id'],
    ['fetch_cursor', 'cursor_id'],
    ['store_sql', 'sql_id'],
  ] as const;
  for (const [type, field] of fields) {
    for (const value of values) {
      const ws = await openSocket(proxy.url);
      ws.post({ type, [field]: value });
      expect(await ws.closed).toEqual({ code: 1007, reason: `${field} must be a 32-bit integer` });
    }
  }
  const ws = await openSocket(proxy.url);
  await ws.ask({ type: 'open_stream', stream_id: 1 });
  ws.post({ type: '€'.repeat(100), stream_id: 1 });
  expect((await ws.closed).code).toBe(1007);
  expect(proxy.logged.join()).not.toContain('bug');
});
