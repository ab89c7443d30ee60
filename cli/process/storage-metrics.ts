/** Figures of the storage nodes in this process, for Prometheus, where a port is given for them. */
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { parseHostPort } from '../../src/register/node-list.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { Served } from './serve.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';

/** Before the nodes start: that they do is told, too. Without `metricsListen` nobody asks for figures. */
export async function serveWithMetrics(
  { metricsListen: listen, tls }: { readonly metricsListen?: string; readonly tls: Tls | null },
  nodes: readonly ClusterNode[],
  nodeIds: readonly NodeId[],
  serve: () => Promise<Served>,
): Promise<Served> {
  if (listen === undefined) return serve();
  const { serveMetrics } = await import('../../storage-node/metrics.ts');
  const own = nodes.filter(({ nodeId }) => nodeIds.includes(nodeId));
  const metrics = await serveMetrics(
    parseHostPort(listen, { allowPortZero: true }),
    own.map((node) => ({
      nodeId: node.nodeId,
      az: node.az,
      client: new GrpcStorageNodeClient(node, undefined, tls),
    })),
    tls,
  );
  try {
    const { ready, close } = await serve();
    return {
      ready,
      close: async () => {
        await metrics.close();
        await close();
      },
    };
  } catch (error) {
    await metrics.close();
    throw error;
  }
}
