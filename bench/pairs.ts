/** What a feature costs: the same load without it and with it, in short turns, compared pair by pair. */
import { type Crew, median } from './contest.ts';
import { runLoad } from './load.ts';
import type { SqlWay } from './ways/way.ts';
import { prepareWorkload, type Workload, workloadContender } from './workloads/workload.ts';

export type Pair<T> = Readonly<Record<'off' | 'on', T>>;

const SIDES = ['off', 'on'] as const;

export interface Turns {
  readonly clients: number;
  /** Short ones, many of them: a machine is not the same from one second to the next. */
  readonly turn: { readonly warmUpMs: number; readonly durationMs: number };
  readonly warmUpPairs: number;
  readonly pairs: number;
}

/** Medians: operations a second, and the share of them that is kept. */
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
      // Each is first as often as the other: all still get faster, and the second has the first's background work.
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
