/** Stops and starts the real nodes of a local cluster, in each layout of its processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LocalCluster, type LocalClusterEvent } from '../../client/local-cluster/cluster.ts';
import { requestSwitch, serveControl } from '../../client/local-cluster/control.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { builtPackage } from '../support/clients/built-package.ts';
import { MAIN } from '../support/processes/real-cluster.ts';
import { until } from '../support/until.ts';

it.each([
  { storageProcesses: 1, storageNodes: 7, neighbour: 'storage' },
  { storageProcesses: 3, storageNodes: 6, neighbour: 'az1' },
  { storageProcesses: 6, storageNodes: 6, neighbour: 'az1-b' },
])(
  'stops and starts nodes of $storageNodes in $storageProcesses processes',
  async ({ neighbour, ...layout }) => {
    await builtPackage();
    const directory = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
    const events: LocalClusterEvent[] = [];
    const cluster = await LocalCluster.start({
      ...layout,
      directory,
      host: '127.0.0.1',
      port: 0,
      withoutCompute: true,
      commandPath: MAIN,
      env: process.env,
      onEvent: (event) => events.push(event),
    });
    const stopControl = await serveControl(cluster, () => {});
    onTestFinished(async () => {
      stopControl();
      await cluster.stop();
      rmSync(directory, { recursive: true, force: true });
    });
    const run = (action: 'stop' | 'start', name: string) => requestSwitch(directory, { action, name });
    /** Returns the random part of each node's incarnation, or null if it does not serve. */
    const incarnations = () =>
      Promise.all(
        cluster.nodes.map(async (node) => {
          const client = new GrpcStorageNodeClient(node);
          const status = await client
            .call('status', { clusterId: '' }, { timeoutMs: 20_000 })
            .catch(() => null);
          client.close();
          return status?.incarnation.split('.').at(-1) ?? null;
        }),
      );
    const down = async () =>
      (await incarnations()).flatMap((id, i) => (id === null ? cluster.nodes[i]!.nodeId : []));

    const before = await incarnations();
    await run('stop', 'az1-a');
    expect(await incarnations()).toEqual([null, ...before.slice(1)]);

    process.kill(cluster.pids.get(neighbour)!, 'SIGKILL');
    await until(() => events.some(({ kind }) => kind === 'restarted'), 'the restart of the process');
    await run('stop', 'az3');
    expect(await down()).toEqual(['az1-a', 'az3-a', 'az3-b']);

    await Promise.all([run('start', 'az1'), run('start', 'az3-b')]);
    expect(await down()).toEqual(['az3-a']);
  },
);
