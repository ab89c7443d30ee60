/**
 * Creates a thousand clones of one volume, reads each of them, and measures what they cost the storage nodes
 * in memory and on disk.
 */
import { atMost } from '../target.ts';
import type { Part } from './part.ts';
import { cloneOf, firstResponse, sleep, timed } from './setting.ts';
import { mostGrown, storageUse } from './storage-use.ts';

const KIB = 1_024;
const MIB = 1_024 * KIB;
/** The number of concurrent requests. */
const CONCURRENCY = 4;
const SETTLE_MS = 5_000;

export const many: Part = {
  name: 'many',
  run: async (setting) => {
    const { context, own, sizes } = setting;
    const { volume } = sizes[0]!;
    const count = context.isQuick ? 50 : 1_000;
    const names = Array.from({ length: count }, (_, i) => `many-${i + 1}`);
    await firstResponse(setting, volume);
    const before = storageUse(own);
    context.say(`Creating ${count} clones…`);
    const madeMs = await timed(() => inTurns(names, (name) => cloneOf(setting, volume, name)));
    context.say('Querying each clone…');
    const askedMs = await timed(() => inTurns(names, (name) => firstResponse(setting, name)));
    await sleep(SETTLE_MS);
    const after = storageUse(own);
    const memory = mostGrown(before, after, 'residentBytes');
    const perSegment = mostGrown(before, after, 'storeBytes') / count;
    const rate = (ms: number): string => (count / (ms / 1_000)).toFixed(1);
    return {
      tables: [
        {
          title: `${count} clones of one volume, ${CONCURRENCY} requests at a time`,
          head: ['', ''],
          rows: [
            ['created, per second', rate(madeMs)],
            ['opened and read, per second', rate(askedMs)],
            ['storage node memory growth, MiB', (memory / MIB).toFixed(1)],
            ['disk per segment, KiB', (perSegment / KIB).toFixed(2)],
          ],
          note: 'Memory and disk are those of the storage node that grew most.',
        },
      ],
      targets: [
        atMost(`storage node memory growth after ${count} clones`, 64, 'MiB', memory / MIB),
        atMost('disk space of a clone, per segment', 8, 'KiB', perSegment / KIB),
      ],
      results: { count, madeMs, askedMs, before, after },
    };
  },
};

async function inTurns(names: readonly string[], work: (name: string) => Promise<void>): Promise<void> {
  const left = [...names];
  const one = async (): Promise<void> => {
    for (let name = left.shift(); name !== undefined; name = left.shift()) await work(name);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, one));
}
