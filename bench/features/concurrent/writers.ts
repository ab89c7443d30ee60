/**
 * Compares interactive transactions of distant clients: Tidemark with the writer lock, Tidemark with concurrent
 * transactions, and PostgreSQL. The cluster has one storage process per zone.
 *
 * Clients use WebSocket, and wait on a timer before each request to either system. BEGIN travels with the
 * first statement, as in `@libsql/client`. Timers are late on a busy machine, so the report shows the
 * measured delay.
 *
 * Concurrent transactions run in the exported `concurrentTransaction` loop with its defaults. PostgreSQL uses
 * READ COMMITTED and row locks, whereas Tidemark is serializable. A retry keeps its input and counts towards
 * the transaction's latency. The suite fails if a workload's invariants do not hold afterwards on either system.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import {
  type Contender,
  contest,
  findStanding,
  measure,
  type Standing,
  standingsTable,
  warmUp,
  withNotes,
} from '../../contest.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { openSqlPeers } from '../../peers/open.ts';
import { metric } from '../../report.ts';
import type { LoadSettings, Suite, SuiteContext, SuiteOutcome, Table } from '../../suite.ts';
import { atLeast, ratio, type Target } from '../../target.ts';
import { concurrentWay } from './way.ts';
import { distantWay, Tally } from '../../ways/distant.ts';
import type { SqlWay } from '../../ways/way.ts';
import { wsWay } from '../../ways/ws.ts';
import { sysbench } from '../../workloads/sysbench.ts';
import type { Scale } from '../../workloads/tpcc/tables.ts';
import { tpcc } from '../../workloads/tpcc/workload.ts';
import { transfers } from '../../workloads/transfers.ts';
import { updates } from '../../workloads/update.ts';
import { type CheckedWorkload, prepareWorkload, workloadContender } from '../../workloads/workload.ts';

const CLIENTS = 32;
const ROUND_TRIP_MS = 2;
const ACCOUNTS = 10_000;
/** With this many rows, two transactions rarely change the same page and wait for each other's commit. */
const SYSBENCH_ROWS = 100_000;
const SCALE: Scale = { warehouses: 4, items: 10_000, customersPerDistrict: 100 };
/** How many phases the concurrent transactions run unmeasured before each workload, while V8 compiles. */
const WARM_UP_PHASES = 6;
/** These updates warm up the commit path first. */
const WARM_UP = { updates: updates('bench_warm_up', 2_000), clients: 64, times: 2 };

const IMMEDIATE = 'Tidemark, BEGIN IMMEDIATE';
const CONCURRENT = 'Tidemark, BEGIN CONCURRENT';
const POSTGRES = 'PostgreSQL';

interface Comparison {
  /** The field in the suite's results. */
  readonly key: string;
  readonly name: string;
  readonly note: string;
  workload(isPostgres: boolean): CheckedWorkload;
  /** The least throughput of concurrent transactions, relative to each of these contenders. */
  readonly wanted: Readonly<Record<string, number>>;
  /** With --quick, this many rounds become one longer round, for transactions that outlast a short phase. */
  readonly joinedRounds: number;
}

const COMPARISONS: readonly Comparison[] = [
  {
    key: 'transfers',
    name: 'transfers',
    note: `Each of the ${metric(ACCOUNTS)} accounts holds what the acknowledged transfers left in it.`,
    workload: (isPostgres) => transfers(ACCOUNTS, { locksRows: isPostgres }),
    wanted: { [IMMEDIATE]: 7, [POSTGRES]: 0.8 },
    joinedRounds: 1,
  },
  {
    key: 'sysbench',
    name: 'sysbench write-only',
    note: `The table still has its ${metric(SYSBENCH_ROWS)} rows.`,
    workload: () => sysbench('write-only', 'interactive', SYSBENCH_ROWS),
    wanted: { [POSTGRES]: 0.8 },
    joinedRounds: 1,
  },
  {
    key: 'tpcc',
    name: `TPC-C with ${SCALE.warehouses} warehouses`,
    note:
      `Consistency conditions 1 to 4 hold. With ${metric(SCALE.items)} items, ${SCALE.customersPerDistrict} ` +
      'customers in each district and no think time, this is not a tpmC result.',
    workload: () => tpcc(SCALE),
    wanted: { [POSTGRES]: 0.6 },
    joinedRounds: 3,
  },
];

interface TalliedStanding extends Standing {
  readonly tally: Tally;
}

export const writers: Suite = {
  name: 'writers',
  about:
    'interactive transactions of distant clients, with and without BEGIN CONCURRENT, compared with PostgreSQL',
  run: async (context) => {
    const why = 'this suite cannot choose the process layout of a cluster at --url';
    const way = wsWay((await ownCluster(context, why, LIKE_UP)).target);
    await prepareWorkload(WARM_UP.updates, way);
    for (let i = 0; i < WARM_UP.times; i += 1)
      await warmUp(workloadContender(WARM_UP.updates, way), WARM_UP.clients, context);
    const [postgres = null] = await openSqlPeers(context);
    for (const comparison of COMPARISONS)
      context.found(await compareTransactions(context, comparison, way, postgres));
    return { tables: [], targets: [], results: {} };
  },
};

async function compareTransactions(
  context: SuiteContext,
  comparison: Comparison,
  tidemark: SqlWay,
  postgres: SqlWay | null,
): Promise<SuiteOutcome> {
  const say = (text: string): void => context.say(`${comparison.name}: ${text}`);
  const [ours, theirs] = [comparison.workload(false), comparison.workload(true)];
  say('Loading data…');
  await prepareWorkload(ours, tidemark);
  if (postgres !== null) await preparePostgres(theirs, postgres);

  const concurrent = new DistantContender(CONCURRENT, ours, concurrentWay(tidemark));
  const contenders = [
    new DistantContender(IMMEDIATE, ours, tidemark),
    concurrent,
    ...(postgres === null ? [] : [new DistantContender(POSTGRES, theirs, postgres)]),
  ];
  const clients = context.load.clients ?? [CLIENTS];
  say('Warming up…');
  const durationMs = WARM_UP_PHASES * context.load.durationMs;
  await measure(concurrent, Math.max(...clients), { warmUpMs: 0, durationMs });
  concurrent.tallies.clear();
  const load = joinRounds(context.load, context.isQuick ? comparison.joinedRounds : 1);
  const standings = (await contest({ contenders, clients, load, say })).map((standing) => ({
    ...standing,
    tally: contenders.find(({ name }) => name === standing.contender)!.tallies.get(standing.clients)!,
  }));

  await requireInvariants('Tidemark', ours, tidemark);
  if (postgres !== null) await requireInvariants(POSTGRES, theirs, postgres);
  return {
    tables: [tableOf(comparison, standings)],
    targets: targetsOf(comparison, standings),
    results: { [comparison.key]: standings },
  };
}

/** Runs a workload from a distance, and keeps a tally for each number of clients. */
class DistantContender implements Contender {
  readonly name: string;
  readonly tallies = new Map<number, Tally>();
  readonly #workload: CheckedWorkload;
  readonly #way: SqlWay;

  constructor(name: string, workload: CheckedWorkload, way: SqlWay) {
    this.name = name;
    this.#workload = workload;
    this.#way = way;
  }

  crew(clients: number): ReturnType<Contender['crew']> {
    const tally = this.tallies.get(clients) ?? new Tally();
    this.tallies.set(clients, tally);
    return workloadContender(this.#workload, distantWay(this.#way, ROUND_TRIP_MS, tally)).crew(clients);
  }
}

/** PostgreSQL's planner needs statistics, which autovacuum would collect only after the measurement. */
async function preparePostgres(workload: CheckedWorkload, postgres: SqlWay): Promise<void> {
  await prepareWorkload(workload, postgres);
  await prepareWorkload({ prepare: async (client) => void (await client.run('ANALYZE', [])) }, postgres);
}

function joinRounds(load: LoadSettings, count: number): LoadSettings {
  return {
    ...load,
    warmUpMs: load.warmUpMs * count,
    durationMs: load.durationMs * count,
    rounds: Math.ceil(load.rounds / count),
  };
}

async function requireInvariants(system: string, workload: CheckedWorkload, way: SqlWay): Promise<void> {
  const client = await way.connect();
  try {
    const violations = await workload.findViolations(client);
    if (violations.length > 0)
      throw new TidemarkError('CORRUPT', `${system}, ${workload.name}: ${violations.join('; ')}`);
  } finally {
    await client.close();
  }
}

function tableOf({ name, note }: Comparison, standings: readonly TalliedStanding[]): Table {
  const table = standingsTable(`Clients ${ROUND_TRIP_MS} ms away: ${name}`, 'transactions', standings);
  const rows = standings.map(({ tally }, i) => [
    ...table.rows[i]!,
    ratio(100 * tally.conflicts, tally.attempts)?.toFixed(1) ?? '-',
    ratio(tally.roundTripsMs, tally.roundTrips)?.toFixed(1) ?? '-',
  ]);
  const timeouts = standings
    .filter(({ tally }) => tally.lockTimeouts > 0)
    .map(({ contender, tally }) => `${contender}: ${tally.lockTimeouts} lock timeouts were retried.`);
  return withNotes(
    { ...table, head: [...table.head, 'conflicts %', 'delay ms'], rows },
    'Conflicts are a share of all attempts to write. The delay is the measured mean per request.',
    note,
    ...timeouts,
  );
}

function targetsOf({ name, wanted }: Comparison, standings: readonly Standing[]): Target[] {
  const perSecond = (contender: string) => findStanding(standings, contender, CLIENTS)?.perSecond;
  return Object.entries(wanted).map(([reference, least]) =>
    atLeast(
      `${name}, ${CLIENTS} clients ${ROUND_TRIP_MS} ms away: BEGIN CONCURRENT relative to ${reference.replace('Tidemark, ', '')}`,
      least,
      '×',
      ratio(perSecond(CONCURRENT), perSecond(reference)),
    ),
  );
}
