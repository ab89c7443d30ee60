/** Compute node processes behind a round-robin load balancer. */
import { type Client, createClient } from '@libsql/client';
import { type Balancer, startBalancer } from '../network/balancer.ts';
import { RealCluster } from './real-cluster.ts';

export interface BalancedNodes {
  readonly cluster: RealCluster;
  readonly balancer: Balancer;
  /** A client that connects through the balancer. */
  readonly client: Client;
  close(): Promise<void>;
}

/** Runs `script` on the first node, which becomes the volume's primary. */
export async function startBalancedNodes(names: readonly string[], script: string): Promise<BalancedNodes> {
  // Use a long timeout, because short operations can be slow on a busy machine.
  const cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_BUSY_TIMEOUT_MS: '60000' },
  });
  for (const name of names.slice(1)) await cluster.startCompute(name);
  const balancer = await startBalancer(names.map((name) => cluster.url(name)));
  const client = createClient({ url: balancer.url });
  const close = async (): Promise<void> => {
    client.close();
    await balancer.close();
    await cluster.destroy();
  };
  const primary = createClient({ url: cluster.url(names[0]!) });
  await primary.executeMultiple(script);
  primary.close();
  return { cluster, balancer, client, close };
}
