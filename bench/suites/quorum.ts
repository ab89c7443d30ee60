/**
 * Write-quorum latency: one-row updates of about 100 bytes by primary key, each in its own commit, which four
 * of six storage nodes acknowledge. Tidemark takes turns with two baselines (bench/floor) and with the other
 * systems that are installed. The default form ends within two minutes; --full measures every contender.
 *
 * Each contender first warms up until its rate is steady (bench/steady.ts), within a limit that grows with --warm-up.
 * On a slow machine, the default form skips later rounds to end on time. --seconds, --warm-up, --rounds and
 * --clients turn that limit off. So does --peers install, which also adds etcd and dqlite. The p99.9 and the
 * maximum come from the samples of all rounds together.
 *
 * One client is then measured with distant zones (bench/quorum/distant.ts). Each system's writer shares its zone
 * with two of the six copies. The other four are delayed, so a quorum needs two of those. --zone-delay applies such
 * a delay to the whole run instead, and leaves out etcd and dqlite.
 *
 * The time breakdown (bench/commit-time) gives means, so that its parts add up. It counts a node's wait for
 * its previous write as network time, because separating that would need a timestamp in every reply.
 */
import { commitTime, commitTimeMs } from '../commit-time/commit-time.ts';
import {
  type Contender,
  clientsText,
  contest,
  findStanding,
  hasRoughMetric,
  labelOf,
  latencyCells,
  ROUGH_NOTE,
  type Standing,
  standingsCharts,
  standingsTable,
  withNotes,
} from '../contest.ts';
import { floorContenders } from '../floor/floor.ts';
import { FLOORS } from '../floor/service.ts';
import { openPutPeers, openSqlPeers } from '../peers/open.ts';
import { DISTANT_ZONES_MS, distantTable, openDistantContenders } from '../quorum/distant.ts';
import { quorumSummary } from '../quorum/summary.ts';
import { describeMachine, isBusy, metric } from '../report.ts';
import { coldTables, unsteadyContenders, type WarmUp, warmUntilSteady } from '../steady.ts';
import type { Suite, SuiteContext, SuiteOutcome, Table } from '../suite.ts';
import { atMost, ratio, type Target } from '../target.ts';
import { openWays, WAYS } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';
import { Delays } from '../zones/delays.ts';
import { NEAR_COPIES, withDistantZones } from '../zones/distant-zones.ts';

/** The number of clients in the throughput targets. */
const MANY_CLIENTS = 64;
/** The default form's rounds end by this time, which leaves room for the breakdown and the shutdown. */
const ROUNDS_END_MS = 108_000;
/** The rounds with distant zones take this much of that time. */
const DISTANT_ROUNDS_MS = 6_000;
/** The warm-up leaves this long for all rounds. */
const ROUNDS_MS = 42_000;
/** The whole warm-up takes at most this many times --warm-up, and never more than `mostMs`. */
const WARM_UP_LIMIT = { factor: 700, mostMs: 180_000 };
/** The other systems have little or nothing to compile. */
const WARM_UP_PHASE_MS = { tidemark: 600, other: 120 };
/** In the default form, one client gets the longest phase, because a p99 needs 1,000 samples. */
const PHASE_MS = { oneClient: 1_100, more: 600, distant: 800 };
/** The baselines are fast enough to get their samples in this share of a phase. */
const BASELINE_SHARE = 0.6;
/** The table has about 1 MB, so every system holds it in memory. */
const WORKLOAD = updates('bench_quorum', 10_000);
const DISTANT_SUFFIX = ', through the proxy';

const DATA_NOTE =
  'A commit updates one row in a table of 1 MB, and waits until four of six copies are on disk.';
const BASELINE_NOTE = 'Baseline: six bare processes that only write and sync 256 bytes; no SQL, no database.';
const POSTGRES_NOTE = 'PostgreSQL: a primary and five standbys.';
const SHORT_NOTE =
  'This was a short run. --full runs longer and prints more; --report DIR adds cold figures and a breakdown.';

export const quorum: Suite = {
  name: 'quorum',
  about: 'write-quorum latency: one-row commits, each synced to disk on four of six storage nodes',
  run: async (given) => {
    const { shortLoad, isQuick, zoneDelayMs, say } = given;
    const deadlineMs = shortLoad?.isTimeLimited === true ? performance.now() + ROUNDS_END_MS : Infinity;
    const wasBusy = isBusy(describeMachine());
    const isFull = !isQuick && shortLoad === null;
    const load = shortLoad ?? given.load;
    const clients = load.clients ?? (isFull ? [1, 8, 32, 64, 256] : [1, 8, 64]);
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
    const hasBreakdown = own !== null && !isQuick;
    const afterwardsMs = hasBreakdown ? commitTimeMs(load, clients) : 0;
    const distantPhaseMs = deadlineMs < Infinity ? PHASE_MS.distant : load.durationMs;
    const standings = await contest({
      contenders,
      clients,
      load,
      ...(deadlineMs < Infinity && { phaseMs: shortPhaseMs }),
      say,
      deadlineMs: deadlineMs - DISTANT_ROUNDS_MS,
      afterwardsMs: afterwardsMs + load.rounds * distantContenders.length * (load.warmUpMs + distantPhaseMs),
    });

    distantDelays.set(DISTANT_ZONES_MS);
    const distant = await contest({
      contenders: distantContenders,
      clients: [1],
      load,
      phaseMs: () => distantPhaseMs,
      say: (text) => say(`Zones ${DISTANT_ZONES_MS} ms apart. ${text}`),
      deadlineMs: distantContenders.length === 0 ? Infinity : deadlineMs + DISTANT_ROUNDS_MS / 2,
      afterwardsMs,
    });
    distantDelays.set(0);

    // The members of etcd and dqlite exchange messages all the time, so they start after the others' turns.
    const hasPutPeers = delays === undefined && (shortLoad === null || context.peers === 'install');
    const putPeers = hasPutPeers ? await openPutPeers(context) : [];
    const puts =
      putPeers.length === 0
        ? []
        : await contest({
            contenders: [...contenders.filter(({ name }) => name === 'in process'), ...putPeers],
            clients: load.clients ?? (isFull ? clients : [MANY_CLIENTS]),
            load,
            say,
            afterwardsMs,
          });

    const asDetails = (tables: readonly Table[]): readonly Table[] =>
      shortLoad === null ? tables : tables.map((table) => ({ ...table, isDetail: true }));
    const [throughput, ...latencies] = standingsCharts('commits', standings);
    const measured: SuiteOutcome = {
      tables: [
        latencyTable(standings, context),
        ...(distant.length === 0 ? [] : [distantTable(distant)]),
        ...asDetails(coldTables(warmUps)),
        ...putTables(puts, putPeers),
      ],
      charts: [...latencies, throughput!],
      targets: [],
      results: { standings, distant, puts, warmUps },
    };
    // The tables are printed together, after all progress lines, and also if the breakdown fails.
    try {
      const breakdown = hasBreakdown ? [await commitTime({ ...context, load }, own.nodes, clients)] : [];
      context.found(measured);
      for (const outcome of breakdown) context.found({ ...outcome, tables: asDetails(outcome.tables) });
    } catch (error) {
      context.found(measured);
      throw error;
    }
    const ratios = delays === undefined ? targets(standings, puts) : distantTargets(standings, zoneDelayMs);
    const isJudged = shortLoad === null || context.isChecked;
    return {
      tables: isJudged ? [] : asDetails(ratioTables(ratios)),
      targets: isJudged ? ratios : [],
      results: {},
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
  const floors = await floorContenders(context, delays);
  const ways = await openWays(context, isFull ? WAYS : ['in process', 'WebSocket']);
  const peers = await openSqlPeers(context, delays && { delays, nearStandbys: NEAR_COPIES - 1 });
  for (const way of [...ways, ...peers]) await prepareWorkload(WORKLOAD, way);
  return [...[...ways, ...peers].map((way) => workloadContender(WORKLOAD, way)), ...floors];
}

/** The results of the warm-up list all contenders together, so their names must differ. */
function renamedAsDistant(contender: Contender): Contender {
  return { ...contender, name: contender.name + DISTANT_SUFFIX };
}

function shortPhaseMs(clients: number, { name }: Contender): number {
  const share = name === FLOORS.tcp || name === FLOORS.grpc ? BASELINE_SHARE : 1;
  return share * PHASE_MS[clients === 1 ? 'oneClient' : 'more'];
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
      ...(standings.some(({ contender }) => contender === 'PostgreSQL') ? [POSTGRES_NOTE] : []),
      ...(hasRoughMetric(rows) ? [ROUGH_NOTE] : []),
      ...(zoneDelayMs > 0
        ? [`Four of each system's six copies are in other zones, a round trip of ${zoneDelayMs} ms away.`]
        : []),
      ...(shortLoad === null ? [] : [SHORT_NOTE]),
    ].join('\n'),
  };
}

/** The default form is too short to judge targets, so it only shows the ratios that they are about. */
function ratioTables(ratios: readonly Target[]): readonly Table[] {
  const rows = ratios.flatMap(({ name, compares, found }) =>
    found === null ? [] : [[compares?.join(', relative to ') ?? name, metric(found)]],
  );
  const note = 'Add --check to compare these ratios with the targets, and --full for a reliable verdict.';
  return rows.length === 0 ? [] : [{ title: 'Ratios', head: ['', 'times'], rows, note }];
}

function putTables(puts: readonly Standing[], peers: readonly Contender[]): readonly Table[] {
  if (puts.length === 0) return [];
  const table = standingsTable('One-row updates compared with key-value puts', 'commits', puts);
  return [withNotes(table, ...peers.flatMap((peer) => peer.note?.() ?? []))];
}

/** PostgreSQL's clients use a socket, so they are compared with those over WebSocket. */
function distantTargets(standings: readonly Standing[], zoneDelayMs: number): readonly Target[] {
  const p50 = (name: string) => findStanding(standings, name, 1)?.p50Ms || null;
  const name = `commit p50 at 1 client over WebSocket with zones ${zoneDelayMs} ms apart, relative to PostgreSQL`;
  return [atMost(name, 1.5, '×', ratio(p50('WebSocket'), p50('PostgreSQL')))];
}

function targets(standings: readonly Standing[], puts: readonly Standing[]): readonly Target[] {
  const how = (way: string): string => (way === 'WebSocket' ? 'over WebSocket' : way);
  const latency = (percentile: 'p50' | 'p99', clients: number, way: string, wanted: number): Target => {
    // A latency of zero means that no commit finished.
    const of = (name: string) => findStanding(standings, name, clients)?.[`${percentile}Ms`] || null;
    const what = `${percentile} at ${clientsText(clients)} ${how(way)}`;
    return {
      name: `commit ${what}, to the floor's`,
      compares: [`Tidemark's ${what}`, "the TCP baseline's"],
      wanted,
      is: 'at-most',
      unit: '×',
      found: ratio(of(way), of(FLOORS.tcp)),
    };
  };
  const throughput = (way: string, peer: 'PostgreSQL' | 'etcd', wanted: number): Target => {
    const of = (name: string) =>
      findStanding(peer === 'etcd' ? puts : standings, name, MANY_CLIENTS)?.perSecond;
    const what = `at ${MANY_CLIENTS} clients ${how(way)}`;
    return {
      name: `updates ${what}, to ${peer}'s${peer === 'etcd' ? ' puts' : ''}`,
      compares: [`Tidemark's throughput ${what}`, `${peer}'s`],
      wanted,
      is: 'at-least',
      unit: '×',
      found: ratio(of(way), of(peer)),
    };
  };
  return [
    latency('p50', 1, 'in process', 1.6),
    latency('p50', 1, 'WebSocket', 2),
    latency('p99', 8, 'in process', 3),
    throughput('in process', 'PostgreSQL', 2),
    throughput('WebSocket', 'PostgreSQL', 1.2),
    throughput('in process', 'etcd', 2),
  ];
}
