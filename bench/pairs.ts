/** Measures a feature's cost by running the same load with and without it, in pairs of short phases. */
import { type Contender, type Crew, median } from './contest.ts';
import { runLoad } from './load.ts';

type Pair<T> = Readonly<Record<'off' | 'on', T>>;

const SIDES = ['off', 'on'] as const;

interface Turns {
  readonly clients: number;
  /** Phases are short and numerous, because a machine's speed varies from second to second. */
  readonly turn: { readonly warmUpMs: number; readonly durationMs: number };
  readonly warmUpPairs: number;
  readonly pairs: number;
}

interface Compared extends Pair<number> {
  /** The median of the pairs' ratios of `on` to `off`. */
  readonly share: number;
}

/** Returns the medians of both throughputs, and of the share of throughput that remains with the feature. */
export async function comparePairs(sides: Pair<Contender>, turns: Turns): Promise<Compared> {
  const { clients, turn } = turns;
  const crews = { off: await sides.off.crew(clients), on: await sides.on.crew(clients) };
  const rateOf = async ({ operations }: Crew) => (await runLoad({ operations, ...turn })).perSecond;
  try {
    const rates: Pair<number>[] = [];
    for (let i = -turns.warmUpPairs; i < turns.pairs; i += 1) {
      const pair = { off: 0, on: 0 };
      // The order alternates, because both sides keep getting faster, and the second runs during the first one's background work.
      for (const side of i % 2 === 0 ? SIDES : SIDES.toReversed()) pair[side] = await rateOf(crews[side]);
      if (i >= 0) rates.push(pair);
    }
    return {
      off: median(rates.map(({ off }) => off)),
      on: median(rates.map(({ on }) => on)),
      share: median(rates.map(({ off, on }) => on / off)),
    };
  } finally {
    await Promise.all([crews.off.close(), crews.on.close()]);
  }
}
