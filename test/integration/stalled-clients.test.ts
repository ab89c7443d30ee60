/** A cursor sends many rows inside a write transaction, to a client that stops reading or reads slowly. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postJson } from '../support/clients/raw-clients.ts';
import { until } from '../support/until.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const ROWS =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) SELECT hex(zeroblob(500)) FROM n';
let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [] });
  await cluster.startCompute('compute-2');
});
afterAll(() => cluster?.destroy());

/** Returns when the cursor's transaction has the writer lock. */
async function openCursor(node: string, volume: string) {
  await postJson(`${cluster.url()}/-/volumes`, { name: volume });
  const client = createClient({ url: `${cluster.url('compute-1')}/${volume}/` });
  await client.execute('CREATE TABLE t (x)');
  const steps = ['BEGIN IMMEDIATE', "INSERT INTO t VALUES ('cursor')", ROWS, 'COMMIT'].map((sql) => ({
    stmt: { sql },
  }));
  const sent = request(`${cluster.url(node)}/${volume}/v3/cursor`, { method: 'POST' });
  const [response] = (await once(
    sent.end(JSON.stringify({ baton: null, batch: { steps } })),
    'response',
  )) as [IncomingMessage];
  response.on('error', () => {});
  await until(() => response.readableLength > 10_000);
  return {
    response,
    write: () =>
      client.execute("INSERT INTO t VALUES ('other')").then(
        () => 'written',
        (error) => error.code,
      ),
    rows: async () => (await client.execute('SELECT x FROM t')).rows.map(({ x }) => x),
  };
}

describe.concurrent.each(['compute-1', 'compute-2'])('a cursor at %s', (node) => {
  it('is rolled back if its client has stopped reading and another writer waits', async ({ expect }) => {
    const { response, write, rows } = await openCursor(node, `stopped-${node}`);
    await expect.poll(write).toBe('written');
    expect(await rows()).toEqual(['other']);
    response.destroy();
  });

  it.runIf(process.platform === 'linux')('commits if its client reads slowly', async () => {
    const { response, write, rows } = await openCursor(node, `slow-${node}`);
    const reading = setInterval(() => response.read(16_000), 100);
    // Each attempt waits for five seconds.
    const outcomes = [await write(), await write()];
    clearInterval(reading);
    expect(outcomes).toEqual(['SQLITE_BUSY', 'SQLITE_BUSY']);
    await text(response);
    expect(await rows()).toEqual(['cursor']);
  });
});
