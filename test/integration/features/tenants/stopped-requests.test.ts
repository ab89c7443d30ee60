/** A request that is stopped by the end of its token has an unknown outcome only if it has committed. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { execute } from '../../../support/clients/hrana-requests.ts';
import { type JsonResponse, postJson } from '../../../support/clients/raw-clients.ts';
import { ed25519 } from '../../../support/clients/token-maker.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';

const ENDLESS = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
const folder = mkdtempSync(join(tmpdir(), 'tidemark-stopped-'));
const bearer = (token = 'the-administrator') => ({ authorization: `Bearer ${token}` });
const script = (sql: string) => ({ type: 'sequence', sql });
let cluster: RealCluster;
let volumes = 0;

async function admin(method: string, path: string, body?: object): Promise<JsonResponse['body']> {
  const headers = { ...bearer(), 'content-type': 'application/json' };
  const response = await fetch(cluster.url() + path, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

beforeAll(async () => {
  writeFileSync(join(folder, 'key'), ed25519().privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const environment = {
    TIDEMARK_AUTH_TOKEN: 'the-administrator',
    TIDEMARK_TOKEN_SIGNING_KEY: join(folder, 'key'),
    TIDEMARK_PUBLIC_URL: 'https://db.example.com/',
  };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  await cluster.startCompute('compute-2');
});

afterAll(async () => {
  await cluster?.destroy();
  rmSync(folder, { recursive: true });
});

/** Starts the request on a new volume, deletes `path` below that volume, and returns the request's error code. */
async function stopped(node: string, role: string, request: object, path: string, rows = 0): Promise<string> {
  const name = `shop-${++volumes}`;
  await admin('POST', '/-/volumes', { name });
  const query = async (sql: string) =>
    (await admin('POST', `/${name}/`, { statements: [sql] }))[0].results.rows;
  await query('CREATE TABLE t (a)');
  const { token } = await admin('POST', `/-/volumes/${name}/tokens`, { role });
  const response = postJson(
    `${cluster.url(node)}/${name}/v2/pipeline`,
    { requests: [request] },
    bearer(token),
  );
  const running = async () => JSON.stringify(await admin('GET', '/-/statements'));
  await expect.poll(running).toContain(`"${name}"`);
  if (rows > 0) await expect.poll(() => query('SELECT * FROM t')).toHaveLength(rows);
  await admin('DELETE', `/-/volumes/${name}${path}`);
  return (await response).body.results[0].error.code;
}

it.each(['compute-1', 'compute-2'])('tells a read at %s that its volume was dropped', async (node) => {
  expect(await stopped(node, 'read', execute(ENDLESS), '?force=true')).toMatch(
    /^(?:UNAUTHORIZED|VOLUME_DROPPED)$/,
  );
});

it.each(['compute-1', 'compute-2'])('asks the engine whether a script at %s has committed', async (node) => {
  expect(await stopped(node, 'write', script(ENDLESS), '/tokens')).toBe('UNAUTHORIZED');
  const writes = script(`INSERT INTO t VALUES (1); ${ENDLESS}`);
  expect(await stopped(node, 'write', writes, '/tokens', 1)).toBe('OUTCOME_UNKNOWN');
});

it("names a customer's volume by the public URL", async () => {
  const { database } = await admin('GET', '/-/turso/v1/organizations/any/databases/main');
  expect(database.Hostname).toBe('db.example.com/main/');
});
