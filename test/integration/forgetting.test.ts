/** Dropped volumes leave nothing in real journals and stores. test/sim/forget has the cases with faults. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ComputeNode } from '../../compute-node/node.ts';
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { FileJournalDisk } from '../../storage-node/adapters/journal-disk.ts';
import { recoverJournal } from '../../storage-node/adapters/journal-recovery.ts';
import { LevelStore } from '../../storage-node/adapters/level-store.ts';
import { InProcessCluster, runOn } from '../support/processes/in-process-cluster.ts';
import { eventually } from '../support/until.ts';

const CALL = { timeoutMs: 30_000 };
const POLLING = { interval: 500 };

it('forgets a dropped volume and its clone, and lets their names be used again', {
  timeout: 400_000,
}, async () => {
  const cluster = await InProcessCluster.start();
  onTestFinished(() => cluster.destroy());
  const node = await cluster.openCompute('c1', undefined, { tuning: { forgetAfterMs: 4_000 } });
  for (const name of ['kept', 'gone']) {
    await node.createVolume(name);
    await sql(node, name, `CREATE TABLE t AS SELECT '${name}' AS a`);
  }
  await node.timelines.clone({ name: 'gone', pointInTime: null }, 'gone-clone');
  await sql(node, 'gone-clone', "INSERT INTO t VALUES ('clone')");
  const idOf = async (name: string): Promise<string> => (await node.volume(name)).log.volume;
  const kept = await idOf('kept');
  const dropped = ['name/gone', await idOf('gone'), await idOf('gone-clone')];
  const tracesIn = (keys: readonly string[]) =>
    keys.filter((key) => dropped.some((text) => key.includes(text)));
  const registers = async () => tracesIn((await Promise.all(cluster.nodes.map(registersOf))).flat());
  expect(await eventually(registers)).not.toEqual([]);

  for (const name of ['gone-clone', 'gone']) await node.timelines.drop(name, { force: true });
  await expect.poll(() => node.timelines.sweep().then(registers), POLLING).toEqual([]);
  await expect.poll(() => node.timelines.sweep().then(() => node.unforgottenVolumes), POLLING).toBe(0);
  await cluster.closeCompute(node);

  for (const { nodeId } of cluster.nodes) await cluster.stopStorage(nodeId);
  const stored = await Promise.all(
    cluster.nodes.map(({ nodeId }) => storedKeys(cluster.dataDirectory(nodeId))),
  );
  for (const place of ['journal', 'log-store'])
    expect(stored.flat().some((key) => key.startsWith(place) && key.includes(kept))).toBe(true);
  expect(tracesIn(stored.flat())).toEqual([]);

  await Promise.all(cluster.nodes.map(({ nodeId }) => cluster.startStorage(nodeId)));
  expect(await eventually(registers)).toEqual([]);
  const next = await cluster.openCompute('c2');
  await next.createVolume('gone');
  expect(await sql(next, 'gone', 'SELECT name FROM sqlite_schema')).toEqual([]);
  expect(await sql(next, 'kept', 'SELECT a FROM t')).toEqual([['kept']]);
});

async function sql(node: ComputeNode, name: string, text: string): Promise<unknown[][]> {
  const connection = await node.connect(name);
  return runOn(connection, text).finally(() => connection.close());
}

/** Rejects unless the node votes. */
async function registersOf(node: ClusterNode): Promise<readonly string[]> {
  const client = new GrpcStorageNodeClient(node);
  try {
    const status = await client.call('status', { clusterId: '', onlyTotals: true }, CALL);
    const { keys, refusal } = await client.call(
      'registerList',
      { clusterId: status.clusterId, prefix: '' },
      CALL,
    );
    expect([whyNotVoting(status), refusal]).toEqual([null, null]);
    return keys;
  } finally {
    client.close();
  }
}

/** Lists the keys of a stopped node's hard state and stores, each after the name of its folder. */
async function storedKeys(directory: string): Promise<readonly string[]> {
  const disk = await FileJournalDisk.open(join(directory, 'journal'), 0);
  const { recovery } = await recoverJournal({ disk, crc32: nodeCrc32, encryptor: null }, 0);
  await disk.close();
  const keys = [...recovery.hardState.keys()].map((key) => `journal ${key}`);
  for (const part of ['store', 'log-store']) {
    const store = await LevelStore.open(join(directory, part));
    for (const { key } of await store.range({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) }))
      keys.push(`${part} ${Buffer.from(key).toString('latin1')}`);
    await store.close();
  }
  return keys;
}
