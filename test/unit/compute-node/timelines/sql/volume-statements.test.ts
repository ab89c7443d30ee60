/** The statements that create and drop volumes, on real timelines. */
import { expect, it } from 'vitest';
import { readPurpose } from '../../../../../compute-node/timelines/listing/purpose.ts';
import { parseTimelineStatement } from '../../../../../compute-node/timelines/sql/parse.ts';
import { runTimelineStatement } from '../../../../../compute-node/timelines/sql/results.ts';
import { EVERYTHING, type Grant } from '../../../../../src/access/roles.ts';
import { HOUR_MS, SkippingCluster } from '../../../../support/compute/skipping-cluster.ts';

async function scene() {
  const cluster = new SkippingCluster();
  const nodes = [await cluster.startNode('a'), await cluster.startNode('b')] as const;
  const [node] = nodes;
  await node.write('main', 7);
  const start = async (
    sql: string,
    grants: readonly Grant[] = EVERYTHING,
    { timelines, catalog, context } = node,
  ) =>
    runTimelineStatement(parseTimelineStatement({ sql, args: [], namedArgs: [] }), {
      timelines,
      catalog: {
        create: (name) => catalog.create(name),
        purpose: (name) => readPurpose(context.directory, name),
      },
      volume: 'main',
      pointInTime: null,
      grants,
    });
  return {
    ...{ cluster, node, nodes, start },
    run: (sql: string, grants?: readonly Grant[]) => cluster.finish(start(sql, grants)),
    names: async () => (await cluster.finish(node.catalog.list())).map(({ name }) => name).sort(),
  };
}

it.each([
  ['VOLUME', 'VOLUME', 'VOLUME'],
  ['CLONE', 'VOLUME', 'VOLUME'],
  ['SNAPSHOT', 'SNAPSHOT', 'SNAPSHOT'],
])('creates and drops a %s, if that is left to do', async (created, dropped, code) => {
  const { run } = await scene();
  expect(await run(`CREATE ${created} IF NOT EXISTS one`)).toHaveLength(1);
  expect(await run(`CREATE ${created} IF NOT EXISTS one`)).toEqual([]);
  await expect(run(`CREATE ${created} one`)).rejects.toMatchObject({ code: `${code}_EXISTS` });
  await expect(run(`CREATE ${created} IF NOT EXISTS One`)).rejects.toMatchObject({ code: 'BAD_NAME' });
  expect(await run(`DROP ${dropped} IF EXISTS one`)).toHaveLength(1);
  expect(await run(`DROP ${dropped} IF EXISTS one`)).toEqual([]);
  await expect(run(`DROP ${dropped} one`)).rejects.toMatchObject({ code: `${code}_NOT_FOUND` });
});

it('lets all of several concurrent statements succeed', async () => {
  const { cluster, node, nodes, start, names } = await scene();
  const race = (sql: string, on = [...nodes, node]) =>
    cluster.finish(Promise.all(on.map((one) => start(sql, EVERYTHING, one))));
  expect((await race('CREATE VOLUME IF NOT EXISTS one')).flat()).toHaveLength(1);
  expect((await race('CREATE CLONE IF NOT EXISTS two', [node, node, node])).flat()).toHaveLength(1);
  expect(await names()).toEqual(['main', 'one', 'two']);
  await race('DROP VOLUME IF EXISTS one');
  await race('DROP VOLUME IF EXISTS two FORCE');
  expect(await names()).toEqual(['main']);
});

it("fails for a missing source, and does not take one of Tidemark's copies for the volume", async () => {
  const { cluster, node, run } = await scene();
  for (const sql of ['CREATE CLONE IF NOT EXISTS one FROM none', 'CREATE SNAPSHOT IF NOT EXISTS one OF none'])
    await expect(run(sql)).rejects.toMatchObject({ code: 'VOLUME_NOT_FOUND' });
  const choices = { purpose: 'scratch', expiresInMs: HOUR_MS } as const;
  await cluster.finish(node.timelines.clone({ name: 'main', pointInTime: null }, 'copy', choices));
  for (const kind of ['VOLUME', 'CLONE'])
    await expect(run(`CREATE ${kind} IF NOT EXISTS copy`)).rejects.toMatchObject({ code: 'BAD_NAME' });
});

it('checks the roles before it looks for the volume', async () => {
  const { run } = await scene();
  const branch = [{ volumes: '*', role: 'branch' }] as const;
  await run("CREATE CLONE one EXPIRES IN '1h'", branch);
  for (const sql of [
    'CREATE VOLUME IF NOT EXISTS one',
    'DROP VOLUME IF EXISTS none',
    'ALTER CLONE one EXPIRES NEVER',
  ])
    await expect(run(sql, branch), sql).rejects.toMatchObject({ error: { code: 'SQLITE_AUTH' } });
});

it("sets, moves and removes a clone's expiry, within the limits of the routes", async () => {
  const { cluster, run, names } = await scene();
  for (const name of ['kept', 'later', 'soon']) await run(`CREATE CLONE ${name} EXPIRES IN '1h'`);
  expect(await run('ALTER CLONE kept EXPIRES NEVER')).toEqual([['kept', null]]);
  expect(await run("ALTER CLONE later EXPIRES IN '1d12h'")).toEqual([['later', expect.stringMatching(/Z$/)]]);
  for (const duration of ['0s', '3651d', '-1h', 'soon', ''])
    for (const start of ['CREATE CLONE other', 'ALTER CLONE soon'])
      await expect(run(`${start} EXPIRES IN '${duration}'`)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await expect(run("ALTER CLONE EXPIRES IN '1h'")).rejects.toThrow('has no expiry');
  await cluster.pass(3 * HOUR_MS, HOUR_MS);
  expect(await names()).toEqual(['kept', 'later', 'main']);
});
