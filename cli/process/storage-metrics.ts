/** Serves Prometheus metrics for the storage nodes in this process, if a metrics address is set. */
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { parseHostPort } from '../../src/register/node-list.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { Served } from './serve.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';

/**
 * Starts the metrics server before the nodes, so that it also reports their startup. Without `metricsListen`,
 * it only calls `serve`.
 */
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
