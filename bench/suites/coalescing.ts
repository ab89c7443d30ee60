/**
 * Measures what coalescing costs writers, compared with storage nodes that defer it. It also measures how
 * well coalescing keeps up under full load: how many records a page read must apply, how long that read
 * takes, and how steady commits are.
 */
import type { ComputeNode } from '../../compute-node/node.ts';
import type { PageNumber } from '../../src/log/lsn.ts';
import { startDeferredNodes } from '../coalescing/deferred-nodes.ts';
import { contest, type Contender, findStanding, standingsTable, warmUp } from '../contest.ts';
import { Histogram } from '../histogram.ts';
import { runLoad } from '../load.ts';
import { metric } from '../report.ts';
import { ownStorageNodes } from '../own-cluster.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { ratio } from '../target.ts';
import { commitUpdate, connectWriters, type EmbeddedVolume, openEmbedded } from '../ways/embedded.ts';

const WRITERS = 32;
const READERS = 4;
const NAME = 'bench-coalescing';
const USUAL = 'as usual';
const DEFERRED = 'put off';
/** This is long enough for many coalescing rounds. */
const LEAST_LOAD_MS = 5_000;
const SLICES = 20;

export const coalescing: Suite = {
  name: 'coalescing',
  run: async (context) => {
    const own = await ownStorageNodes(context, 'this suite cannot defer coalescing on a cluster at --url');
    const usual = await openEmbedded(context, own.nodes, NAME);
    const deferred = await openEmbedded(context, await startDeferredNodes(context), NAME);
    const contenders = [updaters(USUAL, usual), updaters(DEFERRED, deferred)];
    // Some of the nodes have only just started.
    for (const contender of contenders) await warmUp(contender, WRITERS, context);
    const standings = await contest({
      contenders,
      clients: context.load.clients ?? [WRITERS],
      load: context.load,
      say: context.say,
    });
    const perSecond = (name: string) => findStanding(standings, name, standings.at(-1)!.clients)?.perSecond;
    context.found({
      tables: [standingsTable('One-row updates, coalescing', 'commits', standings)],
      targets: [
        {
          name: 'commits with coalescing, relative to without',
          wanted: 0.85,
          is: 'at-least',
          unit: '×',
          found: ratio(perSecond(USUAL), perSecond(DEFERRED)),
        },
      ],
      results: { standings },
    });
    return readUnderLoad(context, usual);
  },
};

function updaters(name: string, volume: EmbeddedVolume): Contender {
  return {
    name,
    crew: async (clients) => {
      const connections = await connectWriters(volume, clients);
      return {
        operations: connections.map((connection) => async () => void (await commitUpdate(connection))),
        close: async () => void (await Promise.all(connections.map((connection) => connection.close()))),
      };
    },
  };
}

/** Reads bypass the page cache, as they would after a restart. */
async function readUnderLoad(context: SuiteContext, volume: EmbeddedVolume): Promise<SuiteOutcome> {
  const { node, log, engine } = volume;
  context.say(`Running ${READERS} cold readers and ${WRITERS} writers…`);
  const durationMs = Math.max(LEAST_LOAD_MS, context.load.durationMs * 2);
  const connections = await connectWriters(volume, WRITERS);
  const pages = engine.status().databasePages;
  const chainsBefore = await readChains(node);
  const startedMs = performance.now();
  const lengthMs = context.load.warmUpMs + durationMs;
  const slices = Array.from({ length: SLICES }, () => new Histogram());
  const [reads] = await Promise.all([
    runLoad({
      operations: Array.from({ length: READERS }, () => async () => {
        const page = (1 + Math.floor(Math.random() * pages)) as PageNumber;
        await log.readPages(log.vdl, [page]);
      }),
      warmUpMs: context.load.warmUpMs,
      durationMs,
    }),
    runLoad({
      operations: connections.map((connection) => async () => {
        const { calledMs, answeredMs } = await commitUpdate(connection);
        slices[Math.floor(((answeredMs - startedMs) / lengthMs) * SLICES)]?.recordMs(answeredMs - calledMs);
      }),
      warmUpMs: context.load.warmUpMs,
      durationMs,
    }),
  ]);
  const chainsAfter = await readChains(node);
  for (const connection of connections) await connection.close();
  const chains = chainsAfter.map((count, records) => count - (chainsBefore[records] ?? 0));
  const commits = slices.reduce((sum, { count }) => sum + count, 0);
  const secondsOf = (slice: number) => ((slice + 0.5) * lengthMs) / SLICES / 1_000;
  return {
    tables: [
      {
        title: `Page reads from storage during load from ${WRITERS} writers`,
        head: ['', 'median', 'p99', 'max'],
        rows: [
          ['records applied', ...[0.5, 0.99, 1].map((share) => String(percentileOf(chains, share)))],
          ['ms', ...[reads.p50Ms, reads.p99Ms, reads.maxMs].map((ms) => ms.toFixed(2))],
        ],
        note: `${metric(reads.perSecond)} reads/s, ${metric((commits / lengthMs) * 1_000)} commits/s at the same time.`,
      },
    ],
    charts: [
      {
        title: 'Commit latency over time during coalescing',
        xLabel: 'seconds',
        yLabel: 'ms',
        series: ([0.5, 0.99] as const).map((share) => ({
          name: `p${share * 100}`,
          points: slices.map((slice, i) => [secondsOf(i), slice.percentileMs(share)]),
        })),
      },
    ],
    targets: [
      {
        name: 'records applied per page read, p99',
        wanted: 16,
        is: 'at-most',
        unit: '',
        found: percentileOf(chains, 0.99),
      },
      {
        name: 'cold reads, p99 relative to p50',
        wanted: 4,
        is: 'at-most',
        unit: '×',
        found: ratio(reads.p99Ms, reads.p50Ms),
      },
    ],
    results: { chains, reads, slices: slices.map(({ count }, i) => [secondsOf(i), count]) },
  };
}

/** Returns the sum of StatusReply.readChains over all storage nodes. */
async function readChains(node: ComputeNode): Promise<readonly number[]> {
  const { nodes } = await node.monitor.status();
  const sum: number[] = [];
  for (const { status: found } of nodes) {
    for (const [records, count] of (found?.readChains ?? []).entries())
      sum[records] = (sum[records] ?? 0) + count;
  }
  return sum;
}

/** `counts[n]` is the number of times that the value n occurred. */
function percentileOf(counts: readonly number[], share: number): number {
  const wanted = share * counts.reduce((sum, count) => sum + count, 0);
  let seen = 0;
  return counts.findIndex((count) => {
    seen += count;
    return count > 0 && seen >= wanted;
  });
}
