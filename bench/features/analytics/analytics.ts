/**
 * Measures `tidemark analyze` on 1 GB: its first load, its reports beside plain SQLite, and a run after new
 * commits.
 *
 * Each report is the first statement of a new process, so DuckDB's cache is empty. Half of the new commits
 * are scattered updates and deletes.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '../../../src/base/limits.ts';
import { WsConnection } from '../../drivers/ws.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { valueIn } from '../../plain-sqlite.ts';
import { processPeakBytes, untilAtRest } from '../../process-io.ts';
import { importEvents } from '../../scan/events.ts';
import type { Suite } from '../../suite.ts';
import { atLeast, atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';

const VOLUME = 'analyzed';
const COMMITS = 1_000;
const MEMORY_POLL_MS = 100;

/** Each query returns one text, which both engines must agree on. */
const digest = (groups: string): string =>
  `SELECT string_agg(name || ' ' || total, ';' ORDER BY name) FROM (${groups} GROUP BY name)`;
const GROUP_BY = digest('SELECT kind AS name, sum(amount) AS total FROM event');
const JOIN = digest(`SELECT country AS name, sum(amount) AS total
  FROM event JOIN (SELECT id, country FROM customer) AS customer ON customer.id = event.customer`);
const REPORTS = { 'GROUP BY with a sum': GROUP_BY, 'join with a sum by country': JOIN };
const COUNT = 'SELECT (SELECT count(*) FROM event) + (SELECT count(*) FROM customer)';
const AFTER_COMMITS = `whole command with GROUP BY, after ${COMMITS} commits`;

export const analytics: Suite = {
  name: 'analytics',
  about: 'tidemark analyze on 1 GB: the first load, reports beside SQLite, and a run after 1,000 commits',
  takes: ['megabytes'],
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite would write 1 GB to the cluster at --url',
      LIKE_UP,
    );
    const { plain, events, sizeBytes, rows } = await importEvents(context, { ...target, volume: VOLUME });
    const copy = join(context.scratch, 'copy.duckdb');
    const command = [own.commandPath, 'analyze', VOLUME, '--url', target.httpOrigin, '--copy', copy];
    const timings = new Timings();
    /** Times the query in both engines, or for Tidemark the whole command. Returns that command's peak memory. */
    const compare = async (step: string, sql: string, part: 'queryMs' | 'wholeMs'): Promise<number> => {
      await untilAtRest([...own.storagePids, ...own.computePids]);
      const run = await analyze(command, sql);
      timings.add(step, run[part]);
      const expected = await timings.time(`SQLite, ${step}`, () => valueIn(plain, sql));
      if (run.result !== expected)
        throw new Error(`the copy gave ${run.result}, and plain SQLite gave ${expected}`);
      return run.peakBytes;
    };
    context.say('Loading the copy…');
    const peakBytes = await compare('first load', COUNT, 'wholeMs');
    const writer = await WsConnection.open({ ...target, volume: VOLUME });
    context.closeLater(() => writer.close());
    for (let round = 0; round < context.load.rounds; round += 1) {
      context.say(`Round ${round + 1} of ${context.load.rounds}…`);
      for (const [step, sql] of Object.entries(REPORTS)) await compare(step, sql, 'queryMs');
      const statements = changesOf(round, events);
      for (const sql of statements) await writer.execute(sql);
      plain.exec(`BEGIN; ${statements.join(';')}; COMMIT`);
      await compare(AFTER_COMMITS, GROUP_BY, 'wholeMs');
    }
    const speedUp = (step: string): number => timings.medianMs(`SQLite, ${step}`) / timings.medianMs(step);
    return timings.outcome(`${rows.toLocaleString('en')} rows in ${(sizeBytes / 1e6).toFixed(0)} MB`, [
      ...Object.keys(REPORTS).map((step) =>
        atLeast(`${step}, times faster than SQLite`, 20, '×', speedUp(step)),
      ),
      atLeast(`${AFTER_COMMITS}, times faster than SQLite's query`, 2, '×', speedUp(AFTER_COMMITS)),
      atLeast('first load', 100_000, 'rows/s', (1_000 * rows) / timings.medianMs('first load')),
      atMost('peak memory of the first load', 1_024, 'MiB', peakBytes / MIB || null),
    ]);
  },
};

/** Half of the commits insert a row. The others update or delete rows that are scattered over the table. */
function changesOf(round: number, events: number): string[] {
  return Array.from({ length: COMMITS }, (_, index) => {
    const count = round * COMMITS + index;
    const id = 1 + ((count * 1_000_003) % events);
    if (index % 2 === 0)
      return `INSERT INTO event VALUES (${events + 1 + count}, ${1 + index}, 'kind 1', ${index}, 'new', NULL)`;
    return index % 10 === 1
      ? `DELETE FROM event WHERE id = ${id}`
      : `UPDATE event SET amount = amount + 1 WHERE id = ${id}`;
  });
}

interface Run {
  readonly result: string;
  readonly queryMs: number;
  readonly wholeMs: number;
  /** It is 0 where it cannot be read. */
  readonly peakBytes: number;
}

async function analyze(command: readonly string[], sql: string): Promise<Run> {
  const startedMs = performance.now();
  const running = promisify(execFile)(process.execPath, [
    ...command,
    '--mode',
    'list',
    '--no-headers',
    '-e',
    '.timer on',
    '-e',
    sql,
  ]);
  let peakBytes = 0;
  const polling = setInterval(() => {
    peakBytes = processPeakBytes(running.child.pid ?? 0) ?? peakBytes;
  }, MEMORY_POLL_MS);
  const { stdout } = await running.finally(() => clearInterval(polling));
  const [result = '', timing = ''] = stdout.split('\n');
  const queryMs = Number(/Run time: ([\d.]+) ms/.exec(timing)?.[1]);
  return { result, queryMs, wholeMs: performance.now() - startedMs, peakBytes };
}
