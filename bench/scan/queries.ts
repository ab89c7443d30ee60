/** Runs reports on a volume that is much larger than the memory cache, from storage and from the cache file, beside plain SQLite on the same file. */
import { MIB } from '../../src/base/limits.ts';
import { request } from '../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { valueIn } from '../plain-sqlite.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, type Target } from '../target.ts';
import { Timings } from '../timings.ts';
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
  const timings = new Timings();
  // The first round fills the cache file.
  for (let round = 0; round <= context.load.rounds; round += 1) {
    for (const { name, sql } of QUERIES) {
      context.say(`Round ${round + 1} of ${context.load.rounds + 1}: ${name}…`);
      // Plain SQLite blocks this process, so a connection that stayed open would miss its pings.
      const step = `${name}, ${round === 0 ? 'after a start' : 'from the cache file'}`;
      const found = await timings.time(step, () => request({ ...target, volume: VOLUME }, sql));
      const expected = await timings.time(`${name}, SQLite`, () => valueIn(plain, sql));
      if (found !== expected) throw new Error(`${name} gave ${found}, and ${expected} in plain SQLite`);
    }
  }
  const relative = (name: string, when: string, most: number): Target =>
    atMost(
      `${name} ${when}, relative to plain SQLite`,
      most,
      '×',
      timings.medianMs(`${name}, ${when}`) / timings.medianMs(`${name}, SQLite`),
    );
  return timings.outcome(
    `Queries on ${(sizeBytes / 1e6).toFixed(0)} MB, with a page cache of ${cacheBytes / MIB} MiB`,
    [
      ...QUERIES.map(({ name, most }) => relative(name, 'from the cache file', most)),
      relative(QUERIES[0].name, 'after a start', MOST_AFTER_START),
    ],
  );
}
