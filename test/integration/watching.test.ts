/**
 * Tests the requests of a live cluster view, at the volume's primary and at another compute node: live
 * status, timeline, commits, undoing a commit, and long operations. The processes are real.
 */
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postJson } from '../support/clients/raw-clients.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';
import { eventually } from '../support/until.ts';

const NODES = ['compute-1', 'compute-2'];
/**
 * A compute node omits what another node does not report in time. The page retries, and so do these tests.
 */
const REQUESTING_AGAIN = { interval: 200 };

let cluster: RealCluster;

beforeAll(async () => {
  // The protection groups are small, so commits are spread over several.
  cluster = await RealCluster.start({ separate: ['az1-a', 'az2-a', 'az3-a'], pgPages: 16 });
  await cluster.startCompute('compute-2');
  await run('CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT)');
});

afterAll(() => cluster?.destroy());

// biome-ignore lint/suspicious/noExplicitAny: answers of every shape
async function get(node: string, path: string): Promise<any> {
  const response = await fetch(`${cluster.url(node)}/-/${path}`);
  return response.json();
}

// biome-ignore lint/suspicious/noExplicitAny: as above
async function pipeline(node: string, request: object): Promise<any> {
  const { body } = await postJson(`${cluster.url(node)}/v3/pipeline`, {
    requests: [request, { type: 'close' }],
  });
  return body.results[0].response.result;
}

function primaryLiveStatus(node: string) {
  return eventually(async () => {
    const liveStatus = await get(node, 'pulse?volume=main');
    expect(liveStatus.role).toBe('holder');
    return liveStatus;
  }, REQUESTING_AGAIN);
}

/** Returns the LSN that the statement committed. */
async function run(sql: string, node = 'compute-1'): Promise<number | null> {
  return (await pipeline(node, { type: 'execute', stmt: { sql } })).commit_lsn;
}

async function rows(sql: string): Promise<unknown[][]> {
  const client = createClient({ url: cluster.url() });
  const { rows, columns } = await client.execute(sql);
  client.close();
  return rows.map((row) => columns.map((name) => row[name]));
}

describe.each(NODES)('requests to %s', (node) => {
  it('a result names what its own statement has committed', async () => {
    const first = (await run("INSERT INTO note(text) VALUES ('a')", node)) as number;
    expect(first).toBeGreaterThan(0);
    expect(await run('SELECT count(*) FROM note', node)).toBeNull();
    expect(await run("UPDATE note SET text = 'b' WHERE id = -1", node)).toBeNull();
    const steps = ['BEGIN', "INSERT INTO note(text) VALUES ('c')", 'COMMIT'].map((sql) => ({
      stmt: { sql },
    }));
    const { step_results } = await pipeline(node, { type: 'batch', batch: { steps } });
    const lsns = step_results.map((step: { commit_lsn: number | null }) => step.commit_lsn);
    expect(lsns.slice(0, 2)).toEqual([null, null]);
    expect(lsns[2]).toBeGreaterThan(first);
  });

  it('the live status is that of the primary', async () => {
    const lsn = await run("INSERT INTO note(text) VALUES ('pulse')");
    const liveStatus = await primaryLiveStatus(node);
    expect(liveStatus).toMatchObject({ volume: 'main', obstacle: null });
    const { volumes } = await get(liveStatus.computeId, 'topology?own=true');
    expect(volumes).toContainEqual(expect.objectContaining({ name: 'main', role: 'holder' }));
    expect(liveStatus.vdl).toBeGreaterThanOrEqual(lsn as number);
    expect(liveStatus.headLsn).toBeGreaterThanOrEqual(liveStatus.vdl);
    expect(liveStatus.nodes).toHaveLength(6);
    expect(liveStatus.nodes[0]).toMatchObject({ nodeId: 'az1-a', az: 'az1', connected: true });
    expect(liveStatus.nodes.every((at: { ackLatencyMs: number }) => at.ackLatencyMs > 0)).toBe(true);
  });

  it('commits are listed in pages, the newest first', async () => {
    const made: (number | null)[] = [];
    for (let i = 0; i < 5; i += 1)
      made.unshift(await run(`INSERT INTO note(text) VALUES (hex(zeroblob(${i * 9000})))`));
    const first = await get(node, 'volumes/main/commits?limit=2');
    expect(first.more).toBe(true);
    const second = await get(node, `volumes/main/commits?limit=3&before=${first.commits[1].lsn}`);
    const commits: { lsn: number; committedAtMicros: number }[] = [...first.commits, ...second.commits];
    expect(commits.map(({ lsn }) => lsn)).toEqual(made);
    const stamps = commits.map(({ committedAtMicros }) => committedAtMicros);
    expect(stamps).toEqual(stamps.toSorted((a, b) => b - a));
    const earlier = await get(node, `volumes/main/commits?limit=1&at=lsn:${made[2]}`);
    expect(earlier.commits).toMatchObject([{ lsn: made[2] }]);
    const all = await get(node, 'volumes/main/commits?limit=500');
    expect(all.more).toBe(false);
    expect(all.commits.length).toBeGreaterThan(5);
    expect(await get(node, 'volumes/main/commits?limit=0')).toMatchObject({ code: 'BAD_REQUEST' });
  });

  it('one commit is undone, and what came after it stays', async () => {
    await run("INSERT OR REPLACE INTO note VALUES (1001, 'old'), (1002, 'old')");
    const lsn = (await run("UPDATE note SET text = 'mistake' WHERE id = 1001")) as number;
    await run("UPDATE note SET text = 'later' WHERE id = 1002");
    const undo = { from: `main@lsn:${lsn - 1}`, base: `main@lsn:${lsn}`, into: 'main' };
    const { body } = await postJson(`${cluster.url(node)}/-/merge`, undo);
    expect(body).toMatchObject({
      applied: true,
      tables: [{ table: 'note', inserts: 0, updates: 1, deletes: 0 }],
    });
    expect(await rows('SELECT text FROM note WHERE id IN (1001, 1002)')).toEqual([['old'], ['later']]);
    await run("UPDATE note SET text = 'again' WHERE id = 1001");
    const late = await postJson(`${cluster.url(node)}/-/merge`, undo);
    expect(late.body).toMatchObject({ applied: false, conflictCount: 1 });
  });

  it('a diff lists the first rows, and counts the others', async () => {
    const lsn = await run('DELETE FROM note WHERE id > 2000');
    const before = lsn ?? (await primaryLiveStatus(node)).vdl;
    await run(
      'WITH RECURSIVE n(i) AS (SELECT 2001 UNION ALL SELECT i + 1 FROM n WHERE i < 2010) INSERT INTO note SELECT i, i FROM n',
    );
    const body = JSON.stringify({ from: `main@lsn:${before}`, to: 'main', rowsPerTable: 3 });
    const response = await fetch(`${cluster.url(node)}/-/diff`, { method: 'POST', body });
    const lines = (await response.text())
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines.map(({ kind }) => kind)).toEqual(['table', 'insert', 'insert', 'insert', 'rest', 'end']);
    expect(lines[4]).toEqual({ kind: 'rest', table: 'note', inserts: 7, updates: 0, deletes: 0 });
  });

  it('the timeline has runs, and what was cloned from them', async () => {
    const lsn = await run("INSERT INTO note(text) VALUES ('branch')");
    const name = `from-${node}`;
    await postJson(`${cluster.url(node)}/-/clones`, { source: 'main', name });
    const { runs, clones } = await get(node, 'volumes/main/timeline');
    expect(clones).toContainEqual({ name, run: runs.at(-1).run, lsn });
    expect(runs.at(-1)).toMatchObject({ lastLsn: null, openedAtMicros: expect.any(Number) });
    const ofClone = await get(node, `volumes/${name}/timeline`);
    expect(ofClone.runs[0].parent).toMatchObject({ lsn });
  });

  it('long operations are seen by all', async () => {
    const { body } = {
      body: await (
        await fetch(`${cluster.url(node)}/-/scrub`, { method: 'POST', body: '{"volume": "main"}' })
      ).text(),
    };
    expect(body).toContain('"done":true');
    for (const other of NODES) {
      await eventually(async () => {
        const { operations } = await get(other, 'operations');
        expect(operations[0]).toMatchObject({
          kind: 'scrub',
          target: 'main',
          error: null,
          endedAtMicros: expect.any(Number),
        });
        expect(operations[0].done).toBe(operations[0].total);
      }, REQUESTING_AGAIN);
    }
  });
});

it('reports a live status without a quorum, and names the problem', async () => {
  const lost = ['az1-a', 'az2-a', 'az3-a'] as const;
  await Promise.all(lost.map((name) => cluster.signal(name, 'SIGKILL')));
  const writing = run("INSERT INTO note(text) VALUES ('waits')").catch(() => null);
  for (const node of NODES) {
    await expect
      .poll(() => get(node, 'pulse?volume=main'))
      .toMatchObject({
        role: 'holder',
        obstacle: { code: 'NO_QUORUM', why: expect.stringContaining('az1-a') },
      });
  }
  const { nodes } = await primaryLiveStatus('compute-1');
  const gone = nodes.filter(({ connected }: { connected: boolean }) => !connected);
  expect(gone.map(({ nodeId }: { nodeId: string }) => nodeId)).toEqual(lost);
  await Promise.all(lost.map((name) => cluster.startStorage(name)));
  await writing;
});
