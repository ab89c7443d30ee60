/**
 * Compares reads of a clone ten levels deep with reads of the root. Each level has its own changes, and the
 * root gets as many in total. Warm reads select cached rows. Cold reads follow a restart of the compute node,
 * and select random rows and then all rows.
 */
import { contest, findStanding, median } from '../contest.ts';
import { ratio } from '../target.ts';
import { atMost } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import { wsWay } from '../ways/ws.ts';
import { anyId } from '../workloads/rows.ts';
import type { Part } from './part.ts';
import { cloneOf, connect, SELECT, type Setting, sleep, TABLE, timed, updateRows } from './setting.ts';

const DEPTH = 10;
const WARM_ROWS = 2_000;
const WARM_CLIENTS = 8;
/** This is the time allowed for coalescing. */
const SETTLE_MS = 5_000;

interface Cold {
  readonly volume: string;
  readonly selectsMs: number;
  readonly scanMs: number;
}

export const depth: Part = {
  name: 'depth',
  run: async (setting) => {
    const { context, own, sizes } = setting;
    const { volume: root, rows, factor } = sizes[1]!;
    const updates = context.isQuick ? 200 : 2_000;
    const selects = context.isQuick ? 50 : 500;
    let deepest = root;
    for (let level = 1; level <= DEPTH; level++) {
      context.say(`Cloning level ${level}…`);
      const clone = `deep-${level}`;
      await cloneOf(setting, deepest, clone);
      await update(setting, clone, rows, updates);
      deepest = clone;
    }
    await update(setting, root, rows, DEPTH * updates);
    await sleep(SETTLE_MS);

    const standings = await contest({
      contenders: [root, deepest].map((volume) =>
        contenderOf({ ...wsWay(setting.target(volume)), name: volume }, (client) => async () => {
          await client.run(SELECT, [anyId(WARM_ROWS)]);
        }),
      ),
      clients: [WARM_CLIENTS],
      load: context.load,
      say: context.say,
    });
    const warm = (volume: string) => findStanding(standings, volume, WARM_CLIENTS);

    const colds: Cold[] = [];
    for (let round = 0; round < context.load.rounds; round++) {
      context.say(`Cold reads, round ${round + 1} of ${context.load.rounds}…`);
      await own.restartCompute();
      // The second volume benefits from warm disks and code, so the order alternates.
      const order = round % 2 === 0 ? [root, deepest] : [deepest, root];
      for (const volume of order) colds.push(await readCold(setting, volume, rows, selects));
    }
    const cold = (volume: string, field: 'selectsMs' | 'scanMs'): number =>
      median(colds.filter((one) => one.volume === volume).map((one) => one[field]));
    const row = (name: string, volume: string): readonly string[] => [
      name,
      Math.round(warm(volume)?.perSecond ?? Number.NaN).toLocaleString('en'),
      cold(volume, 'selectsMs').toFixed(0),
      cold(volume, 'scanMs').toFixed(0),
    ];
    return {
      tables: [
        {
          title: `Reads of a clone ${DEPTH} levels deep, at ${factor}×`,
          head: ['', 'warm selects/s', `${selects} cold selects, ms`, 'cold scan, ms'],
          rows: [row('root', root), row(`${DEPTH} levels deep`, deepest)],
        },
      ],
      targets: [
        atMost(
          'warm reads, time relative to the root',
          1.1,
          '×',
          ratio(warm(root)?.perSecond, warm(deepest)?.perSecond),
        ),
        ...(['selectsMs', 'scanMs'] as const).map((field) =>
          atMost(
            `cold ${field === 'selectsMs' ? 'selects' : 'scan'}, time relative to the root`,
            1.5,
            '×',
            ratio(cold(deepest, field), cold(root, field)),
          ),
        ),
      ],
      results: { standings, colds },
    };
  },
};

async function update(setting: Setting, volume: string, rows: number, count: number): Promise<void> {
  const client = await connect(setting, volume);
  await updateRows(client, rows, count);
  client.close();
}

async function readCold(setting: Setting, volume: string, rows: number, selects: number): Promise<Cold> {
  const client = await connect(setting, volume);
  try {
    // This opens the volume and reads its schema before the measurement.
    await client.run(SELECT, [1]);
    const selectsMs = await timed(async () => {
      for (let i = 0; i < selects; i++) await client.run(SELECT, [anyId(rows)]);
    });
    const scanMs = await timed(() => client.run(`SELECT sum(length(v)) FROM ${TABLE}`, []));
    return { volume, selectsMs, scanMs };
  } finally {
    client.close();
  }
}
