/** Compute nodes with different settings or releases on one set of storage nodes, each with its own clone of the data. */
import { join } from 'node:path';
import type { ClusterNode } from '../../src/register/values.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { type JoiningNode, joinComputeNode } from '../joining-node.ts';
import type { OwnCluster, SuiteContext } from '../suite.ts';
import type { SqlWay } from '../ways/way.ts';
import { WsClient } from '../ways/ws.ts';

export interface RivalOptions {
  readonly name: string;
  readonly cacheBytes: number;
  readonly hasFile: boolean;
  /** A built checkout of another release, which gets no flags for a cache file. */
  readonly release?: string;
  /** The addresses at which it reaches the storage nodes, if not their own. */
  readonly nodes?: readonly ClusterNode[];
}

export interface Rival extends SqlWay {
  /** Stops the compute node cleanly and starts it again. */
  restart(): Promise<void>;
}

let started = 0;

export async function startRival(
  context: SuiteContext,
  own: OwnCluster,
  source: WsTarget,
  { name, cacheBytes, hasFile, release, nodes = own.nodes }: RivalOptions,
): Promise<Rival> {
  started += 1;
  const volume = `rival-${started}`;
  const admin = new AdminDriver(source);
  context.closeLater(() => admin.close());
  await admin.json('POST', '/-/clones', { source: source.volume, name: volume });
  const commandPath = release === undefined ? own.commandPath : join(release, 'dist/cli/main.js');
  const args = [`--compute-id=${volume}`, `--page-cache-bytes=${cacheBytes}`];
  if (!hasFile && release === undefined) args.push('--cache-disk-bytes=0');
  const start = (): Promise<JoiningNode> => joinComputeNode(context, { commandPath, nodes }, args);
  let node = await start();
  const open = (): Promise<WsConnection> => WsConnection.open({ ...source, httpOrigin: node.url, volume });
  return {
    name,
    connect: async () => new WsClient(await open()),
    close: () => node.stop(),
    restart: async () => {
      await node.stop();
      node = await start();
      // The node handed its volume to another one when it stopped.
      const here = new AdminDriver({ ...source, httpOrigin: node.url });
      await here.json('POST', `/-/volumes/${volume}/failover`, { to: volume }).finally(() => here.close());
    },
  };
}
