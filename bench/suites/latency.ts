/**
 * Measures the cost of the round trip between zones. A proxy delays all traffic between the compute node and
 * the storage nodes, but not among storage nodes. A commit needs at least one round trip to the fourth
 * fastest of six nodes, and here all have the same delay.
 *
 * Interactive transactions, with one request per statement, could suffer most, because writers queue for the
 * lock. They are compared with PostgreSQL, which has the same delay to its standbys.
 *
 * CPU time covers all processes except the proxy, including the clients, and is divided by the transactions
 * of a phase.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { contest, findStanding, type Standing, standingsTable, warmUp, withNotes } from '../contest.ts';
import { Metered } from '../metered.ts';
import { ownStorageNodes } from '../own-cluster.ts';
import { postgresWay } from '../peers/postgres.ts';
import type { Suite, SuiteContext, SuiteOutcome, Table } from '../suite.ts';
import { ratio } from '../target.ts';
import { inProcessWay } from '../ways/in-process.ts';
import type { SqlWay } from '../ways/way.ts';
import { sysbench } from '../workloads/sysbench.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';
import { Delays } from '../zones/delays.ts';

const WORKLOAD = updates('bench_latency', 1_000);
const CLIENTS: readonly number[] = [1, 8];
const ROUND_TRIPS_MS = [0.5, 1, 2] as const;
/** The round trip that the targets refer to. */
const LONGEST_MS = 2;

/** With this many rows, two transactions rarely change the same page and wait for each other's commit. */
const ROWS = 100_000;
const TRANSACTIONS = sysbench('write-only', 'interactive', ROWS);
const WRITERS: readonly number[] = [1, 32];

export const latency: Suite = {
  name: 'latency',
  run: async (context) => {
    const why = 'this suite can delay only the traffic to local storage nodes';
    // The first compute node registers the storage nodes' addresses, which here are those of the proxy.
    const own = await ownStorageNodes(context, why, {
      isApart: true,
      storageProcesses: DEFAULT_STORAGE_PROCESSES,
    });
    const delays = new Delays();
    const way = await inProcessWay(await delays.beforeNodes(own.nodes, context));
    context.closeLater(() => way.close());
    context.say(`Loading data (${way.name})…`);
    await prepareWorkload(TRANSACTIONS, way);
    await warmUp(workloadContender(TRANSACTIONS, way), Math.max(...WRITERS), context);
    context.found(await commits(context, way, delays));
    return transactions(context, { ...way, pids: own.storagePids }, delays);
  },
};

async function commits(context: SuiteContext, way: SqlWay, delays: Delays): Promise<SuiteOutcome> {
  await prepareWorkload(WORKLOAD, way);
  const clients = context.load.clients ?? CLIENTS;
  const results: { readonly roundTripMs: number; readonly standings: readonly Standing[] }[] = [];
  for (const roundTripMs of [0, ...ROUND_TRIPS_MS]) {
    delays.set(roundTripMs);
    const standings = await contest({
      contenders: [workloadContender(WORKLOAD, way)],
      clients,
      load: { ...context.load, rounds: context.isQuick ? 1 : context.load.rounds },
      say: (text) => context.say(`${roundTripMs} ms: ${text}`),
    });
    results.push({ roundTripMs, standings });
  }
  return {
    tables: results.map(({ roundTripMs, standings }) =>
      standingsTable(
        roundTripMs === 0 ? 'Without a delay' : `With a round trip of ${roundTripMs} ms added`,
        'commits',
        standings,
      ),
    ),
    charts: [
      {
        title: 'Median commit latency by added round trip',
        xLabel: 'ms added',
        yLabel: 'ms',
        series: clients.map((count) => ({
          name: `${count} clients`,
          points: results.map(
            ({ roundTripMs, standings }) =>
              [roundTripMs, findStanding(standings, way.name, count)?.p50Ms ?? Number.NaN] as const,
          ),
        })),
      },
    ],
    targets: [],
    results: { commits: results },
  };
}

/** A way to connect, and the processes that serve it. */
type Measured = SqlWay & { readonly pids: readonly number[] };

interface TransactionStanding extends Standing {
  /** The CPU time of all processes per transaction, or null if it is unavailable. */
  readonly processorMs: number | null;
}

async function transactions(context: SuiteContext, ours: Measured, delays: Delays): Promise<SuiteOutcome> {
  delays.set(0);
  const peer = context.peers === 'none' ? null : await postgresWay(context, { delays, nearStandbys: 0 });
  if (peer !== null) {
    context.say(`Loading data (${peer.name})…`);
    await prepareWorkload(TRANSACTIONS, peer);
  }
  const ways: readonly Measured[] = peer === null ? [ours] : [ours, peer];
  const clients = context.load.clients ?? WRITERS;
  const results: { readonly roundTripMs: number; readonly standings: readonly TransactionStanding[] }[] = [];
  for (const roundTripMs of context.isQuick ? [LONGEST_MS] : ROUND_TRIPS_MS) {
    delays.set(roundTripMs);
    const contenders = ways.map((way) => new Metered(workloadContender(TRANSACTIONS, way), way.pids));
    const say = (text: string): void => context.say(`Transactions, ${roundTripMs} ms: ${text}`);
    const standings = await contest({ contenders, clients, load: context.load, say });
    const spentMs = (standing: Standing): number | null =>
      contenders.find(({ name }) => name === standing.contender)!.spentMs(standing.clients);
    results.push({
      roundTripMs,
      standings: standings.map((standing) => ({ ...standing, processorMs: spentMs(standing) })),
    });
  }
  const atLongest = results.at(-1)!.standings;
  const found = (name: string): TransactionStanding | undefined =>
    atLongest.find(({ contender, clients: count }) => contender === name && count === 32);
  const [mine, theirs] = [found(ours.name), found('PostgreSQL')];
  return {
    tables: results.map(({ roundTripMs, standings }) => transactionsTable(roundTripMs, standings)),
    targets: [
      {
        name: `interactive write-only transactions, 32 clients, ${LONGEST_MS} ms round trips: CPU time per transaction`,
        wanted: 6,
        is: 'at-most',
        unit: 'ms',
        found: mine?.processorMs ?? null,
      },
      {
        name: `interactive write-only transactions, 32 clients, ${LONGEST_MS} ms round trips, relative to PostgreSQL`,
        wanted: 1.2,
        is: 'at-least',
        unit: '×',
        found: ratio(mine?.median.perSecond, theirs?.median.perSecond),
      },
    ],
    results: { transactions: results },
  };
}

function transactionsTable(roundTripMs: number, standings: readonly TransactionStanding[]): Table {
  const table = standingsTable(
    `Interactive write-only transactions, with a round trip of ${roundTripMs} ms added`,
    'transactions',
    standings,
  );
  const head = [...table.head, 'CPU ms'];
  const rows = table.rows.map((row, i) => [...row, standings[i]!.processorMs?.toFixed(1) ?? '']);
  return withNotes(
    { ...table, head, rows },
    'CPU time per transaction covers all processes, including the clients, except the delay proxy.',
  );
}
