/**
 * Write-quorum latency: one-row updates of about 100 bytes by primary key, each in its own commit, which four
 * of six storage nodes acknowledge. Tidemark takes turns with a baseline (bench/floor) and with PostgreSQL, if that
 * is installed. The default form ends within two minutes; --full adds Tidemark's other interfaces and a baseline over TCP.
 *
 * Each contender first warms up until its rate is steady (bench/steady.ts), within a limit that grows with --warm-up.
 * A shared machine changes its speed within seconds, so the turns are short and many, and a ratio compares the turns of
 * one round. Each number of clients has its own rounds, because many clients leave work behind that would delay one.
 * On a slow machine, the default form skips later rounds to end on time. --seconds, --warm-up, --rounds, --clients and
 * --peers install turn that limit off.
 *
 * One client is then measured with distant zones (bench/quorum/distant.ts). Each system's writer shares its zone
 * with two of the six copies. The other four are delayed, so a quorum needs two of those. --zone-delay applies such
 * a delay to the whole run instead.
 */
import {
  type Contender,
  contest,
  hasRoughMetric,
  labelOf,
  latencyCells,
  ROUGH_NOTE,
  type Standing,
  standingsCharts,
} from '../contest.ts';
import { floorContenders } from '../floor/floor.ts';
import { FLOORS } from '../floor/service.ts';
import { openSqlPeers } from '../peers/open.ts';
import { DISTANT_ZONES_MS, distantTable, openDistantContenders } from '../quorum/distant.ts';
import { OURS, POSTGRES, ratioTo } from '../quorum/ratios.ts';
import { quorumSummary } from '../quorum/summary.ts';
import { describeMachine, isBusy, metric } from '../report.ts';
import { coldTables, unsteadyContenders, type WarmUp, warmUntilSteady } from '../steady.ts';
import type { Suite, SuiteContext, Table } from '../suite.ts';
import { atLeast, atMost, type Target } from '../target.ts';
import { openWays, WAYS } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';
import { Delays } from '../zones/delays.ts';
import { NEAR_COPIES, withDistantZones } from '../zones/distant-zones.ts';

/** The number of clients in the throughput targets. */
const MANY_CLIENTS = 64;
/** The default form's rounds end by this time, which leaves room for the shutdown. */
const ROUNDS_END_MS = 110_000;
/** The warm-up leaves this long for all rounds. */
const ROUNDS_MS = 62_000;
/** The whole warm-up takes at most this many times --warm-up, and never more than `mostMs`. */
const WARM_UP_LIMIT = { factor: 700, mostMs: 180_000 };
/** The other systems have little or nothing to compile. */
const WARM_UP_PHASE_MS = { tidemark: 600, other: 120 };
/** The table has about 1 MB, so every system holds it in memory. */
const WORKLOAD = updates('bench_quorum', 10_000);
const DISTANT_SUFFIX = ', through the proxy';

const DATA_NOTE =
  'A commit updates one row in a table of 1 MB, and waits until four of six copies are on disk.';
const BASELINE_NOTE = 'Baseline: six bare processes that only write and sync 256 bytes; no SQL, no database.';
const POSTGRES_NOTE = 'PostgreSQL: a primary and five standbys.';
const SHORT_NOTE =
  'This was a short run. --full runs longer and prints more; --report DIR adds cold figures.';

export const quorum: Suite = {
  name: 'quorum',
  about: 'write-quorum latency: one-row commits, each synced to disk on four of six storage nodes',
  run: async (given) => {
    const { shortLoad, isQuick, zoneDelayMs, say } = given;
    const deadlineMs = shortLoad?.isTimeLimited === true ? performance.now() + ROUNDS_END_MS : Infinity;
    const wasBusy = isBusy(describeMachine());
    const isFull = !isQuick && shortLoad === null;
    const load = shortLoad ?? given.load;
    const clients = load.clients ?? (isFull ? [1, 8, 32, MANY_CLIENTS, 256] : [1, MANY_CLIENTS]);
    say(`Starting the cluster${deadlineMs < Infinity ? '; the whole run takes at most two minutes' : ''}…`);
    const delays = zoneDelayMs > 0 ? new Delays(zoneDelayMs) : undefined;
    const context = delays === undefined ? given : await withDistantZones(given, delays);
    const contenders = await openContenders(context, isFull, delays);
    const { own, target } = await context.cluster();
    // The delay stays off until its own rounds, because the proxy takes CPU time while it holds data.
    const distantDelays = new Delays();
    const distantContenders =
      own === null || isQuick || delays !== undefined
        ? []
        : await openDistantContenders(context, { own, target }, distantDelays, WORKLOAD);
    const everyone = [...contenders, ...distantContenders.map(renamedAsDistant)];
    // With --quick, `openWays` has already warmed Tidemark up.
    const warmUps = isQuick ? [] : await warmUp(everyone, clients, { load, say }, deadlineMs - ROUNDS_MS);
    let entriesLeft = contenders.length * clients.length + distantContenders.length;
    /** Each contest gets its share of the time that is left. */
    const runContest = (entries: readonly Contender[], count: number, label = ''): Promise<Standing[]> => {
      const shareMs = ((deadlineMs - performance.now()) * entries.length) / entriesLeft;
      entriesLeft -= entries.length;
      return contest({
        contenders: entries,
        clients: [count],
        load,
        say: (text) => say(label + text),
        deadlineMs: performance.now() + shareMs,
        afterwardsMs: entriesLeft * load.rounds * (load.warmUpMs + load.durationMs),
      });
    };
    const standings: Standing[] = [];
    for (const count of clients) standings.push(...(await runContest(contenders, count)));
    distantDelays.set(DISTANT_ZONES_MS);
    const distant =
      distantContenders.length === 0
        ? []
        : await runContest(distantContenders, 1, `Zones ${DISTANT_ZONES_MS} ms apart. `);
    distantDelays.set(0);

    const [throughput, ...latencies] = standingsCharts('commits', standings);
    return {
      tables: [
        latencyTable(standings, context),
        ...(distant.length === 0 ? [] : [distantTable(distant)]),
        ...coldTables(warmUps).map((table) => ({ ...table, isDetail: shortLoad !== null })),
      ],
      charts: [...latencies, throughput!],
      targets: shortLoad === null || context.isChecked ? targets(standings) : [],
      results: { standings, distant, warmUps },
      summary: quorumSummary({
        standings,
        zoneDelayMs,
        distant: distant.length === 0 ? null : { zoneDelayMs: DISTANT_ZONES_MS, standings: distant },
        wasBusy,
        unsteady: unsteadyContenders(warmUps).map((name) => name.replace(DISTANT_SUFFIX, '')),
      }),
    };
  },
};

async function openContenders(
  context: SuiteContext,
  isFull: boolean,
  delays: Delays | undefined,
): Promise<readonly Contender[]> {
  const floors = await floorContenders(context, isFull ? ['tcp', 'grpc'] : ['grpc'], delays);
  const ways = await openWays(context, isFull ? WAYS : [OURS]);
  const peers = await openSqlPeers(context, delays && { delays, nearStandbys: NEAR_COPIES - 1 });
  for (const way of [...ways, ...peers]) await prepareWorkload(WORKLOAD, way);
  return [...[...ways, ...peers].map((way) => workloadContender(WORKLOAD, way)), ...floors];
}

/** The results of the warm-up list all contenders together, so their names must differ. */
function renamedAsDistant(contender: Contender): Contender {
  return { ...contender, name: contender.name + DISTANT_SUFFIX };
}

function warmUp(
  contenders: readonly Contender[],
  clients: readonly number[],
  { load, say }: Pick<SuiteContext, 'load' | 'say'>,
  latestMs: number,
): Promise<WarmUp[]> {
  const phaseMs = ({ name }: Contender): number =>
    Math.min(
      2 * load.durationMs,
      WARM_UP_PHASE_MS[WAYS.some((way) => name.startsWith(way)) ? 'tidemark' : 'other'],
    );
  const limitMs = Math.min(WARM_UP_LIMIT.factor * load.warmUpMs, WARM_UP_LIMIT.mostMs);
  const deadlineMs = Math.min(performance.now() + limitMs, latestMs);
  return warmUntilSteady({ contenders, clients, phaseMs, deadlineMs, say });
}

function latencyTable(standings: readonly Standing[], { shortLoad, zoneDelayMs }: SuiteContext): Table {
  const rows = standings.map((standing) => {
    const { p50, p99, p999 } = latencyCells(standing);
    const { contender, clients, median, pooled } = standing;
    const counts = [median.perSecond, pooled?.operations ?? 0].map(metric);
    return [labelOf(contender), String(clients), p50, p99, p999, ...counts];
  });
  return {
    title: 'Write-quorum latency',
    head: ['', 'clients', 'p50 ms', 'p99 ms', 'p99.9 ms', 'commits/s', 'samples'],
    rows,
    note: [
      DATA_NOTE,
      BASELINE_NOTE,
      ...(standings.some(({ contender }) => contender === POSTGRES) ? [POSTGRES_NOTE] : []),
      ...(hasRoughMetric(rows) ? [ROUGH_NOTE] : []),
      ...(zoneDelayMs > 0
        ? [`Four of each system's six copies are in other zones, a round trip of ${zoneDelayMs} ms away.`]
        : []),
      ...(shortLoad === null ? [] : [SHORT_NOTE]),
    ].join('\n'),
  };
}

function targets(standings: readonly Standing[]): readonly Target[] {
  const latency = (other: string): number | null => ratioTo(standings, other, 1, 'p50Ms')?.median ?? null;
  const rate = ratioTo(standings, POSTGRES, MANY_CLIENTS, 'perSecond')?.median ?? null;
  return [
    atMost("one client's median latency, relative to the gRPC baseline", 1.5, '×', latency(FLOORS.grpc)),
    atMost("one client's median latency, relative to PostgreSQL", 1, '×', latency(POSTGRES)),
    atLeast(`the throughput of ${MANY_CLIENTS} clients, relative to PostgreSQL`, 1.2, '×', rate),
  ];
}
