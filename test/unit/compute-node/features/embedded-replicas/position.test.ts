/** Tests the positions of embedded replicas on a real compute node, whose storage nodes are in memory. */
import { expect, it, onTestFinished } from 'vitest';
import {
  pointOfPosition,
  positionOf,
} from '../../../../../compute-node/features/embedded-replicas/position.ts';
import { NODE_FEATURES } from '../../../../../compute-node/features/node-list.ts';
import { ComputeNode } from '../../../../../compute-node/node.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../support/engine/engine-worker.ts';
import { MemoryTransport } from '../../../../support/log/writer-memory-transport.ts';
import { TEST_NODES } from '../../../../support/storage/storage-cluster.ts';

it('knows no position of another history that has used the same LSNs', async () => {
  const { clients } = new MemoryTransport(TEST_NODES);
  const node = await ComputeNode.open(
    {
      ...{ computeId: 'here', advertiseUrl: 'http://here', nodes: TEST_NODES, logger: silentLogger },
      ...{ workerUrl: engineWorkerUrl, engineLimits: testLimits, commitTimeoutMs: 60_000 },
      ...{ maxOpenVolumes: 8, pgPages: 100, windowMs: 3_600_000 },
      connect: ({ nodeId }) => clients.get(nodeId)!,
    },
    NODE_FEATURES,
  );
  onTestFinished(() => node.close());
  const differences = node.features.diff;
  const { context } = differences;
  const stateAfter = async (volume: string, script: string) => {
    const connection = await (await context.volumes.get(volume)).engine.connect({ readonly: false });
    await connection.runScript(script, { consistency: 'strong' }).finally(() => connection.close());
    return differences.resolve(volume);
  };
  for (const volume of ['lost', 'kept']) {
    await node.createVolume(volume);
    await stateAfter(volume, 'CREATE TABLE t (x)');
  }
  const lost = await stateAfter('lost', "INSERT INTO t VALUES ('a')");
  const kept = await stateAfter('kept', "INSERT INTO t VALUES ('b')");
  const current = await stateAfter('kept', "INSERT INTO t VALUES ('c')");
  expect(lost.point.lsn).toBe(kept.point.lsn);

  const found = await pointOfPosition(context, current, positionOf(context, kept));
  expect(found?.point).toEqual(kept.point);
  expect((await pointOfPosition(context, current, positionOf(context, lost)))?.point).toBeUndefined();
});
