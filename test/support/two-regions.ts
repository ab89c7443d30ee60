/** Two real clusters, `us` and `eu`, with two compute nodes each, and a network between them that can be cut. */
import { LongDistance } from '../../bench/global/long-distance.ts';
import { RealCluster, type RealClusterOptions } from './real-cluster.ts';

export type RegionName = 'us' | 'eu';
export const COMPUTE_NODES = ['compute-1', 'compute-2'] as const;

export const otherOf = (region: RegionName): RegionName => (region === 'us' ? 'eu' : 'us');

export class TwoRegions {
  readonly us: RealCluster;
  readonly eu: RealCluster;
  /** The network into each region. */
  readonly into: Readonly<Record<RegionName, LongDistance>>;

  static async start(
    options: RealClusterOptions & { readonly roundTripMs?: number } = {},
  ): Promise<TwoRegions> {
    const delayMs = (options.roundTripMs ?? 0) / 2;
    const into = { us: await LongDistance.start(delayMs), eu: await LongDistance.start(delayMs) };
    const start = async (region: RegionName): Promise<RealCluster> => {
      const other = otherOf(region);
      const environment = {
        ...options.environment,
        TIDEMARK_REGION: region,
        TIDEMARK_PEER_REGION: `${other}=${into[other].url}`,
      };
      const cluster = await RealCluster.start({ separate: [], ...options, environment });
      await cluster.startCompute('compute-2');
      into[region].ports = COMPUTE_NODES.map((name) => Number(new URL(cluster.url(name)).port));
      return cluster;
    };
    const [us, eu] = await Promise.all([start('us'), start('eu')]);
    return new TwoRegions(us, eu, into);
  }

  private constructor(us: RealCluster, eu: RealCluster, into: TwoRegions['into']) {
    this.us = us;
    this.eu = eu;
    this.into = into;
  }

  cut(): void {
    this.into.us.cut();
    this.into.eu.cut();
  }

  heal(): void {
    this.into.us.heal();
    this.into.eu.heal();
  }

  /** Returns the lines that the compute nodes have logged as errors. */
  async loggedErrors(): Promise<string[]> {
    const logs = await Promise.all(
      [this.us, this.eu].flatMap((cluster) => COMPUTE_NODES.map((name) => cluster.log(name))),
    );
    return logs.flatMap((log) => log.split('\n')).filter((line) => line.includes('"level":"error"'));
  }

  /** Kills all processes, and keeps their data and logs. */
  async stop(): Promise<void> {
    await Promise.all([this.us.stop(), this.eu.stop(), this.into.us.close(), this.into.eu.close()]);
  }

  async destroy(): Promise<void> {
    await this.stop();
    await Promise.all([this.us.destroy(), this.eu.destroy()]);
  }
}
