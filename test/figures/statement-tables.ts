/** Makes the tables that compare statements with PostgreSQL. */
import { cpuRatios } from '../../bench/applications/outcome.ts';
import type { Series } from '../../bench/applications/turns.ts';
import { findStanding, median, type Standing } from '../../bench/contest.ts';
import type { Metrics } from '../../bench/load.ts';
import { ratioTo } from '../../bench/quorum/ratios.ts';
import type { SpreadRate } from '../../bench/suites/spread.ts';
import { type Cell, originOf, rangeText, required, table, tableOf, text, verdict } from './format.ts';
import { resultsOf } from './runs.ts';

type Standings<Key extends string> = Record<Key, Standing[]>;

interface SpreadCase {
  readonly system: string;
  readonly size: number;
  readonly isSkewed: boolean;
  readonly rounds: Record<'select' | 'update', SpreadRate[]>;
}

const [IN_PROCESS, WS, POSTGRES] = ['in process', 'WebSocket', 'PostgreSQL'];
const [IMMEDIATE, CONCURRENT] = ['Tidemark, BEGIN IMMEDIATE', 'Tidemark, BEGIN CONCURRENT'];
const [WITH_FILE, IN_MEMORY] = ['with a cache file', 'all in memory'];

const quorums = (['quorum', 'quorum-2', 'quorum-3'] as const).map((run) =>
  resultsOf<Standings<'standings' | 'distant'>>(run),
);
const tracker = resultsOf<Record<string, Record<'cpuMs' | 'p50Ms', number>[]>>('tracker');
const zones = resultsOf<Standings<'commits' | 'transactions'> & Record<'storageMib' | 'computeMib', number>>(
  'zones',
);
const selects = resultsOf<Standing[]>('select');
const calls = resultsOf<Record<string, Series[]>>('applications');
const writers = resultsOf<Standings<'transfers' | 'sysbench' | 'tpcc'>>('writers');
const { spread } = resultsOf<{ spread: SpreadCase[] }>('spread');

function figure(
  standings: readonly Standing[],
  name: string,
  clients: number,
  metric: keyof Metrics = 'perSecond',
): number {
  return required(findStanding(standings, name, clients), `${name} with ${clients} clients`)[metric];
}

function toPostgres(
  standings: readonly Standing[],
  name: string,
  clients: number,
  metric?: keyof Metrics,
): number {
  return figure(standings, name, clients, metric) / figure(standings, POSTGRES, clients, metric);
}

/** Returns each run's ratio of Tidemark to another contender. */
function commitRatios(where: 'standings' | 'distant', other: string, clients: number): number[] {
  const metric = clients === 1 ? 'p50Ms' : 'perSecond';
  return quorums.map((run) => required(ratioTo(run[where], other, clients, metric)?.median, other));
}

/** Returns the medians of a system's figure, and of Tidemark's ratio to it, over the first turn or the later half. */
function trackerFigures(
  system: string,
  metric: 'cpuMs' | 'p50Ms',
  isFirst: boolean,
): [own: number, ratio: number] {
  const turnsOf = (name: string): number[] => {
    const all = required(tracker[name], name).map((turn) => turn[metric]);
    return isFirst ? all.slice(0, 1) : all.slice(all.length / 2);
  };
  const [ours, theirs] = [turnsOf('this release'), turnsOf(system)];
  return [median(theirs), median(ours.map((value, turn) => value / (theirs[turn] ?? Number.NaN)))];
}

function beyondMemory(kind: 'selects' | 'updates'): readonly Standing[] {
  return required(resultsOf<Standings<string>>('scan')[`${kind} on four times the cache of 256 MiB`], kind);
}

/** Returns Tidemark's CPU time for a call, and its ratios to PostgreSQL without and with prepared statements. */
function costOf(name: string): [micros: number, unprepared: number, prepared: number] {
  const series = required(calls[`${name}, 16 clients`], name);
  const ours = required(series[0], name);
  const ratio = (system: string): number =>
    median(
      cpuRatios(
        ours,
        required(
          series.find((each) => each.system === system),
          system,
        ),
      ),
    );
  return [
    median(ours.turns.map(({ cpuMicros }) => cpuMicros)),
    ratio(POSTGRES),
    ratio(`${POSTGRES}, prepared`),
  ];
}

function spreadRate(system: string, size: number, isSkewed: boolean, kind: 'select' | 'update'): number {
  const found = spread.find((one) => one.system === system && one.size === size && one.isSkewed === isSkewed);
  return median(
    required(found, `${system} with ${size} customers`).rounds[kind].map(({ perSecond }) => perSecond),
  );
}

export function headline(): string {
  const rate = (...ratios: number[]): string => verdict(ratios, 'throughput');
  const latency = (where: 'standings' | 'distant'): string =>
    verdict(commitRatios(where, POSTGRES, 1), 'median latency');
  const cpu = (name: string): string => verdict([costOf(name)[1]], "servers' CPU time");
  const customers =
    spreadRate('Tidemark', 1_000, false, 'select') / spreadRate(POSTGRES, 1_000, false, 'select');
  return table(
    `*${originOf('quorum')}. A range is that of three runs.*`,
    ['workload', 'data', 'Tidemark compared with PostgreSQL'],
    [
      ['one-row commits, 64 clients', '1 MB', rate(...commitRatios('standings', POSTGRES, 64))],
      ['one-row commits, one client', '1 MB', latency('standings')],
      ['one-row commits, one client, zones 2 ms apart', '1 MB', latency('distant')],
      [
        'a modest application through `@libsql/client` over HTTP, 4 users',
        '13 small databases',
        verdict([trackerFigures(POSTGRES, 'cpuMs', false)[1]], "servers' CPU time"),
      ],
      ['point selects, 32 clients', '1 MB', rate(toPostgres(selects, WS, 32))],
      [
        'point selects on four times the memory cache, 32 clients',
        '1 GB',
        rate(toPostgres(beyondMemory('selects'), WITH_FILE, 32)),
      ],
      ['point selects through `@libsql/client` over HTTP, 16 clients', '200 rows', cpu('site/point')],
      ["an ORM's nested JSON query, in the same way", '200 rows', cpu('site/document')],
      [
        'interactive write transactions, 32 clients 2 ms away',
        '100,000 rows',
        rate(toPostgres(writers.sysbench, IMMEDIATE, 32)),
      ],
      [
        'the same with `BEGIN CONCURRENT`',
        '100,000 rows',
        rate(toPostgres(writers.sysbench, CONCURRENT, 32)),
      ],
      [
        'point selects over HTTP, with a volume or schema for each customer, 16 clients',
        '1,000 small databases',
        rate(customers),
      ],
    ],
  );
}

function commitsTable(): string {
  const row = (where: 'standings' | 'distant', clients: number): string[] => {
    const others = where === 'distant' ? [POSTGRES] : [POSTGRES, 'floor over gRPC'];
    const own = (name: string): string =>
      rangeText(
        quorums.map((run) => figure(run[where], name, clients, clients === 1 ? 'p50Ms' : 'perSecond')),
      );
    const cells = [
      own(WS),
      ...others.flatMap((name) => [own(name), rangeText(commitRatios(where, name, clients))]),
    ];
    return where === 'distant' ? [...cells, 'not measured', 'not measured'] : cells;
  };
  return tableOf(
    'quorum',
    [
      'one-row commits, in three runs',
      'Tidemark over WebSocket',
      POSTGRES,
      'ratio',
      'baseline over gRPC',
      'ratio',
    ],
    [
      ['p50 with 1 client, ms', ...row('standings', 1)],
      ['the same with zones 2 ms apart', ...row('distant', 1)],
      ['commits per second with 64 clients', ...row('standings', 64)],
    ],
  );
}

function trackerTable(): string {
  const row = (metric: 'cpuMs' | 'p50Ms', isFirst: boolean): number[] => [
    trackerFigures('this release', metric, isFirst)[0],
    ...trackerFigures(POSTGRES, metric, isFirst),
  ];
  return tableOf(
    'tracker',
    ['ms for each page', 'Tidemark', POSTGRES, 'ratio'],
    [
      ["the servers' CPU time, first 500 pages", ...row('cpuMs', true)],
      ['the same after 2,000 pages', ...row('cpuMs', false)],
      ['p50, first 500 pages', ...row('p50Ms', true)],
      ['the same after 2,000 pages', ...row('p50Ms', false)],
    ],
  );
}

function zonesTable(): string {
  const row = (standings: readonly Standing[], clients: number, metric?: keyof Metrics): number[] =>
    [IN_PROCESS, WS].map((name) => toPostgres(standings, name, clients, metric));
  const ratios = tableOf(
    'zones',
    ['relative to PostgreSQL', 'in process', 'over WebSocket'],
    [
      ['p50 of a one-row commit, 1 client (lower is better)', ...row(zones.commits, 1, 'p50Ms')],
      ['one-row commits per second, 64 clients', ...row(zones.commits, 64)],
      ['write-only transactions per second, 32 clients', ...row(zones.transactions, 32)],
    ],
  );
  return `${ratios}\n\nAfter that load, the three idle storage processes take ${text(zones.storageMib)} MiB together, and the compute node takes ${text(zones.computeMib)} MiB.`;
}

function selectsTable(): string {
  const client = figure(selects, '@libsql/client', 32) / figure(selects, '@libsql/client, empty server', 32);
  return tableOf(
    'select',
    ['client', 'compared with', 'relative throughput'],
    [
      ['in process', POSTGRES, toPostgres(selects, IN_PROCESS, 32)],
      ['over WebSocket', POSTGRES, toPostgres(selects, WS, 32)],
      ['`@libsql/client`', 'the same client with a server that does no work', client],
    ],
  );
}

function callsTable(application: string, titles: Record<string, string>): string {
  return tableOf(
    'applications',
    ['call', 'CPU µs', 'relative to PostgreSQL', 'relative to PostgreSQL with prepared statements'],
    Object.entries(titles).map(([name, title]) => [title, ...costOf(`${application}/${name}`)]),
  );
}

function writersTable(): string {
  const row = (standings: readonly Standing[]): Cell[] => {
    const { tally } = standings.find(({ contender }) => contender === CONCURRENT) as Standing & {
      tally: Record<'conflicts' | 'attempts', number>;
    };
    const rates = [IMMEDIATE, CONCURRENT, POSTGRES].map((name) => figure(standings, name, 32));
    return [
      ...rates,
      toPostgres(standings, CONCURRENT, 32),
      `${((100 * tally.conflicts) / tally.attempts).toFixed(1)}%`,
    ];
  };
  return tableOf(
    'writers',
    [
      'transactions per second',
      'data',
      '`BEGIN IMMEDIATE`',
      '`BEGIN CONCURRENT`',
      POSTGRES,
      '`BEGIN CONCURRENT` relative to PostgreSQL',
      'attempts that conflict',
    ],
    [
      ['bank transfers', '10,000 accounts', ...row(writers.transfers)],
      ['sysbench, write-only', '100,000 rows', ...row(writers.sysbench)],
      ['TPC-C, scaled down', '4 warehouses of 10,000 items', ...row(writers.tpcc)],
    ],
  );
}

function beyondMemoryTable(): string {
  const row = (name: string): number[] => [
    figure(beyondMemory('selects'), name, 32),
    figure(beyondMemory('updates'), name, 32),
  ];
  return tableOf(
    'scan',
    ['one-row statements on 1 GB', 'selects per second', 'updates per second'],
    [
      ['Tidemark with a cache file', ...row(WITH_FILE)],
      [POSTGRES, ...row(POSTGRES)],
      ['Tidemark with a memory cache that holds the whole table', ...row(IN_MEMORY)],
    ],
  );
}

function customersTable(): string {
  const ours = spread.filter(({ system }) => system === 'Tidemark');
  return tableOf(
    'spread',
    [
      'customers',
      'choice of customer',
      'selects/s',
      "PostgreSQL's selects/s",
      'updates/s',
      "PostgreSQL's updates/s",
    ],
    ours.map(({ size, isSkewed }) => [
      size.toLocaleString('en'),
      isSkewed ? 'skewed' : 'uniform',
      ...(['select', 'update'] as const).flatMap((kind) =>
        ['Tidemark', POSTGRES].map((system) => spreadRate(system, size, isSkewed, kind)),
      ),
    ]),
  );
}

/** The tables of the performance page. */
export const STATEMENT_TABLES: Record<string, string> = {
  commits: commitsTable(),
  zones: zonesTable(),
  tracker: trackerTable(),
  selects: selectsTable(),
  site: callsTable('site', {
    point: 'a point select',
    page: 'a page of 10 to 40 rows',
    '1000-rows': 'a select of 1,000 rows',
    document: 'an article as nested JSON',
    like: '`LIKE ?` with a prefix',
    insert: '`INSERT … RETURNING`',
  }),
  writers: writersTable(),
  'beyond-memory': beyondMemoryTable(),
  customers: customersTable(),
};
