/** A dropped customer's rows leave every file of a real cluster. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { filesWith, marked } from '../../../support/markers.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';

let cluster: RealCluster;

async function send(route: string, body?: object): Promise<string> {
  const [method = '', path] = route.split(' ');
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(cluster.url() + path, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  const text = await response.text();
  expect(response.ok && !text.includes('"error":{'), text).toBe(true);
  return text;
}

const sql = (name: string, text: string) => send(`POST /${name}/v1/execute`, { stmt: { sql: text } });
const names = async (): Promise<string[]> =>
  JSON.parse(await send('GET /-/volumes?limit=99')).volumes.map(({ name }: { name: string }) => name);

function insert(name: string, marker: Buffer, rows: number): Promise<string> {
  const values = Array.from({ length: rows }, () => `(x'${marked(marker, 3_000).toString('hex')}')`);
  return sql(name, `INSERT INTO t VALUES ${values}`);
}

beforeAll(async () => {
  const environment = {
    TIDEMARK_ERASE_WITHIN: '8s',
    TIDEMARK_JOURNAL_BYTES: '8MiB',
  };
  cluster = await RealCluster.start({ separate: ['az1-a'], environment });
});

afterAll(() => cluster?.destroy());

it("erases a customer and Tidemark's copies of it, also on a node that crashes after the drop", async () => {
  const [gone, kept] = [randomBytes(16), randomBytes(16)];
  const copy = (name: string) =>
    send('POST /-/clones', { source: 'acme', name, purpose: 'scratch', expiresInMs: 3_600_000 });
  const reset = () => send('POST /-/clones', { source: 'main', name: 'acme', reset: true });
  await sql('main', 'CREATE TABLE t (x)');
  await insert('main', kept, 200);
  await reset();
  for (const rows of [1, 30]) await insert('acme', gone, rows);
  await copy('before-switch');
  for (const step of ['', '/follow', '/verify', '/switch', '/finish'])
    await send(`POST /-/deployments/acme${step}`, {});
  await send('POST /-/volumes/acme/snapshots', { name: 's' });
  await copy('before-reset');
  await reset();
  await insert('acme', gone, 1);
  await copy('latest');
  await copy('other');
  await send('DELETE /-/volumes/other');
  expect(await names(), 'the two volumes, three copies and a keeper').toHaveLength(6);
  const before = (await filesWith(cluster.directory, gone)).join();
  for (const place of [/ring/, /\d\.(log|ldb)/, /\.extents/]) expect(before).toMatch(place);

  await send('DELETE /-/volumes/acme?force=true');
  await cluster.signal('az1-a', 'SIGKILL');
  expect(await names()).toEqual(['main']);
  await cluster.startStorage('az1-a');
  await expect.poll(() => filesWith(cluster.directory, gone), { interval: 3_000 }).toEqual([]);

  await cluster.signal('compute-1', 'SIGKILL');
  await cluster.startCompute();
  expect(await sql('main', `SELECT count(*) FROM t WHERE instr(x, x'${kept.toString('hex')}')`)).toContain(
    '"200"',
  );
  expect(cluster.crashes).toEqual([]);
});
