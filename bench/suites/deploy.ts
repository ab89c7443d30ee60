/**
 * Measures a blue/green deployment: its cost to writers, green's lag, the switch, and the rebuild of a table.
 *
 * During switches and rebuilds, two clients at each of two compute nodes write single statements, and a pause
 * is the longest that one of them waited. The commit rate and the lag are those of a 10 MB table that green
 * has rebuilt and follows through a map. The large volume only gains a column.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { measure, median } from '../contest.ts';
import { measureLag } from '../deploy/lag.ts';
import { measureRebuild } from '../deploy/rebuild.ts';
import { ADD_COLUMN, MigratedVolume, REBUILD } from '../deploy/volume.ts';
import { REST_MS, WRITERS_PER_NODE, Writers } from '../deploy/writers.ts';
import { Histogram } from '../histogram.ts';
import { TABLE } from '../imported-table.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atLeast, atMost } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';

const CLIENTS = 64;
/** The follow loop rests for up to two seconds, so a phase that began sooner would miss some of its work. */
const MIN_WARM_UP_MS = 3_000;
const POLL_MS = 20;
const SMALL_MB = 10;
const FULL = { largeMb: 1_000, rebuiltMb: 100, moves: 100, lagMs: 20_000 };
const QUICK = { largeMb: 30, rebuiltMb: 10, moves: 10, lagMs: 3_000 };

type Form = typeof FULL;

export const deploy: Suite = {
  name: 'deploy',
  about:
    "a blue/green deployment's cost to writers, its lag, the pause of a switch, and the rebuild of a table",
  takes: ['megabytes'],
  run: async (context) => {
    const { own, target, admin } = await ownCluster(
      context,
      'this suite needs two compute nodes of its own',
      { ...LIKE_UP, computeNodes: 2 },
    );
    const { megabytes } = context;
    const form = {
      ...(context.isQuick ? QUICK : FULL),
      ...(megabytes && { largeMb: megabytes, rebuiltMb: megabytes }),
    };
    const imported = (volume: string, size: number): Promise<MigratedVolume> =>
      MigratedVolume.import(context, { ...target, volume }, size);
    const large = await imported('large', form.largeMb);
    const small = await imported('small', SMALL_MB);
    const [alone, followed] = [await imported('alone', SMALL_MB), await imported('followed', SMALL_MB)];
    const inPlace = await imported('in-place', form.rebuiltMb);
    const deployed = await imported('deployed', form.rebuiltMb);
    for (const volume of [large, small]) {
      context.say(`Verifying ${volume.green.volume}…`);
      await volume.deploy(ADD_COLUMN);
      await volume.verify();
    }
    const settle = (): Promise<void> => {
      context.say('Waiting for the storage nodes to coalesce…');
      return admin.settled();
    };
    await settle();
    context.found(await measureSwitches(context, form, own.computeUrls, [small, large]));
    for (const volume of [large, small]) await volume.command('/finish');
    await settle();
    context.found(await measureFollowing(context, form, alone, followed));
    await settle();
    return measureRebuild(context, own.computeUrls, { deployed, inPlace });
  },
};

async function measureSwitches(
  context: SuiteContext,
  { moves, largeMb }: Form,
  urls: readonly string[],
  volumes: readonly [small: MigratedVolume, large: MigratedVolume],
): Promise<SuiteOutcome> {
  const runs = await Promise.all(
    volumes.map(async (volume) => ({
      volume,
      writers: await Writers.open(volume, urls),
      pauses: new Histogram(),
    })),
  );
  for (let move = 0; move < moves; move += 1) {
    if (move % 10 === 0) context.say(`Switch or rollback ${move + 1} of ${moves}…`);
    for (const { volume, writers, pauses } of runs)
      pauses.recordMs(await writers.longestPauseMs(() => volume.moveTo(move % 2 === 0 ? 'green' : 'blue')));
  }
  const found = [];
  for (const [index, { writers, pauses }] of runs.entries()) {
    found.push({
      megabytes: index === 0 ? SMALL_MB : largeMb,
      p50Ms: pauses.percentileMs(0.5),
      p99Ms: pauses.percentileMs(0.99),
      maxMs: pauses.maxMs,
      failed: writers.failures.length,
      lost: await writers.closeAndCountLost(),
    });
  }
  const [small, large] = found as [(typeof found)[0], (typeof found)[0]];
  const failure = runs.flatMap(({ writers }) => writers.failures)[0];
  return {
    tables: [
      {
        title: `The longest wait for a write in each of ${moves} switches and rollbacks`,
        head: ['MB', 'p50 ms', 'p99 ms', 'max ms', 'failed statements', 'lost writes'],
        rows: found.map((row) => Object.values(row).map((value) => value.toFixed(0))),
        note: `${WRITERS_PER_NODE} clients at each of two compute nodes insert and update rows, with ${REST_MS} ms between statements. The sizes take turns.${failure === undefined ? '' : `\nThe first failure: ${failure}`}`,
      },
    ],
    targets: [
      atMost('switch pause, p99', 500, 'ms', Math.max(small.p99Ms, large.p99Ms)),
      atMost(
        `median switch pause at ${largeMb} MB, relative to ${SMALL_MB} MB`,
        1.2,
        '×',
        large.p50Ms / small.p50Ms,
      ),
      atMost(
        `failed single statements in ${moves} switches and rollbacks`,
        0,
        '',
        small.failed + large.failed,
      ),
      atMost('writes lost in those', 0, '', small.lost + large.lost),
    ],
    results: { switches: found },
  };
}

/** The two volumes are alike, except that a green with a rebuilt table and a map follows one of them. */
async function measureFollowing(
  context: SuiteContext,
  form: Form,
  alone: MigratedVolume,
  followed: MigratedVolume,
): Promise<SuiteOutcome> {
  await followed.deploy(REBUILD);
  // Otherwise the first rounds would measure how fast the page caches fill.
  for (const volume of [alone, followed]) await volume.execute([`SELECT sum(length(v)) FROM ${TABLE}`]);
  const load = { ...context.load, warmUpMs: Math.max(MIN_WARM_UP_MS, context.load.warmUpMs) };
  const rateOf = async ({ target, rows }: MigratedVolume): Promise<number> => {
    const { operation } = updates(TABLE, rows);
    return (await measure(contenderOf(wsWay(target), operation), CLIENTS, load)).perSecond;
  };
  const rounds: { alone: number; followed: number; catchUpMs: number }[] = [];
  for (let round = 0; round <= context.load.rounds; round += 1) {
    context.say(round === 0 ? 'Warming up…' : `Round ${round} of ${context.load.rounds}…`);
    const rates = { alone: await rateOf(alone), followed: await rateOf(followed) };
    const endedMs = performance.now();
    while ((await followed.status()).lagMs !== 0) await sleep(POLL_MS);
    if (round > 0) rounds.push({ ...rates, catchUpMs: performance.now() - endedMs });
  }
  context.say('Measuring the lag…');
  const lag = await measureLag(followed, followed.green, form.lagMs);
  await followed.verify();
  await followed.command('/finish');
  const rows = [
    ['commits/s without a deployment', median(rounds.map((round) => round.alone))],
    ['commits/s while green follows', median(rounds.map((round) => round.followed))],
    ['ms until green has caught up after that load', median(rounds.map((round) => round.catchUpMs))],
    ['lag at 1,000 commits/s, p50 ms', lag.percentileMs(0.5)],
  ] as const;
  return {
    tables: [
      {
        title: 'Following',
        head: ['', 'result'],
        rows: rows.map(([name, value]) => [name, value.toFixed(0)]),
        note: `${CLIENTS} clients update random rows of a table of ${SMALL_MB} MB. The lag lasts from a commit's acknowledgement until a client of green has read it.`,
      },
    ],
    targets: [
      atLeast(
        "blue's commit rate while green follows, relative to none",
        0.7,
        '×',
        median(rounds.map((round) => round.followed / round.alone)),
      ),
      atMost('lag at 1,000 commits/s, p99', 1_000, 'ms', lag.percentileMs(0.99)),
    ],
    results: { rounds, lagP50Ms: lag.percentileMs(0.5), lagP99Ms: lag.percentileMs(0.99) },
  };
}
