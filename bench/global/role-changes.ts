/** Measures switchovers, promotions and rejoining, and counts the acknowledged commits that they lose. */
import type { MigratedVolume } from '../deploy/volume.ts';
import { REST_MS, WRITERS_PER_NODE, Writers } from '../deploy/writers.ts';
import { Histogram } from '../histogram.ts';
import { TABLE } from '../imported-table.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { Timings } from '../timings.ts';
import { command, type Region, requireEqual, whenIn } from './regions.ts';

type Regions = readonly [primary: Region, secondary: Region];

const TAIL_COMMITS = 20;
const PROMOTION = 'promotion, until the first commit';
const REJOINING = 'rejoining, until the old primary region shows that commit';

export async function measureSwitchovers(
  context: SuiteContext,
  regions: Regions,
  volume: MigratedVolume,
  count: number,
): Promise<SuiteOutcome> {
  const name = volume.target.volume;
  const urls = regions.map(({ target }) => target.httpOrigin);
  const pauses = new Histogram();
  const found = { failed: 0, lost: 0 };
  for (let n = 0; n < count; n += 1) {
    if (n % 10 === 0) context.say(`Switchover ${n + 1} of ${count}…`);
    const [from, to] = n % 2 === 0 ? regions : [regions[1], regions[0]];
    const writers = await Writers.open(volume, urls);
    pauses.recordMs(await writers.longestPauseMs(() => command(from, name, '/switchover', { to: to.name })));
    found.failed += writers.failures.length;
    await Promise.all([whenIn(from, name, 'secondary'), whenIn(to, name, 'primary')]);
    found.lost += await writers.closeAndCountLost();
  }
  await requireEqual(regions[0], name);
  const row = [pauses.percentileMs(0.5), pauses.percentileMs(0.99), found.failed, found.lost];
  return {
    tables: [
      {
        title: `The longest wait for a write in each of ${count} switchovers`,
        head: ['p50 ms', 'p99 ms', 'failed statements', 'lost commits'],
        rows: [row.map((value) => value.toFixed(0))],
        note: `${WRITERS_PER_NODE} clients in each region write, with ${REST_MS} ms between statements. The wait includes forwarding.`,
      },
    ],
    targets: [
      atMost('switchover pause, p99', 1_000, 'ms', pauses.percentileMs(0.99)),
      atMost(`commits lost in ${count} switchovers`, 0, '', found.lost),
    ],
    results: { switchovers: { ...found, p50Ms: row[0], p99Ms: row[1] } },
  };
}

/** Each promotion happens during a partition, in which the old primary region goes on committing. */
export async function measurePromotions(
  context: SuiteContext,
  regions: Regions,
  volume: MigratedVolume,
  count: number,
): Promise<SuiteOutcome> {
  context.say(`Promoting ${count} times…`);
  const timings = new Timings();
  let missing = 0;
  for (let n = 0; n < count; n += 1)
    missing += await promote(n % 2 === 0 ? regions : [regions[1], regions[0]], volume, timings);
  await requireEqual(regions[0], volume.target.volume);
  return timings.outcome(`Promotions of ${volume.megabytes} MB during a partition`, [
    atMost(PROMOTION, 1_000, 'ms', timings.medianMs(PROMOTION)),
    atMost(REJOINING, 5_000, 'ms', timings.medianMs(REJOINING)),
    atMost('acknowledged commits in neither the volume nor its tail', 0, '', missing),
  ]);
}

/** Returns the number of acknowledged commits that are lost. */
async function promote([old, next]: Regions, volume: MigratedVolume, timings: Timings): Promise<number> {
  const name = volume.target.volume;
  const at = ({ target }: Region, place = name) => ({ ...target, volume: place });
  const acknowledged: number[] = [];
  const insert = async (region: Region): Promise<number> => {
    const id = ++volume.lastId;
    await volume.execute([`INSERT INTO ${TABLE} (id, v) VALUES (${id}, '${region.name}')`], at(region));
    acknowledged.push(id);
    return id;
  };
  const idsAt = (region: Region, place?: string): Promise<readonly number[]> =>
    volume.execute([`SELECT id FROM ${TABLE} WHERE id > ${volume.rows}`], at(region, place));
  await insert(old);
  for (const { network } of [old, next]) network.cut();
  for (let n = 0; n < TAIL_COMMITS; n += 1) await insert(old);
  const first = await timings.time(PROMOTION, async () => {
    await command(next, name, '/promote', { allowDataLoss: true });
    return insert(next);
  });
  for (const { network } of [old, next]) network.heal();
  const [{ tail }, present] = await timings.time(
    REJOINING,
    async () => [await whenIn(old, name, 'secondary'), await idsAt(old)] as const,
  );
  if (!present.includes(first))
    throw new Error(`${old.name} has rejoined without the commit of ${next.name}`);
  const kept = new Set([...present, ...(tail === null ? [] : await idsAt(old, `${name}@${tail.snapshot}`))]);
  return acknowledged.filter((id) => !kept.has(id)).length;
}
