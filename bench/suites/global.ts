/**
 * Measures a global database over a long distance: its lag, its cost to the primary region, and role changes.
 *
 * Two clients in each region write during a switchover. Its pause is the longest that one of them waited,
 * including the round trip of a forwarded write. The secondary region competes for the cores, which makes the
 * primary region's group commits larger. The CPU ratio is therefore too low, and shows only whether the cost
 * is small.
 */
import { median } from '../contest.ts';
import { COMMITS_PER_SECOND, measureLag, PACED_WRITERS } from '../deploy/lag.ts';
import { MigratedVolume, TABLE } from '../deploy/volume.ts';
import { WsConnection } from '../drivers/ws.ts';
import { command, type Region, requireEqual, startRegions } from '../global/regions.ts';
import { measurePromotions, measureSwitchovers } from '../global/role-changes.ts';
import { atRate } from '../load.ts';
import { cpuTimeMs } from '../process-io.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { anyId, payload } from '../workloads/rows.ts';

const SMALL_MB = 10;
const FULL = { largeMb: 1_000, switchovers: 100, promotions: 6, lagMs: 20_000 };
const QUICK = { largeMb: 30, switchovers: 8, promotions: 2, lagMs: 4_000 };

export const global: Suite = {
  name: 'global',
  run: async (context) => {
    const form = context.isQuick ? QUICK : FULL;
    const regions = await startRegions(context, ['us', 'eu']);
    const [us, eu] = regions;
    const imported = (volume: string, megabytes: number): Promise<MigratedVolume> =>
      MigratedVolume.import(context, { ...us.target, volume }, megabytes);
    const replicated = async (name: string, megabytes: number): Promise<MigratedVolume> => {
      const volume = await imported(name, megabytes);
      const startedMs = performance.now();
      await command(us, name, '', { to: eu.name });
      context.say(
        `Copied it to the other region in ${((performance.now() - startedMs) / 1_000).toFixed(1)} s.`,
      );
      return volume;
    };
    const [alone, followed] = [await imported('alone', 1), await replicated('followed', 1)];
    context.found(await measureReplication(context, regions, alone, followed, form.lagMs));
    await command(us, 'followed', '/detach');
    const small = await replicated('small', SMALL_MB);
    await Promise.all([us.admin.settled(), eu.admin.settled()]);
    context.found(await measureSwitchovers(context, regions, small, form.switchovers));
    const large = await replicated('large', form.largeMb);
    await Promise.all([us.admin.settled(), eu.admin.settled()]);
    return measurePromotions(
      context,
      regions,
      [
        [SMALL_MB, small],
        [form.largeMb, large],
      ],
      form.promotions,
    );
  },
};

async function measureReplication(
  context: SuiteContext,
  [us, eu]: readonly [Region, Region],
  alone: MigratedVolume,
  followed: MigratedVolume,
  lagMs: number,
): Promise<SuiteOutcome> {
  const rounds: { alone: number; followed: number }[] = [];
  const { durationMs } = context.load;
  for (let round = 0; round <= context.load.rounds; round += 1) {
    context.say(round === 0 ? 'Warming up…' : `Round ${round} of ${context.load.rounds}…`);
    const spent = {
      alone: await cpuPerCommitMs(us, alone, durationMs),
      followed: await cpuPerCommitMs(us, followed, durationMs),
    };
    if (round > 0) rounds.push(spent);
  }
  context.say('Measuring the lag…');
  const copy = { ...eu.target, volume: followed.target.volume, query: 'tidemark-consistency=snapshot' };
  const startedMs = performance.now();
  const lag = await measureLag(followed, copy, lagMs);
  const perSecond = (COMMITS_PER_SECOND * lagMs) / (performance.now() - startedMs);
  await requireEqual(us, followed.target.volume);
  const rows = [
    [
      'CPU time per commit without a second region, ms',
      median(rounds.map((round) => round.alone)).toFixed(2),
    ],
    ['CPU time per commit with one, ms', median(rounds.map((round) => round.followed)).toFixed(2)],
    ['lag, p50 ms', lag.percentileMs(0.5).toFixed(0)],
    ['commits/s while the lag was measured', perSecond.toFixed(0)],
  ];
  return {
    tables: [
      {
        title: 'Replication at 1,000 commits/s',
        head: ['', 'result'],
        rows,
        note: "The CPU time is that of the primary region's compute and storage nodes. The lag lasts from a commit's acknowledgement until a client of the other region has read it.",
      },
    ],
    targets: [
      atMost('lag at 1,000 commits/s, p99', 300, 'ms', lag.percentileMs(0.99)),
      atMost(
        'CPU time per commit in the primary region, relative to none',
        1.15,
        '×',
        median(rounds.map((round) => round.followed / round.alone)),
      ),
    ],
    results: { rounds, lagP50Ms: lag.percentileMs(0.5), lagP99Ms: lag.percentileMs(0.99) },
  };
}

/** It includes the background work of the storage nodes, which would otherwise count for the next turn. */
async function cpuPerCommitMs(
  { own, admin }: Region,
  { target, rows }: MigratedVolume,
  durationMs: number,
): Promise<number> {
  const total = (COMMITS_PER_SECOND * durationMs) / 1_000;
  const writers = await Promise.all(Array.from({ length: PACED_WRITERS }, () => WsConnection.open(target)));
  const spentMs = (): number => cpuTimeMs([own.pid('compute'), ...own.storagePids]) ?? Number.NaN;
  const beforeMs = spentMs();
  await atRate(writers, COMMITS_PER_SECOND, total, async (writer) => {
    await writer.execute(`UPDATE ${TABLE} SET v = '${payload()}' WHERE id = ${anyId(rows)}`);
  });
  for (const writer of writers) writer.close();
  await admin.settled();
  return (spentMs() - beforeMs) / total;
}
