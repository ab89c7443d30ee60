/**
 * Measures a global database with three regions: whether one secondary region affects the other, and how the third
 * region follows a switchover.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { measureLag } from '../deploy/lag.ts';
import { MigratedVolume, TABLE } from '../deploy/volume.ts';
import { Writers } from '../deploy/writers.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { command, type Region, requireEqual, startRegions, whenIn } from '../global/regions.ts';
import type { Histogram } from '../histogram.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';

type Regions = readonly [primary: Region, second: Region, third: Region];

const FULL = { sizesMb: [10, 200], switchovers: 10, lagMs: 6_000 };
const QUICK = { sizesMb: [10], switchovers: 2, lagMs: 2_000 };
/** At a rate that fills the cores, stopping a region would shorten the other's lag and hide a delay. */
const COMMITS_PER_SECOND = 100;
const POLL_MS = 10;

export const regions: Suite = {
  name: 'regions',
  run: async (context) => {
    const form = context.isQuick ? QUICK : FULL;
    const all = await startRegions(context, ['us', 'eu', 'asia']);
    const replicated = async (name: string, megabytes: number): Promise<MigratedVolume> => {
      const [us, ...others] = all;
      const volume = await MigratedVolume.import(context, { ...us.target, volume: name }, megabytes);
      context.say('Copying it to two regions…');
      for (const other of others) await command(us, name, '', { to: other.name });
      await Promise.all(all.map(({ admin }) => admin.settled()));
      return volume;
    };
    context.found(await measureIndependence(context, all, await replicated('lagging', 1), form.lagMs));
    const found = [];
    for (const megabytes of form.sizesMb) {
      const volume = await replicated(`switched-${megabytes}`, megabytes);
      context.say(`Switching over ${form.switchovers} times…`);
      found.push({ megabytes, ...(await measureFollowing(all, volume, form.switchovers)) });
    }
    return {
      tables: [
        {
          title: `The third region in ${form.switchovers} switchovers`,
          head: [
            'MB',

            'follows after ms',
            'max',
            "max from the command's end",
            'failed statements',
            'lost commits',
            'pages copied',
          ],
          rows: found.map((row) => Object.values(row).map((value) => value.toFixed(0))),
          note: 'Clients write in every region. The time lasts from the start of the command until a local read in the third region shows a commit of the new primary region.\nThe pages are those that the third region writes in one more switchover, without clients.',
        },
      ],
      targets: found.flatMap(({ megabytes, maxMs, copiedPages, lost }) => [
        atMost(`the third region follows again at ${megabytes} MB, slowest`, 2_000, 'ms', maxMs),
        atMost(`pages that it copies at ${megabytes} MB`, 0, '', copiedPages),
        atMost(`commits lost at ${megabytes} MB`, 0, '', lost),
      ]),
      results: { following: found },
    };
  },
};

function localCopy({ target }: Region, { target: { volume } }: MigratedVolume): WsTarget {
  return { ...target, volume, query: 'tidemark-consistency=snapshot' };
}

async function measureIndependence(
  context: SuiteContext,
  [us, eu, asia]: Regions,
  volume: MigratedVolume,
  durationMs: number,
): Promise<SuiteOutcome> {
  const turn = async (isStopped: boolean): Promise<Histogram> => {
    await volume.execute([`DELETE FROM ${TABLE} WHERE id > ${volume.rows}`]);
    await whenIn(asia, volume.target.volume, 'secondary');
    await requireEqual(us, volume.target.volume);
    // A stopped process neither responds nor refuses, so requests to it stay open.
    if (isStopped) process.kill(asia.own.pid('compute'), 'SIGSTOP');
    return measureLag(volume, localCopy(eu, volume), durationMs, COMMITS_PER_SECOND).finally(() =>
      process.kill(asia.own.pid('compute'), 'SIGCONT'),
    );
  };
  const rounds: Record<'running' | 'stopped', Histogram>[] = [];
  for (let round = 0; round <= context.load.rounds; round += 1) {
    context.say(round === 0 ? 'Warming up…' : `Round ${round} of ${context.load.rounds}…`);
    const lags = { running: await turn(false), stopped: await turn(true) };
    if (round > 0) rounds.push(lags);
  }
  const lags = [50, 99].map((percentile) => {
    const msOf = (side: 'running' | 'stopped'): number =>
      median(rounds.map((round) => round[side].percentileMs(percentile / 100)));
    return { percentile, runningMs: msOf('running'), stoppedMs: msOf('stopped') };
  });
  return {
    tables: [
      {
        title: `A secondary region's lag at ${COMMITS_PER_SECOND} commits/s, in ms`,
        head: ['percentile', 'both running', 'the other stopped'],
        rows: lags.map((row) => Object.values(row).map((value) => value.toFixed(0))),
      },
    ],
    targets: lags.map(({ percentile, runningMs, stoppedMs }) =>
      atMost(
        `lag with the other region stopped, relative to running, p${percentile}`,
        1.2,
        '×',
        stoppedMs / runningMs,
      ),
    ),
    results: { lags },
  };
}

async function measureFollowing(
  all: Regions,
  volume: MigratedVolume,
  count: number,
): Promise<Record<'afterCommandMs' | 'medianMs' | 'maxMs' | 'failed' | 'lost' | 'copiedPages', number>> {
  const name = volume.target.volume;
  const [us, eu, asia] = all;
  const switchOver = async (n: number): Promise<Region> => {
    const [from, to] = n % 2 === 0 ? [us, eu] : [eu, us];
    await command(from, name, '/switchover', { to: to.name });
    return to;
  };
  const commandsMs: number[] = [];
  const timesMs: number[] = [];
  const writers = await Writers.open(
    volume,
    all.map(({ target }) => target.httpOrigin),
  );
  // A new connection for each poll would take the CPU time that the regions need.
  const [reader, ...probes] = await Promise.all([
    WsConnection.open(localCopy(asia, volume)),
    ...[us, eu].map(({ target }) => WsConnection.open({ ...target, volume: name })),
  ]);
  for (let n = 0; n < count; n += 1)
    await writers.longestPauseMs(async () => {
      const startedMs = performance.now();
      const probe = probes[all.indexOf(await switchOver(n))] as WsConnection;
      commandsMs.push(performance.now() - startedMs);
      const id = ++volume.lastId;
      await probe.execute(`INSERT INTO ${TABLE} (id, v) VALUES (${id}, 'first')`);
      while ((await reader.execute(`SELECT id FROM ${TABLE} WHERE id = ${id}`)).length === 0)
        await sleep(POLL_MS);
      timesMs.push(performance.now() - startedMs);
    });
  for (const connection of [reader, ...probes]) connection.close();
  const lost = await writers.closeAndCountLost();
  await requireEqual(us, name);
  const before = await asia.admin.volume(name);
  await requireEqual(await switchOver(count), name);
  const after = await asia.admin.volume(name);
  // A new copy would be another volume. In the same volume, each page that is written takes an LSN.
  const copiedPages =
    after.volume === before.volume
      ? after.headLsn - before.headLsn
      : (volume.megabytes * 1e6) / PAGE_SIZE_BYTES;
  return {
    medianMs: median(timesMs),
    maxMs: Math.max(...timesMs),
    afterCommandMs: Math.max(...timesMs.map((ms, n) => ms - (commandsMs[n] as number))),
    failed: writers.failures.length,
    lost,
    copiedPages,
  };
}
