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

export interface Compared extends Pair<number> {
  /** The median of the pairs' ratios of `on` to `off`. */
  readonly share: number;
}

/** Returns the medians of both throughputs, and of the share of throughput that remains with the feature. */
export async function comparePairs(workload: Workload, ways: Pair<SqlWay>, turns: Turns): Promise<Compared> {
  const { clients, turn } = turns;
  const crewOf = async (way: SqlWay): Promise<Crew> => {
    await prepareWorkload(workload, way);
    return workloadContender(workload, way).crew(clients);
  };
  const crews = { off: await crewOf(ways.off), on: await crewOf(ways.on) };
  const rateOf = async ({ operations }: Crew) => (await runLoad({ operations, ...turn })).perSecond;
  try {
    return mediansOfPairs(await measurePairs(crews, rateOf, turns));
  } finally {
    await Promise.all([crews.off.close(), crews.on.close()]);
  }
}

/** Measures both sides in turns, and returns the rates of each pair after the warm-up. */
export async function measurePairs<T>(
  sides: Pair<T>,
  rateOf: (side: T) => Promise<number>,
  { warmUpPairs, pairs }: Pick<Turns, 'warmUpPairs' | 'pairs'>,
): Promise<Pair<number>[]> {
  const rates: Pair<number>[] = [];
  for (let i = -warmUpPairs; i < pairs; i += 1) {
    const pair = { off: 0, on: 0 };
    for (const side of inTurn(SIDES, i)) pair[side] = await rateOf(sides[side]);
    if (i >= 0) rates.push(pair);
  }
  return rates;
}

/** The order alternates, because both sides keep getting faster, and the second runs during the first one's background work. */
export function inTurn<T>(sides: readonly T[], turn: number): readonly T[] {
  return turn % 2 === 0 ? sides : sides.toReversed();
}

export function mediansOfPairs(rates: readonly Pair<number>[]): Compared {
  return {
    off: median(rates.map(({ off }) => off)),
    on: median(rates.map(({ on }) => on)),
    share: median(rates.map(({ off, on }) => on / off)),
  };
}
