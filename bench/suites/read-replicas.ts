/**
 * Measures a read replica: how stale its reads are under write load, and what it costs the primary.
 *
 * Each writer counts its commits in its own row. If the commit after the one that a read sees was already
 * acknowledged, the time since that acknowledgement is the read's lag.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../contest.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { postgresWay } from '../peers/postgres.ts';
import { cpuTimeMs } from '../process-io.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { atLeast, atMost, ratio } from '../target.ts';
import type { SqlClient, SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';

const WRITERS = 16;
/** The commit rate while the lag is measured. */
const COMMITS_PER_SECOND = 1_000;
const READS_AFTER_WRITES = 200;
/** The phases per round. A difference of a few per cent shows only over many phases. */
const COST_TURNS = 3;
const WARM_UP_PHASES = 4;
const COUNT = 'UPDATE beat SET n = n + 1 WHERE id = ?';

interface Writer {
  readonly client: SqlClient;
  /** The acknowledgement time of each of the writer's commits. */
  readonly acknowledgedAtMs: number[];
}

interface Replicated {
  readonly name: string;
  readonly writers: readonly Writer[];
  readonly reader: SqlClient;
  readonly lag: Histogram;
  readonly rates: number[];
}

export const readReplicas: Suite = {
  name: 'read-replicas',
  about: 'the lag of a read replica and its cost to the primary, compared with a PostgreSQL standby',
  run: async (context) => {
    const { own, target, admin } = await ownCluster(
      context,
      'this suite cannot choose the primary in a cluster at --url',
      { ...LIKE_UP, computeNodes: 2 },
    );
    const { durationMs } = context.load;
    const replicaUrl = own.computeUrls[1]!;
    // A read replica stays attached, so the comparison uses a volume that never had one. Both volumes are
    // created through this node, which makes it their primary.
    for (const name of ['followed', 'alone']) await admin.json('POST', '/-/volumes', { name });
    const writers = await writersAt(wsWay({ ...target, volume: 'followed' }), context);
    const unfollowed = await writersAt(wsWay({ ...target, volume: 'alone' }), context);
    const replica: WsTarget = { ...target, httpOrigin: replicaUrl, volume: 'followed' };
    const nearby = wsWay({
      ...replica,
      volume: 'followed~read',
      query: 'tidemark-consistency=snapshot',
    });
    const lag = new Histogram();
    const systems: Replicated[] = [
      { name: 'Tidemark read replica', writers, reader: await nearby.connect(), lag, rates: [] },
    ];
    const postgres = context.peers === 'none' ? null : await postgresWay(context);
    if (postgres !== null) {
      const [writers, reader] = [await writersAt(postgres, context), await postgres.connectToStandby()];
      systems.push({ name: 'PostgreSQL standby', writers, reader, lag: new Histogram(), rates: [] });
    }
    for (const { reader } of systems) context.closeLater(() => reader.close());

    context.say('Warming up…');
    for (const each of [writers, unfollowed]) await write(each, WARM_UP_PHASES * durationMs);
    for (const system of systems)
      await readBehind({ ...system, lag: new Histogram(), rates: [] }, 2 * durationMs);
    const costOf = async (those: readonly Writer[]) => {
      const usedMs = (): number => cpuTimeMs([own.pid('compute')]) ?? Number.NaN;
      const beforeMs = usedMs();
      const { commits, perSecond } = await write(those, durationMs);
      return { perSecond, primaryMicros: (1_000 * (usedMs() - beforeMs)) / commits };
    };
    const rounds: Record<'alone' | 'followed', Awaited<ReturnType<typeof costOf>>>[] = [];
    for (let round = 0; round < context.load.rounds; round += 1) {
      context.say(`Round ${round + 1} of ${context.load.rounds}…`);
      for (let turn = 0; turn < COST_TURNS; turn += 1) {
        rounds.push({ alone: await costOf(unfollowed), followed: await costOf(writers) });
      }
      for (const system of systems) await readBehind(system, durationMs);
    }
    context.say('Measuring reads after a write…');
    const { afterWrite, again } = await readAfterWrites(writers[0]!.client, replica);
    const kept = median(rounds.map(({ alone, followed }) => followed.perSecond / alone.perSecond));
    return {
      tables: [
        {
          title: 'Lag of reads behind acknowledged commits',
          head: ['', 'commits/s', 'reads', 'p50 ms', 'p99 ms', 'max ms'],
          rows: systems.map(({ name, rates, lag }) => [
            name,
            median(rates).toFixed(0),
            String(lag.count),
            ...metricsOf(lag),
            lag.maxMs.toFixed(1),
          ]),
        },
        {
          title: 'Commits at full load, with and without a read replica',
          head: ['', 'commits/s', 'primary CPU µs per commit'],
          rows: (['alone', 'followed'] as const).map((how) => [
            how === 'alone' ? 'without' : 'with',
            median(rounds.map((round) => round[how].perSecond)).toFixed(0),
            median(rounds.map((round) => round[how].primaryMicros)).toFixed(0),
          ]),
          note: 'Both compute nodes, the clients and all storage nodes share this machine.',
        },
        {
          title: 'Strong reads at a read replica',
          head: ['', 'p50 ms', 'p99 ms'],
          rows: [
            ['right after a write at the primary', ...metricsOf(afterWrite)],
            ['repeated', ...metricsOf(again)],
          ],
        },
      ],
      targets: [
        atMost('read replica lag, p50', 2, 'ms', lag.percentileMs(0.5)),
        atMost('read replica lag, p99', 20, 'ms', lag.percentileMs(0.99)),
        atLeast('commits with a read replica, relative to without', 0.95, '×', kept),
        atMost(
          'read replica’s read after a write, relative to a repeated read, p50',
          3,
          '×',
          ratio(afterWrite.percentileMs(0.5), again.percentileMs(0.5)),
        ),
      ],
      results: {
        rounds,
        lags: systems.map(({ name, lag }) => ({
          name,
          p50: lag.percentileMs(0.5),
          p99: lag.percentileMs(0.99),
          reads: lag.count,
        })),
      },
    };
  },
};

/** The write invalidates the replica's cached page, and the second read finds it cached again. */
async function readAfterWrites(
  writer: SqlClient,
  replica: WsTarget,
): Promise<{ readonly afterWrite: Histogram; readonly again: Histogram }> {
  const reader = await WsConnection.open(replica);
  const afterWrite = new Histogram();
  const again = new Histogram();
  for (let i = 0; i < READS_AFTER_WRITES; i += 1) {
    await writer.run(COUNT, [0]);
    for (const found of [afterWrite, again]) {
      const sentAtMs = performance.now();
      await reader.execute('SELECT n FROM beat');
      found.recordMs(performance.now() - sentAtMs);
    }
  }
  reader.close();
  return { afterWrite, again };
}

async function writersAt(way: SqlWay, context: SuiteContext): Promise<readonly Writer[]> {
  const writers: Writer[] = [];
  for (let id = 0; id < WRITERS; id += 1) {
    const client = await way.connect();
    context.closeLater(() => client.close());
    if (id === 0) await client.run('CREATE TABLE beat (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)', []);
    await client.run('INSERT INTO beat VALUES (?, 0)', [id]);
    writers.push({ client, acknowledgedAtMs: [] });
  }
  return writers;
}

/** Runs one phase of reads during rate-limited commits. */
async function readBehind({ writers, reader, lag, rates }: Replicated, durationMs: number): Promise<void> {
  const read = async (untilMs: number): Promise<void> => {
    while (performance.now() < untilMs) {
      const sentAtMs = performance.now();
      const rows = await reader.query('SELECT id, n FROM beat', []);
      const missedAtMs = rows.map(([id, n]) => writers[Number(id)]?.acknowledgedAtMs[Number(n)] ?? sentAtMs);
      lag.recordMs(sentAtMs - Math.min(sentAtMs, ...missedAtMs));
      await sleep(1);
    }
  };
  const [{ perSecond }] = await Promise.all([
    write(writers, durationMs, COMMITS_PER_SECOND),
    read(performance.now() + durationMs),
  ]);
  rates.push(perSecond);
}

async function write(
  writers: readonly Writer[],
  durationMs: number,
  maxPerSecond = Number.POSITIVE_INFINITY,
): Promise<{ readonly commits: number; readonly perSecond: number }> {
  const startMs = performance.now();
  let commits = 0;
  await Promise.all(
    writers.map(async ({ client, acknowledgedAtMs }, id) => {
      while (performance.now() - startMs < durationMs) {
        const earlyMs = startMs + (1_000 * commits) / maxPerSecond - performance.now();
        commits += 1;
        if (earlyMs > 0) await sleep(earlyMs);
        await client.run(COUNT, [id]);
        acknowledgedAtMs.push(performance.now());
      }
    }),
  );
  return { commits, perSecond: (1_000 * commits) / (performance.now() - startMs) };
}

function metricsOf(found: Histogram): readonly string[] {
  return [found.percentileMs(0.5).toFixed(1), found.percentileMs(0.99).toFixed(1)];
}
