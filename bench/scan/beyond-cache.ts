/**
 * Measures one-row selects and updates on data four times the size of the memory cache: with a cache file, after a
 * restart, and without a file when storage is a millisecond away. The references are a compute node that holds all data in
 * memory, PostgreSQL, and the release that --beside names.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import {
  type Contender,
  contest,
  findStanding,
  measure,
  median,
  placingsIn,
  type Standing,
  standingsTable,
  warmUp,
} from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { ownCluster } from '../own-cluster.ts';
import { openSqlPeers } from '../peers/open.ts';
import { untilAtRest } from '../process-io.ts';
import { metric } from '../report.ts';
import type { SuiteContext } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import type { SqlClient, SqlWay } from '../ways/way.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';
import { fillTable } from '../workloads/rows.ts';
import { selects } from '../workloads/select.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';
import { Delays } from '../zones/delays.ts';
import { type Rival, type RivalOptions, startRival } from './rivals.ts';

const TABLE = 'bench_beyond_cache';
/** The table is four times as large, which is a gigabyte in a full run. */
const CACHE_MIB = { quick: 16, full: 256 };
const CLIENTS = 32;
/** The client whose rows are cached reads only this many. */
const CACHED_ROWS = 100;
const RESTART_PHASE = { warmUpMs: 0, durationMs: 2_000 };
const ROUND_TRIP_MS = 1;
const [FILE, MEMORY, NO_FILE, OTHER] = [
  'with a cache file',
  'all in memory',
  'without a file',
  'the other release',
];

export const STATEMENT_CASES = ['statements', 'restarts', 'distant'] as const;
type StatementCase = (typeof STATEMENT_CASES)[number];

interface Setting {
  readonly context: SuiteContext;
  readonly rows: number;
  readonly cacheBytes: number;
  /** Starts a compute node, and lets it read the whole table once. */
  start(options: Omit<RivalOptions, 'cacheBytes'>, cacheBytes?: number): Promise<Rival>;
  untilAtRest(): Promise<void>;
}

export async function measureBeyondCache(
  context: SuiteContext,
  cases: readonly StatementCase[],
): Promise<void> {
  const { own, target } = await ownCluster(
    context,
    'this suite cannot add compute nodes to a cluster at --url',
    {
      isApart: true,
      storageProcesses: DEFAULT_STORAGE_PROCESSES,
      computeArgs: ['--page-cache-bytes=16MiB', '--cache-disk-bytes=0'],
    },
  );
  const cacheBytes = CACHE_MIB[context.isQuick ? 'quick' : 'full'] * MIB;
  const peers = cases.includes('statements') ? await openSqlPeers(context, undefined, cacheBytes / MIB) : [];
  const rows = await loadTable(context, target, peers, 4 * cacheBytes);
  const setting: Setting = {
    context,
    rows,
    cacheBytes,
    start: async (options, bytes = cacheBytes) => {
      context.say(`Starting a compute node (${options.name})…`);
      const rival = await startRival(context, own, target, { ...options, cacheBytes: bytes });
      await prepareWorkload(
        { prepare: async (client) => void (await client.run(`SELECT count(*) FROM ${TABLE}`, [])) },
        rival,
      );
      return rival;
    },
    untilAtRest: () => untilAtRest(own.storagePids),
  };
  await setting.untilAtRest();
  if (cases.some((name) => name !== 'distant')) {
    const rivals = [await setting.start({ name: FILE, hasFile: true })];
    if (context.beside !== null)
      rivals.push(await setting.start({ name: OTHER, hasFile: false, release: context.beside }));
    if (cases.includes('statements')) await measureWithFile(setting, [...rivals, ...peers]);
    if (cases.includes('restarts')) await measureRestarts(setting, rivals);
    for (const rival of rivals) await rival.close();
  }
  if (!cases.includes('distant')) return;
  const nodes = await new Delays(ROUND_TRIP_MS).beforeNodes(own.nodes, context);
  await measureDistant(setting, [
    await setting.start({ name: NO_FILE, hasFile: false, nodes }),
    ...(context.beside === null
      ? []
      : [await setting.start({ name: OTHER, hasFile: false, nodes, release: context.beside })]),
  ]);
}

/** Returns the number of rows. Tidemark imports a file, and PostgreSQL ends its deferred work before it is measured. */
async function loadTable(
  context: SuiteContext,
  target: WsTarget,
  peers: readonly SqlWay[],
  bytes: number,
): Promise<number> {
  const path = join(context.scratch, `${TABLE}.sqlite`);
  const { rows, sizeBytes } = await writeDatabaseFile(path, TABLE, bytes / PAGE_SIZE_BYTES);
  context.say(`Loading ${rows.toLocaleString('en')} rows, ${Math.round(sizeBytes / 1e6)} MB…`);
  const admin = new AdminDriver(target);
  const prepare = async (client: SqlClient): Promise<void> => {
    await fillTable(client, TABLE, rows);
    for (const sql of [`VACUUM ANALYZE ${TABLE}`, 'CHECKPOINT']) await client.run(sql, []);
  };
  await Promise.all([
    admin.importFile(target.volume, path).finally(() => admin.close()),
    ...peers.map((peer) => prepareWorkload({ prepare }, peer)),
  ]);
  rmSync(path);
  return rows;
}

async function measureWithFile(setting: Setting, ways: readonly SqlWay[]): Promise<void> {
  const { cacheBytes } = setting;
  const inMemory = await setting.start({ name: MEMORY, hasFile: false }, 8 * cacheBytes);
  const where = `on four times the cache of ${cacheBytes / MIB} MiB`;
  await compareWorkloads(setting, [inMemory, ...ways], where, (kind, rate) => [
    atLeast(
      `${kind} with a cache file, relative to all data in memory`,
      0.7,
      '×',
      ratio(rate(FILE), rate(MEMORY)),
    ),
    ...(kind === 'updates'
      ? [
          atLeast(
            'updates with a cache file, relative to PostgreSQL',
            1,
            '×',
            ratio(rate(FILE), rate('PostgreSQL')),
          ),
        ]
      : []),
  ]);
  await inMemory.close();
}

async function measureDistant(setting: Setting, rivals: readonly Rival[]): Promise<void> {
  const { context, rows } = setting;
  const where = `with storage ${ROUND_TRIP_MS} ms away`;
  await compareWorkloads(setting, rivals, where, (kind, rate) => [
    atLeast(`${kind} ${where}, relative to the other release`, 3.5, '×', ratio(rate(NO_FILE), rate(OTHER))),
  ]);
  await setting.untilAtRest();
  const contenders = rivals.map((rival) =>
    contenderOf(rival, (client, index) => {
      const select = selects(TABLE, index === 0 ? CACHED_ROWS : rows).operation(client, index);
      return async (): Promise<string> => {
        await select();
        return index === 0 ? 'cached' : 'missing';
      };
    }),
  );
  const cached = placingsIn('cached', await contest({ contenders, clients: [CLIENTS], ...context }));
  const medianMs = (name: string): number | undefined => findStanding(cached, name, CLIENTS)?.p50Ms;
  const title = `A cached select beside ${CLIENTS - 1} clients that miss`;
  context.found({
    tables: [standingsTable(title, 'selects', cached)],
    targets: [
      atMost(
        'median of a cached select, relative to the other release',
        0.15,
        '×',
        ratio(medianMs(NO_FILE), medianMs(OTHER)),
      ),
    ],
    results: { cached },
  });
}

/** `targetsOf` gets each way's rate with CLIENTS clients. */
async function compareWorkloads(
  setting: Setting,
  ways: readonly SqlWay[],
  where: string,
  targetsOf: (kind: string, rate: (name: string) => number | undefined) => Target[],
): Promise<void> {
  const { context, rows } = setting;
  for (const [kind, workload] of [
    ['selects', selects(TABLE, rows)],
    ['updates', updates(TABLE, rows)],
  ] as const) {
    await setting.untilAtRest();
    const contenders = ways.map((way) => workloadContender(workload, way));
    for (const contender of contenders) await warmUp(contender, CLIENTS, context);
    const standings: Standing[] = await contest({
      contenders,
      clients: context.load.clients ?? [CLIENTS],
      ...context,
    });
    context.found({
      tables: [standingsTable(`One-row ${kind} ${where}`, kind, standings)],
      targets: targetsOf(kind, (name) => findStanding(standings, name, CLIENTS)?.perSecond),
      results: { [`${kind} ${where}`]: standings },
    });
  }
}

async function measureRestarts(setting: Setting, rivals: readonly Rival[]): Promise<void> {
  const { context, rows } = setting;
  await setting.untilAtRest();
  const rates = new Map(rivals.map(({ name }) => [name, [] as number[]]));
  for (let round = 1; round <= context.load.rounds; round += 1) {
    for (const rival of rivals) {
      context.say(`Restart ${round} of ${context.load.rounds}: ${rival.name}…`);
      await rival.restart();
      const contender: Contender = workloadContender(selects(TABLE, rows), rival);
      rates.get(rival.name)?.push((await measure(contender, CLIENTS, RESTART_PHASE)).perSecond);
    }
  }
  const rate = (name: string): number | undefined =>
    rates.has(name) ? median(rates.get(name) ?? []) : undefined;
  const title = 'Selects in the first two seconds after a clean restart';
  context.found({
    tables: [
      {
        title,
        head: ['', 'selects/s in each round'],
        rows: [...rates].map(([name, all]) => [name, all.map(metric).join('  ')]),
      },
    ],
    targets: [
      atLeast(
        'selects after a restart, relative to the other release',
        5,
        '×',
        ratio(rate(FILE), rate(OTHER)),
      ),
    ],
    results: { restarts: Object.fromEntries(rates) },
  });
}
