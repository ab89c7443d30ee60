/** A whole compute node whose clock differs from those of its storage nodes, which run in memory. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { renderStatus } from '../../../cli/reports/status-report.ts';
import { PLAIN } from '../../../cli/terminal/style.ts';
import { chooseState } from '../../../compute-node/features/backup/restore/choose.ts';
import { NODE_FEATURES } from '../../../compute-node/features/node-list.ts';
import { ComputeNode } from '../../../compute-node/node.ts';
import { metricsText } from '../../../compute-node/server/metrics.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { scaledDeadlines } from '../../../src/base/deadlines.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { testLimits } from '../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { MemoryTransport } from '../../support/log/writer-memory-transport.ts';
import { sql } from '../../support/processes/in-process-cluster.ts';
import { TEST_NODES } from '../../support/storage/storage-cluster.ts';

const DAY_MS = 86_400_000;
const transport = new MemoryTransport();
/** The storage nodes' offset from this machine's clock. One of them is another 400 days ahead. */
let storageDays = -365;
let folder: string;
let node: ComputeNode;

function connect({ nodeId }: ClusterNode): StorageNodeClient {
  const client = transport.clients.get(nodeId) as StorageNodeClient;
  const call: StorageNodeClient['call'] = async (...args) => {
    const reply = await client.call(...args);
    const days = storageDays + (nodeId === 'az1-a' ? 400 : 0);
    return 'nowMicros' in reply ? { ...reply, nowMicros: (Date.now() + days * DAY_MS) * 1_000 } : reply;
  };
  return { ...client, call };
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-clock-'));
  node = await ComputeNode.open(
    {
      computeId: 'c1',
      advertiseUrl: 'http://127.0.0.1:1',
      nodes: TEST_NODES,
      connect,
      workerUrl: engineWorkerUrl,
      engineLimits: testLimits,
      commitTimeoutMs: 30_000,
      deadlines: scaledDeadlines(4),
      maxOpenVolumes: 8,
      pgPages: 16,
      windowMs: DAY_MS,
      backup: { url: folder, keySource: null, verifyMs: 0 },
      logger: silentLogger,
    },
    NODE_FEATURES,
  );
});

afterAll(async () => {
  await node?.close();
  transport.close();
  await rm(folder, { recursive: true, force: true });
});

it("stamps commits with the cluster's time", async () => {
  await node.createVolume('right');
  await sql(node, 'right', 'CREATE TABLE t (x)');
  const { log } = await node.volume('right');
  expect(Math.round((log.past.lastCommitMicros / 1_000 - Date.now()) / DAY_MS)).toBe(-365);
});

it('names the wrong clocks in the status and the metrics', async () => {
  const identity = { computeId: 'c1', version: '', url: '', uptimeMs: 0, windows: {}, backup: null };
  const [status, { nodes: computeNodes }] = await Promise.all([
    node.monitor.status(),
    node.monitor.topology(),
  ]);
  expect(
    renderStatus({ ...identity, ...status, computeNodes, statements: [] }, PLAIN, []).match(
      /the clock of .* ahead/g,
    ),
  ).toEqual([
    'the clock of compute node c1 is 365.0 days ahead',
    'the clock of storage node az1-a is 400.0 days ahead',
  ]);
  const metrics = metricsText(NODE_FEATURES, node, { streams: 0, webSockets: 0 }, null, null);
  expect(metrics).toMatch(/^tidemark_clock_offset_seconds\{kind="compute",node="c1"\} 3153\d{4}\b/m);
});

it('brings a volume and its backup back from the future with an empty deployment', async () => {
  const name = 'shop';
  const now = () => ({ kind: 'time', micros: node.clock.now().wallMicros }) as const;
  storageDays = 0;
  await node.clock.measure();
  await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE t AS SELECT 1 AS x');
  await node.features.backup?.volumes.catchUp(name);
  storageDays = -365;
  await node.clock.measure();
  await expect(node.timelines.resolve(name, now())).rejects.toMatchObject({ code: 'CLOCK_SKEW' });

  const watch = { onProgress: () => {}, signal: new AbortController().signal };
  await node.features.deploy.create(name);
  await sql(node, name, 'INSERT INTO t VALUES (2)');
  await node.features.deploy.follow(name, { maps: {}, mapsBack: {}, own: [] }, watch);
  await node.features.deploy.verify(name, watch);
  await node.features.deploy.switch(name, watch);
  await sql(node, name, 'INSERT INTO t VALUES (3)');
  expect(await sql(node, name, 'SELECT sum(x) FROM t')).toEqual([[6n]]);
  const [pointInTime, { vdl }] = [now(), (await node.volume(name)).log];
  await sql(node, name, 'DELETE FROM t');
  expect((await node.timelines.resolve(name, pointInTime)).point.lsn).toBe(vdl);

  await node.features.backup?.volumes.catchUp(name);
  const { archive } = node.features.backup!.destination;
  const { survey } = await chooseState(archive, { name, pointInTime, id: null }, now().micros);
  expect(survey.archive.place.volume).toBe((await node.volume(name)).log.volume);
});
