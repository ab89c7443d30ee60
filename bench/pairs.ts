/** Measures a feature's cost by running the same load with and without it, in pairs of short phases. */
import { type Crew, median } from './contest.ts';
import { runLoad } from './load.ts';
import type { SqlWay } from './ways/way.ts';
import { prepareWorkload, type Workload, workloadContender } from './workloads/workload.ts';

export type Pair<T> = Readonly<Record<'off' | 'on', T>>;

const SIDES = ['off', 'on'] as const;

export interface Turns {
  readonly clients: number;
  /** Phases are short and numerous, because a machine's speed varies from second to second. */
  readonly turn: { readonly warmUpMs: number; readonly durationMs: number };
  readonly warmUpPairs: number;
  readonly pairs: number;
}

/** Returns the medians of both throughputs, and of the share of throughput that remains with the feature. */
export async function comparePairs(
  workload: Workload,
  ways: Pair<SqlWay>,
  { clients, turn, warmUpPairs, pairs }: Turns,
): Promise<Pair<number> & { readonly share: number }> {
  const crewOf = async (way: SqlWay): Promise<Crew> => {
    await prepareWorkload(workload, way);
    return workloadContender(workload, way).crew(clients);
  };
  const crews = { off: await crewOf(ways.off), on: await crewOf(ways.on) };
  const rateOf = async ({ operations }: Crew) => (await runLoad({ operations, ...turn })).perSecond;
  const rates: Pair<number>[] = [];
  try {
    for (let i = -warmUpPairs; i < pairs; i += 1) {
      const pair = { off: 0, on: 0 };
      // The order alternates, because both sides keep getting faster, and the second one runs during the
      // first one's background work.
      for (const side of i % 2 === 0 ? SIDES : SIDES.toReversed()) pair[side] = await rateOf(crews[side]);
      if (i >= 0) rates.push(pair);
    }
  } finally {
    await Promise.all([crews.off.close(), crews.on.close()]);
  }
  return {
    off: median(rates.map(({ off }) => off)),
    on: median(rates.map(({ on }) => on)),
    share: median(rates.map(({ off, on }) => on / off)),
  };
}
