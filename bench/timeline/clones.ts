/** A clone at the three sizes, from the request to the answer of the first query, the sizes taking turns. */
import { median } from '../contest.ts';
import { ratio } from '../target.ts';
import { atMost, type Part } from './part.ts';
import { cloneOf, dropVolume, firstResponse, sleep, timed } from './setting.ts';

/** Not counted: until the code for it is compiled, which eight processes on few cores take their time for. */
const WARM_UP_ROUNDS = 15;
/** What a dropped clone leaves to do is no part of the next one. */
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
      context.say(round > 0 ? `clones, round ${round} of ${rounds}…` : 'clones, to warm up…');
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
          title: `Clone, request to first query answered, median of ${rounds}`,
          head: ['', 'MB', 'ms', 'the very first, ms'],
          rows: sizes.map(({ factor, sizeBytes }, i) => [
            `${factor}×`,
            (sizeBytes / 1e6).toFixed(1),
            medians[i]!.toFixed(1),
            (first.get(factor) ?? Number.NaN).toFixed(0),
          ]),
        },
      ],
      targets: [
        atMost('clone, first query answered, at 100×', 100, 'ms', medians.at(-1)!),
        atMost("clone at 100×, to 1×'s", 1.2, '×', ratio(medians.at(-1), medians[0])),
      ],
      results: Object.fromEntries(took),
    };
  },
};
