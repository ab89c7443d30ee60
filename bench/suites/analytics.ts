/**
 * Measures `tidemark analyze` on 1 GB: its first load, its reports beside plain SQLite, and a run after new
 * commits.
 *
 * Each report is the first statement of a new process, so DuckDB's cache is empty. Half of the new commits
 * are scattered updates and deletes.
 */
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { WsConnection } from '../drivers/ws.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { type PlainDatabase, valueIn } from '../plain-sqlite.ts';
import { cpuTimeMs, processPeakBytes, untilAtRest } from '../process-io.ts';
import { importEvents } from '../scan/events.ts';
import type { Suite } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';

const VOLUME = 'analyzed';
const COMMITS = 1_000;
const MEMORY_POLL_MS = 100;

/** Each query returns one text, which both engines must agree on. */
const digest = (groups: string): string =>
  `SELECT string_agg(name || ' ' || total, ';' ORDER BY name) FROM (${groups} GROUP BY name)`;
const GROUP_BY = digest('SELECT kind AS name, sum(amount) AS total FROM event');
const JOIN = digest(`SELECT country AS name, sum(amount) AS total
  FROM event JOIN (SELECT id, country FROM customer) AS customer ON customer.id = event.customer`);
const QUERIES = [
  { name: 'GROUP BY with a sum', sql: GROUP_BY },
  { name: 'join with a sum by country', sql: JOIN },
] as const;

interface Run {
  readonly result: string;
  readonly queryMs: number;
  readonly wholeMs: number;
  readonly peakBytes: number | null;
}

interface Comparison extends Run {
  readonly plainMs: number;
}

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
    const pids = [...own.storagePids, own.pid('compute')];
    const compare = async (sql: string): Promise<Comparison> => {
      await untilAtRest(pids);
      const run = await analyze(command, sql);
      return { ...run, plainMs: timeInPlain(plain, sql, run.result) };
    };

    await untilAtRest(pids);
    context.say('Loading the copy…');
    const cpuMs = (): number[] => [own.storagePids, [own.pid('compute')]].map((some) => cpuTimeMs(some) ?? 0);
    const cpuBeforeMs = cpuMs();
    const load = await analyze(
      command,
      'SELECT (SELECT count(*) FROM event) + (SELECT count(*) FROM customer)',
    );
    const [storageMs, computeMs] = cpuMs().map((ms, index) => ms - (cpuBeforeMs[index] ?? 0));
    if (load.result !== String(rows)) throw new Error(`the copy has ${load.result} rows, not ${rows}`);
    const copyBytes = statSync(copy).size;

    const reports = QUERIES.map((query) => ({ ...query, runs: [] as Comparison[] }));
    const updates: Comparison[] = [];
    const writer = await WsConnection.open({ ...target, volume: VOLUME });
    context.closeLater(() => writer.close());
    for (let round = 0; round < context.load.rounds; round += 1) {
      context.say(`Round ${round + 1} of ${context.load.rounds}…`);
      for (const { sql, runs } of reports) runs.push(await compare(sql));
      const statements = changesOf(round, events);
      for (const sql of statements) await writer.execute(sql);
      plain.exec(`BEGIN; ${statements.join(';')}; COMMIT`);
      updates.push(await compare(GROUP_BY));
    }

    const middle = <T>(runs: readonly T[], pick: (run: T) => number): number => median(runs.map(pick));
    const compared = [
      ...reports.map(({ name, runs }) => ({
        name,
        oursMs: middle(runs, (run) => run.queryMs),
        plainMs: middle(runs, (run) => run.plainMs),
      })),
      {
        name: `whole command with GROUP BY, after ${COMMITS.toLocaleString('en')} commits`,
        oursMs: middle(updates, (run) => run.wholeMs),
        plainMs: middle(updates, (run) => run.plainMs),
      },
    ];
    const rowsPerSecond = (1_000 * rows) / load.wholeMs;
    const peakMib = ratio(load.peakBytes, MIB);
    const seconds = (ms = Number.NaN): string => (ms / 1_000).toFixed(ms < 10_000 ? 3 : 1);
    return {
      tables: [
        {
          title: `First load of ${rows.toLocaleString('en')} rows (${(sizeBytes / 1e6).toFixed(0)} MB)`,
          head: ['seconds', 'compute node’s CPU, s', 'storage’s CPU, s', 'peak memory, MiB', 'copy, MB'],
          rows: [
            [
              ...[load.wholeMs, computeMs, storageMs].map(seconds),
              peakMib?.toFixed(0) ?? '',
              (copyBytes / 1e6).toFixed(0),
            ],
          ],
        },
        {
          title: `Reports, median of ${context.load.rounds}`,
          head: ['', 'SQLite, s', 'analyze, s'],
          rows: compared.map(({ name, oursMs, plainMs }) => [name, seconds(plainMs), seconds(oursMs)]),
          note: "Each report is the first statement of a new process. Every result equals plain SQLite's.",
        },
      ],
      targets: [
        ...compared.map(
          ({ name, oursMs, plainMs }, index): Target =>
            index < QUERIES.length
              ? atLeast(`${name}, times faster than SQLite`, 20, '×', ratio(plainMs, oursMs))
              : atMost(`${name}, relative to SQLite's query`, 0.5, '×', ratio(oursMs, plainMs)),
        ),
        atLeast('first load', 100_000, 'rows/s', rowsPerSecond),
        atMost('peak memory of the first load', 1_024, 'MiB', peakMib),
      ],
      results: { load, computeMs, storageMs, copyBytes, reports, updates },
    };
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
  let peakBytes: number | null = null;
  const polling = setInterval(() => {
    peakBytes = processPeakBytes(running.child.pid ?? 0) ?? peakBytes;
  }, MEMORY_POLL_MS);
  const { stdout } = await running.finally(() => clearInterval(polling));
  const [result = '', timing = ''] = stdout.split('\n');
  const queryMs = Number(/Run time: ([\d.]+) ms/.exec(timing)?.[1]);
  return { result, queryMs, wholeMs: performance.now() - startedMs, peakBytes };
}

function timeInPlain(plain: PlainDatabase, sql: string, found: string): number {
  const startedMs = performance.now();
  const expected = valueIn(plain, sql);
  if (found !== expected) throw new Error(`the copy gave ${found}, and plain SQLite gave ${expected}`);
  return performance.now() - startedMs;
}
