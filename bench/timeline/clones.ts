/** Measures a clone from the request to the first query's result, alternating between the three sizes. */
import { median } from '../contest.ts';
import { ratio } from '../target.ts';
import { atMost } from '../target.ts';
import type { Part } from './part.ts';
import { cloneOf, dropVolume, firstResponse, sleep, timed } from './setting.ts';

/** These rounds are not counted. V8 needs a while to optimize the code in eight processes on few cores. */
const WARM_UP_ROUNDS = 15;
/** This pause keeps the cleanup of a dropped clone out of the next measurement. */
const AFTER_DROP_MS = 100;

export const clones: Part = {
  name: 'clone',
  run: async (setting) => {
    const { context, sizes } = setting;
    const rounds = context.isQuick ? 5 : 15;
    const took = new Map<number, number[]>(sizes.map(({ factor }) => [factor, []]));
    for (const { volume } of sizes) await firstResponse(setting, volume);
    const first = new Map<number, number>();
    for (let round = 1 - WARM_UP_ROUNDS; round <= rounds; round++) {
      context.say(round > 0 ? `Clones, round ${round} of ${rounds}…` : 'Warming up clones…');
      for (const { factor, volume } of sizes) {
        const clone = `clone-${factor}-${round}`;
        const ms = await timed(async () => {
          await cloneOf(setting, volume, clone);
          await firstResponse(setting, clone);
        });
        if (round > 0) took.get(factor)?.push(ms);
        else if (!first.has(factor)) first.set(factor, ms);
        await dropVolume(setting, clone);
        await sleep(AFTER_DROP_MS);
      }
    }
    const medians = sizes.map(({ factor }) => median(took.get(factor) ?? []));
    return {
      tables: [
        {
          title: `Time from a clone request to the first result, median of ${rounds}`,
          head: ['', 'MB', 'ms', 'first clone, ms'],
          rows: sizes.map(({ factor, sizeBytes }, i) => [
            `${factor}×`,
            (sizeBytes / 1e6).toFixed(1),
            medians[i]!.toFixed(1),
            (first.get(factor) ?? Number.NaN).toFixed(0),
          ]),
        },
      ],
      targets: [
        atMost('clone at 100×, until the first result', 100, 'ms', medians.at(-1)!),
        atMost('clone at 100×, relative to 1×', 1.2, '×', ratio(medians.at(-1), medians[0])),
      ],
      results: Object.fromEntries(took),
    };
  },
};
