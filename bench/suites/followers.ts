/**
 * What a second compute node shows of a volume that the first one holds: how old its reads are while the
 * volume is written to, and what following it costs the holder.
 *
 * Each writer counts its commits in a row of its own. Who reads the rows at the follower knows by the next
 * numbers, if one of them was acknowledged already, for how long the read was behind.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { ownCluster } from '../own-cluster.ts';
import { postgresWay } from '../peers/postgres.ts';
import { cpuTimeMs } from '../process-io.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { ratio } from '../target.ts';
import type { SqlClient, SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';

const WRITERS = 16;
/** While the lag is measured. */
const COMMITS_PER_SECOND = 1_000;
const READS_AFTER_WRITES = 200;
/** Phases for each round: a few per cent are seen only in many turns. */
const COST_TURNS = 3;
const WARM_UP_PHASES = 4;
const COUNT = 'UPDATE beat SET n = n + 1 WHERE id = ?';

interface Writer {
  readonly client: SqlClient;
  /** Of each of its commits. */
  readonly acknowledgedAtMs: number[];
}

interface Replicated {
  readonly name: string;
  readonly writers: readonly Writer[];
  readonly reader: SqlClient;
  readonly lag: Histogram;
  readonly rates: number[];
}

export const replicas: Suite = {
  name: 'followers',
  about:
    'reads at a second compute node, beside a standby of PostgreSQL: how old they are, what they cost the first',
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'who holds a volume is not known of a cluster at --url',
      {
        isApart: true,
        computeNodes: 2,
        storageProcesses: DEFAULT_STORAGE_PROCESSES,
      },
    );
    const { durationMs } = context.load;
    const replicaUrl = own.computeUrls[1]!;
    // A follower stays once it is there, so what is compared with it is a volume that never had one. Both are
    // made here, and so held here.
    const setUp = new AdminDriver(target);
    for (const name of ['followed', 'alone']) await setUp.json('POST', '/-/volumes', { name });
    setUp.close();
    const writers = await writersAt(await wsWay({ ...target, volume: 'followed' }), context);
    const unfollowed = await writersAt(await wsWay({ ...target, volume: 'alone' }), context);
    const replica: WsTarget = { ...target, httpOrigin: replicaUrl, volume: 'followed' };
    const nearby = await wsWay({
      ...replica,
      volume: 'followed~read',
      query: 'tidemark-consistency=snapshot',
    });
    const lag = new Histogram();
    const systems: Replicated[] = [
      { name: 'a follower', writers, reader: await nearby.connect(), lag, rates: [] },
    ];
    const postgres = context.peers === 'none' ? null : await postgresWay(context);
    if (postgres !== null) {
      const [writers, reader] = [await writersAt(postgres, context), await postgres.connectToStandby()];
      systems.push({ name: 'a standby of PostgreSQL', writers, reader, lag: new Histogram(), rates: [] });
    }
    for (const { reader } of systems) context.closeLater(() => reader.close());

    context.say('warming up…');
    for (const each of [writers, unfollowed]) await write(each, WARM_UP_PHASES * durationMs);
    for (const system of systems)
      await readBehind({ ...system, lag: new Histogram(), rates: [] }, 2 * durationMs);
    const costOf = async (those: readonly Writer[]) => {
      const usedMs = (): number => cpuTimeMs([own.pid('compute')]) ?? Number.NaN;
      const beforeMs = usedMs();
      const { commits, perSecond } = await write(those, durationMs);
      return { perSecond, holderMicros: (1_000 * (usedMs() - beforeMs)) / commits };
    };
    const rounds: Record<'alone' | 'followed', Awaited<ReturnType<typeof costOf>>>[] = [];
    for (let round = 0; round < context.load.rounds; round += 1) {
      context.say(`round ${round + 1} of ${context.load.rounds}…`);
      for (let turn = 0; turn < COST_TURNS; turn += 1) {
        rounds.push({ alone: await costOf(unfollowed), followed: await costOf(writers) });
      }
      for (const system of systems) await readBehind(system, durationMs);
    }
    context.say('reads after a write…');
    const { afterWrite, again } = await readAfterWrites(writers[0]!.client, replica);
    const kept = median(rounds.map(({ alone, followed }) => followed.perSecond / alone.perSecond));
    return {
      tables: [
        {
          title: 'How far reads are behind what was acknowledged',
          head: ['', 'commits/s meanwhile', 'reads', 'p50 ms', 'p99 ms', 'longest ms'],
          rows: systems.map(({ name, rates, lag }) => [
            name,
            median(rates).toFixed(0),
            String(lag.count),
            ...metricsOf(lag),
            lag.maxMs.toFixed(1),
          ]),
        },
        {
          title: 'Commits at full load, with and without a follower that takes the feed',
          head: ['', 'commits/s', 'processor time of the holder for each, µs'],
          rows: (['alone', 'followed'] as const).map((how) => [
            how,
            median(rounds.map((round) => round[how].perSecond)).toFixed(0),
            median(rounds.map((round) => round[how].holderMicros)).toFixed(0),
          ]),
          note: 'Both compute nodes, the clients and all storage nodes share this machine.',
        },
        {
          title: 'Strong reads at a follower',
          head: ['', 'p50 ms', 'p99 ms'],
          rows: [
            ['right after a write at the holder', ...metricsOf(afterWrite)],
            ['once more', ...metricsOf(again)],
          ],
        },
      ],
      targets: [
        {
          name: 'lag of a follower’s reads, p50',
          wanted: 2,
          is: 'at-most',
          unit: 'ms',
          found: lag.percentileMs(0.5),
        },
        {
          name: 'lag of a follower’s reads, p99',
          wanted: 20,
          is: 'at-most',
          unit: 'ms',
          found: lag.percentileMs(0.99),
        },
        {
          name: 'commits with a follower, to those without',
          wanted: 0.95,
          is: 'at-least',
          unit: '×',
          found: kept,
        },
        {
          name: 'a follower’s read after a write, to the same once more, p50',
          wanted: 3,
          is: 'at-most',
          unit: '×',
          found: ratio(afterWrite.percentileMs(0.5), again.percentileMs(0.5)),
        },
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

/** The write ends what the follower had kept of the page; the second read finds it kept again. */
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

/** One phase of reads beside paced commits. */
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
