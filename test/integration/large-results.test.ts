/** Results of a megabyte or more are complete and identical through every interface. */
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';

const COUNT = 30_000;
const SQL = `WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i < ${COUNT}) SELECT i, 'a "name" é€😀 ' || i FROM g`;
const stmt = { sql: SQL };
const names = Array.from({ length: COUNT }, (_, i) => `a "name" é€😀 ${i + 1}`);

let server: TestServer;
beforeAll(async () => {
  server = await startTestServer();
});
afterAll(() => server.close());

type Value = { readonly value: string };
const namesOf = (rows: readonly (readonly Value[])[]): string[] => rows.map(([, name]) => name!.value);

it('over HTTP, whole', async () => {
  const requests = [
    { type: 'execute', stmt },
    { type: 'batch', batch: { steps: [{ stmt }, { stmt }] } },
  ];
  const { body } = await postJson(`${server.url}/v3/pipeline`, { requests });
  const [one, two] = [0, 1].map((i) => body.results[i].response.result);
  expect(namesOf(one.rows)).toEqual(names);
  expect([0, 1].map((step) => namesOf(two.step_results[step].rows))).toEqual([names, names]);
  expect(two.step_errors).toEqual([null, null]);
  expect(body.baton).toEqual(expect.any(String));

  const plain = await postJson(`${server.url}/`, { statements: [SQL, 'SELECT 1'] });
  expect(plain.body[0].results.rows.map(([, name]: string[]) => name)).toEqual(names);
  expect(plain.body[0].results.rows_read).toBe(COUNT);
  expect(plain.body[1].results.rows).toEqual([[1]]);

  const first = await postJson(`${server.url}/v1/execute`, { stmt });
  expect(namesOf(first.body.result.rows)).toEqual(names);
});

it('over WebSocket, whole and by cursor', async () => {
  const ws = await RawWs.open(server.wsUrl);
  await ws.ask({ type: 'open_stream', stream_id: 1 });
  const whole = await ws.ask({ type: 'execute', stream_id: 1, stmt });
  expect(namesOf(whole.response.result.rows)).toEqual(names);

  const batch = { steps: [{ stmt }] };
  await ws.ask({ type: 'open_cursor', stream_id: 1, cursor_id: 1, batch });
  const entries: { readonly type: string; readonly row: readonly Value[] }[] = [];
  for (let i = 0, isDone = false; !isDone; i++) {
    const wanted = [1, 7, 1_000, 100_000][i % 4]!;
    const { response } = await ws.ask({ type: 'fetch_cursor', cursor_id: 1, max_count: wanted });
    expect(response.entries.length).toBeLessThanOrEqual(wanted);
    entries.push(...response.entries);
    isDone = response.done;
  }
  expect(entries.map(({ type }) => type)).toEqual(['step_begin', ...names.map(() => 'row'), 'step_end']);
  expect(namesOf(entries.slice(1, -1).map(({ row }) => row))).toEqual(names);
  ws.close();
});

it.each(['url', 'wsUrl'] as const)('to libSQL’s client, by %s', async (address) => {
  const client = createClient({ url: server[address] });
  const { rows } = await client.execute(SQL);
  expect(rows.map((row) => row[1])).toEqual(names);
  const [batched] = await client.batch([SQL]);
  expect(batched?.rows.map((row) => row[1])).toEqual(names);
  client.close();
});
