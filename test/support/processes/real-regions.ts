/** Real clusters with two compute nodes each, and a network between them that can be cut. */
import { LongDistance } from '../../../bench/features/global/long-distance.ts';
import { RealCluster, type RealClusterOptions } from './real-cluster.ts';

export type RegionName = 'us' | 'eu';
export const COMPUTE_NODES = ['compute-1', 'compute-2'] as const;

export const otherOf = (region: RegionName): RegionName => (region === 'us' ? 'eu' : 'us');

export type RealRegions<Name extends string = RegionName> = Awaited<
  ReturnType<typeof startRealRegions<Name>>
>;

export async function startRealRegions<Name extends string>(
  names: readonly Name[],
  options: RealClusterOptions & { readonly roundTripMs?: number } = {},
) {
  const byName = async <T>(make: (name: Name) => Promise<T>) =>
    Object.fromEntries(await Promise.all(names.map(async (name) => [name, await make(name)]))) as Record<
      Name,
      T
    >;
  const into = await byName(() => LongDistance.start((options.roundTripMs ?? 0) / 2));
  const clusters = await byName(async (region) => {
    const peers = names.filter((other) => other !== region).map((other) => `${other}=${into[other].url}`);
    const environment = {
      ...options.environment,
      TIDEMARK_REGION: region,
      TIDEMARK_PEER_REGION: peers.join(),
    };
    const cluster = await RealCluster.start({ separate: [], ...options, environment });
    await cluster.startCompute('compute-2');
    into[region].ports = COMPUTE_NODES.map((name) => Number(new URL(cluster.url(name)).port));
    return cluster;
  });
  const stop = async (): Promise<void> => {
    await byName((name) => Promise.all([clusters[name].stop(), into[name].close()]));
  };
  return {
    ...clusters,
    /** The network into each region. */
    into,
    cut(): void {
      for (const name of names) into[name].cut();
    },
    heal(): void {
      for (const name of names) into[name].heal();
    },
    /** Returns the lines that the compute nodes have logged as errors. */
    async loggedErrors(): Promise<string[]> {
      const logs = await Promise.all(
        names.flatMap((name) => COMPUTE_NODES.map((node) => clusters[name].log(node))),
      );
      return logs.flatMap((log) => log.split('\n')).filter((line) => line.includes('"level":"error"'));
    },
    /** Kills all processes, and keeps their data and logs. */
    stop,
    async destroy(): Promise<void> {
      await stop();
      await byName((name) => clusters[name].destroy());
    },
  };
}
