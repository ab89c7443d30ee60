/**
 * Two compute nodes run as processes over one cluster, and each serves every volume. When a volume's primary
 * dies, the other node takes it over on the next request.
 */
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { OwnTopology, Topology } from '../../compute-node/monitoring/topology.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';
import { untilTruthy } from '../support/until.ts';

let cluster: RealCluster;
let first: Client;
let second: Client;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [] });
  await cluster.startCompute('compute-2');
  first = createClient({ url: cluster.url('compute-1') });
  second = createClient({ url: cluster.url('compute-2') });
  await first.execute('CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)');
});

afterAll(async () => {
  first?.close();
  second?.close();
  await cluster?.destroy();
});

describe('a volume whose primary is another compute node', () => {
  it('accepts writes, and shows each of them to the next reader on any node', async () => {
    for (let i = 1; i <= 20; i += 1) {
      const [writer, reader] = i % 2 === 0 ? [first, second] : [second, first];
      await writer.execute({ sql: 'INSERT INTO notes VALUES (?, ?)', args: [i, `note ${i}`] });
      const { rows } = await reader.execute('SELECT count(*) AS n, max(id) AS last FROM notes');
      expect({ ...rows[0] }).toEqual({ n: i, last: i });
    }
  });

  it('accepts transactions, which see their own writes', async () => {
    const transaction = await second.transaction('write');
    await transaction.execute("INSERT INTO notes VALUES (100, 'in a transaction')");
    const inside = await transaction.execute('SELECT count(*) AS n FROM notes WHERE id = 100');
    const outside = await second.execute('SELECT count(*) AS n FROM notes WHERE id = 100');
    await transaction.commit();
    const after = await first.execute('SELECT count(*) AS n FROM notes WHERE id = 100');
    expect([inside, outside, after].map(({ rows }) => rows[0]?.n)).toEqual([1, 0, 1]);
  });

  it('reports SQL errors as its primary does', async () => {
    const refusal = { code: 'SQLITE_CONSTRAINT' };
    await expect(first.execute("INSERT INTO notes VALUES (100, 'again')")).rejects.toMatchObject(refusal);
    await expect(second.execute("INSERT INTO notes VALUES (100, 'again')")).rejects.toMatchObject(refusal);
    await expect(second.execute('SELECT nothing FROM notes')).rejects.toMatchObject({ code: 'SQLITE_ERROR' });
  });

  it('shows a changed schema at once', async () => {
    await first.execute('ALTER TABLE notes ADD COLUMN colour TEXT');
    const { columns } = await second.execute('SELECT * FROM notes LIMIT 1');
    expect(columns).toEqual(['id', 'text', 'colour']);
  });
});

describe('the death of a primary', () => {
  it('is only a pause for clients of another compute node, and loses nothing', async () => {
    const { rows: before } = await second.execute('SELECT count(*) AS n FROM notes');
    await expect
      .poll(() => second.execute('SELECT 1 FROM notes').then(() => roleAt('compute-2')))
      .toBe('follower');
    await cluster.signal('compute-1', 'SIGKILL');
    // The replica ends with the link. Until then, a write would be forwarded, and have an unknown outcome.
    await expect.poll(() => roleAt('compute-2')).not.toBe('follower');
    await second.execute("INSERT INTO notes (id, text) VALUES (1000, 'after')");
    const { rows } = await second.execute('SELECT count(*) AS n FROM notes');
    expect(rows[0]?.n).toBe(Number(before[0]?.n) + 1);
  });

  it('leaves the restarted node forwarding requests', async () => {
    await cluster.startCompute('compute-1');
    await first.execute("INSERT INTO notes (id, text) VALUES (1001, 'forwarded')");
    const { rows } = await second.execute('SELECT text FROM notes WHERE id = 1001');
    expect(rows[0]?.text).toBe('forwarded');
  });

  it('is only a pause for a request that reaches the next process at its address', async () => {
    const post = (node: string, path: string, body: object) =>
      fetch(`${cluster.url(node)}${path}`, { method: 'POST', body: JSON.stringify(body) });
    await post('compute-1', '/-/volumes', { name: 'orphan' });
    await post('compute-1', '/orphan/v1/execute', { stmt: { sql: 'CREATE TABLE t (a)' } });
    await cluster.signal('compute-1', 'SIGKILL');
    const [snapshot] = await Promise.all([
      post('compute-2', '/-/volumes/orphan/snapshots', { name: 'after' }),
      cluster.startCompute('compute-1'),
    ]);
    expect([snapshot.status, await snapshot.json()]).toMatchObject([201, { name: 'after' }]);
    await fetch(`${cluster.url('compute-2')}/-/volumes/orphan`, { method: 'DELETE' });
  });
});

describe('a planned failover', () => {
  it('moves a volume under load without an error for any client', async () => {
    await first.execute('CREATE TABLE counted (n INTEGER PRIMARY KEY)');
    const errors: unknown[] = [];
    let written = 0;
    let isOver = false;
    const writers = Array.from({ length: 8 }, async (_, i) => {
      const client = i % 2 === 0 ? first : second;
      while (!isOver) {
        try {
          await client.execute('INSERT INTO counted DEFAULT VALUES');
          written += 1;
        } catch (error) {
          errors.push(error);
        }
      }
    });
    try {
      for (let i = 0; i < 4; i += 1) {
        await new Promise((resolve) => setTimeout(resolve, 300));
        const url = cluster.url(await primarySeenBy(i % 2 === 0 ? 'compute-1' : 'compute-2'));
        const moved = await fetch(`${url}/-/volumes/main/failover`, { method: 'POST', body: '{}' });
        expect([moved.status, await moved.json()]).toMatchObject([200, { name: 'main' }]);
      }
    } finally {
      isOver = true;
      await Promise.all(writers);
    }
    const { rows } = await first.execute('SELECT count(*) AS n FROM counted');
    expect([errors, rows[0]?.n]).toEqual([[], written]);
  });

  it('happens when a compute node is asked to stop', async () => {
    const primary = await primarySeenBy('compute-1');
    const other = primary === 'compute-1' ? second : first;
    const errors: unknown[] = [];
    let isOver = false;
    const writing = (async () => {
      while (!isOver)
        await other.execute('INSERT INTO counted DEFAULT VALUES').catch((error) => errors.push(error));
    })();
    await cluster.signal(primary, 'SIGTERM');
    isOver = true;
    await writing;
    expect(errors).toEqual([]);
    // The other node's link must not keep this one from closing its volumes.
    expect(await cluster.log(primary)).not.toContain('shutdown timed out');
    await cluster.startCompute(primary);
  });
});

async function roleAt(node: string): Promise<string | undefined> {
  const { volumes } = (await (await fetch(`${cluster.url(node)}/-/topology?own=true`)).json()) as OwnTopology;
  return volumes[0]?.role;
}

/** The topology omits the volumes of a node that has just started, or does not respond in time. */
function primarySeenBy(node: string): Promise<string> {
  return untilTruthy(async () => {
    const { nodes } = (await (await fetch(`${cluster.url(node)}/-/topology`)).json()) as Topology;
    return nodes.find(({ volumes }) => volumes.some(({ role }) => role === 'holder'))?.computeId;
  });
}
