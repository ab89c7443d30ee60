/** Runs reports on a volume that is much larger than the memory cache, from storage and from the cache file, beside plain SQLite on the same file. */
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { WsConnection } from '../drivers/ws.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { valueIn } from '../plain-sqlite.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio, type Target } from '../target.ts';
import { importEvents } from './events.ts';

const CACHE_MIB = { quick: 8, full: 64 };
const VOLUME = 'scanned';
/** The target of the first query while the cache file is empty, relative to SQLite. */
const MOST_AFTER_START = 5;

/** Each query returns one text, which both systems must agree on. `most` is the target, relative to SQLite. */
const QUERIES = [
  { name: 'count(*)', most: 3, sql: "SELECT count(*) || '' FROM event NOT INDEXED" },
  {
    name: 'GROUP BY with 12 values',
    most: 2,
    sql: 'SELECT group_concat(total) FROM (SELECT sum(amount) AS total FROM event GROUP BY kind)',
  },
  {
    name: 'join with a sum by country',
    most: 1.5,
    sql: `SELECT group_concat(total) FROM (SELECT sum(amount) AS total
          FROM event CROSS JOIN customer ON customer.id = event.customer GROUP BY country)`,
  },
  {
    name: 'index range of 20,000 scattered rows',
    most: 5,
    sql: `SELECT total(amount) || '' FROM event INDEXED BY event_customer WHERE customer BETWEEN 1001 AND 1500`,
  },
] as const;

export async function measureQueries(context: SuiteContext): Promise<SuiteOutcome> {
  const cacheBytes = CACHE_MIB[context.isQuick ? 'quick' : 'full'] * MIB;
  const { own, target } = await ownCluster(context, 'this suite cannot restart a cluster at --url', {
    ...LIKE_UP,
    computeArgs: [`--page-cache-bytes=${cacheBytes}`, `--temp-dir=${context.scratch}`],
  });
  const { plain, sizeBytes } = await importEvents(context, { ...target, volume: VOLUME });

  context.say('Restarting the cluster…');
  await untilAtRest(own.storagePids);
  await own.restart();
  const timings = QUERIES.map((query) => ({ ...query, oursMs: [] as number[], plainMs: [] as number[] }));
  // The first round fills the cache file.
  for (let round = 0; round <= context.load.rounds; round += 1) {
    for (const { name, sql, oursMs, plainMs } of timings) {
      context.say(`Round ${round + 1} of ${context.load.rounds + 1}: ${name}…`);
      // Plain SQLite blocks this process, so a connection that stayed open would miss its pings.
      const client = await WsConnection.open({ ...target, volume: VOLUME });
      const startMs = performance.now();
      const found = (await client.execute(sql).finally(() => client.close()))[0]?.[0]?.value;
      const middleMs = performance.now();
      const expected = valueIn(plain, sql);
      oursMs.push(middleMs - startMs);
      plainMs.push(performance.now() - middleMs);
      if (found !== expected) throw new Error(`${name} gave ${found}, and ${expected} in plain SQLite`);
    }
  }
  return outcomeOf(timings, sizeBytes, cacheBytes);
}

interface Timing {
  readonly name: string;
  readonly most: number;
  readonly oursMs: readonly number[];
  readonly plainMs: readonly number[];
}

function outcomeOf(timings: readonly Timing[], sizeBytes: number, cacheBytes: number): SuiteOutcome {
  const seconds = (ms = Number.NaN): string => (ms / 1_000).toFixed(2);
  const relative = (
    name: string,
    most: number,
    ourMs: number | undefined,
    plainMs: readonly number[],
  ): Target => atMost(`${name}, relative to plain SQLite`, most, '×', ratio(ourMs, median(plainMs)));
  const first = timings[0] as Timing;
  return {
    tables: [
      {
        title: `Queries on ${(sizeBytes / 1e6).toFixed(0)} MB, with a page cache of ${cacheBytes / MIB} MiB`,
        head: ['', 'SQLite, s', 'from the cache file, s', 'first round, s'],
        rows: timings.map(({ name, oursMs, plainMs }) => [
          name,
          ...[median(plainMs), median(oursMs.slice(1)), oursMs[0]].map(seconds),
        ]),
        note: "The first round follows a restart of the whole cluster, with an empty cache file. Every result equals plain SQLite's.",
      },
    ],
    targets: [
      ...timings.map(({ name, most, oursMs, plainMs }) =>
        relative(`${name} from the cache file`, most, median(oursMs.slice(1)), plainMs),
      ),
      relative(`${first.name} right after a start`, MOST_AFTER_START, first.oursMs[0], first.plainMs),
    ],
    results: { queries: timings.map(({ name, oursMs, plainMs }) => ({ name, oursMs, plainMs })) },
  };
}
