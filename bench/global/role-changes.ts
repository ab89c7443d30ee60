/** Measures switchovers, promotions and rejoining, and counts the acknowledged commits that they lose. */
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../contest.ts';
import { type MigratedVolume, TABLE } from '../deploy/volume.ts';
import { REST_MS, WRITERS_PER_NODE, Writers } from '../deploy/writers.ts';
import { Histogram } from '../histogram.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { command, type Region, requireEqual, whenIn } from './regions.ts';

type Regions = readonly [primary: Region, secondary: Region];

/** One switchover in this many is hit by a kill. The first is the slowest, and is left alone. */
const KILL_EVERY = 4;
/** The kills are spread over this time after the command, which covers a whole switchover. */
const KILL_WITHIN_MS = 700;
const RETRY_MS = 100;
const MAX_ATTEMPTS = 300;
const TAIL_COMMITS = 20;

export async function measureSwitchovers(
  context: SuiteContext,
  regions: Regions,
  volume: MigratedVolume,
  count: number,
): Promise<SuiteOutcome> {
  const name = volume.target.volume;
  const urls = regions.map(({ target }) => target.httpOrigin);
  const pauses = new Histogram();
  const found = { kills: 0, failed: 0, lost: 0 };
  for (let n = 0; n < count; n += 1) {
    if (n % 10 === 0) context.say(`Switchover ${n + 1} of ${count}…`);
    const [from, to] = n % 2 === 0 ? regions : [regions[1], regions[0]];
    const switchOver = (): Promise<unknown> => command(from, name, '/switchover', { to: to.name });
    const writers = await Writers.open(volume, urls);
    if (n % KILL_EVERY === KILL_EVERY - 1) {
      const victim = found.kills % 2 === 0 ? from : to;
      found.kills += 1;
      await writers.longestPauseMs(() =>
        Promise.all([retried(switchOver), kill(victim, (KILL_WITHIN_MS * n) / count)]),
      );
    } else {
      pauses.recordMs(await writers.longestPauseMs(switchOver));
      found.failed += writers.failures.length;
    }
    await Promise.all([whenIn(from, name, 'secondary'), whenIn(to, name, 'primary')]);
    found.lost += await writers.closeAndCountLost();
  }
  await requireEqual(regions[0], name);
  const row = [pauses.percentileMs(0.5), pauses.percentileMs(0.99), found.failed, found.kills, found.lost];
  return {
    tables: [
      {
        title: `The longest wait for a write in each of ${count} switchovers`,
        head: ['p50 ms', 'p99 ms', 'failed statements', 'kills', 'lost commits'],
        rows: [row.map((value) => value.toFixed(0))],
        note: `${WRITERS_PER_NODE} clients in each region write, with ${REST_MS} ms between statements. The wait includes forwarding.\nIn every fourth switchover a compute node is killed; those count only for lost commits.`,
      },
    ],
    targets: [
      atMost('switchover pause, p99', 1_000, 'ms', pauses.percentileMs(0.99)),
      atMost(`commits lost in ${count} switchovers, with kills`, 0, '', found.lost),
    ],
    results: { switchovers: { ...found, p50Ms: row[0], p99Ms: row[1] } },
  };
}

async function kill({ own }: Region, afterMs: number): Promise<void> {
  await sleep(afterMs);
  process.kill(own.pid('compute'), 'SIGKILL');
  await sleep(RETRY_MS);
  own.reviveCompute();
}

async function retried(work: () => Promise<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (attempt === MAX_ATTEMPTS) throw error;
      await sleep(RETRY_MS);
    }
  }
}

export async function measurePromotions(
  context: SuiteContext,
  regions: Regions,
  volumes: readonly (readonly [megabytes: number, volume: MigratedVolume])[],
  count: number,
): Promise<SuiteOutcome> {
  const found = [];
  for (const [megabytes, volume] of volumes) {
    context.say(`Promoting ${megabytes} MB ${count} times…`);
    const runs = [];
    for (let n = 0; n < count; n += 1)
      runs.push(await promote(n % 2 === 0 ? regions : [regions[1], regions[0]], volume));
    await requireEqual(regions[0], volume.target.volume);
    const [promotions, rejoins] = [
      runs.map(({ promotionMs }) => promotionMs),
      runs.map(({ rejoinMs }) => rejoinMs),
    ];
    found.push({
      megabytes,
      promotionMs: median(promotions),
      maxPromotionMs: Math.max(...promotions),
      rejoinMs: median(rejoins),
      maxRejoinMs: Math.max(...rejoins),
      missing: runs.reduce((sum, { missing }) => sum + missing, 0),
    });
  }
  return {
    tables: [
      {
        title: `${count} promotions during a partition, in ms`,
        head: ['MB', 'to the first commit', 'max', 'rejoining', 'max', 'missing commits'],
        rows: found.map((row) => Object.values(row).map((value) => value.toFixed(0))),
        note: `The old primary region commits ${TAIL_COMMITS} rows after the cut. Rejoining lasts from the repair until a strong read there shows the new primary region's commit.`,
      },
    ],
    targets: [
      atMost(
        'promotion to the first commit, slowest',
        1_000,
        'ms',
        Math.max(...found.map((row) => row.maxPromotionMs)),
      ),
      atMost('rejoining, slowest at any size', 5_000, 'ms', Math.max(...found.map((row) => row.maxRejoinMs))),
      atMost(
        'acknowledged commits in neither the volume nor its tail',
        0,
        '',
        found.reduce((sum, row) => sum + row.missing, 0),
      ),
    ],
    results: { promotions: found },
  };
}

async function promote(
  [old, next]: Regions,
  volume: MigratedVolume,
): Promise<{ promotionMs: number; rejoinMs: number; missing: number }> {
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
  const cutMs = performance.now();
  await command(next, name, '/promote', { allowDataLoss: true });
  const first = await insert(next);
  const healedMs = performance.now();
  for (const { network } of [old, next]) network.heal();
  const { tail } = await whenIn(old, name, 'secondary');
  const present = await idsAt(old);
  const rejoinMs = performance.now() - healedMs;
  if (!present.includes(first))
    throw new Error(`${old.name} has rejoined without the commit of ${next.name}`);
  const kept = new Set([...present, ...(tail === null ? [] : await idsAt(old, `${name}@${tail.snapshot}`))]);
  return {
    promotionMs: healedMs - cutMs,
    rejoinMs,
    missing: acknowledged.filter((id) => !kept.has(id)).length,
  };
}
