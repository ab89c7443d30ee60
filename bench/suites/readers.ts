/**
 * Measures long reads: their effect on point selects and commits, whether they scale across cores, and the
 * memory of a reader thread. With --beside, it also compares selects, commits and batches with another release.
 *
 * In that comparison, a round's result is the median ratio of neighbouring turns. With --quick, rounds differ
 * by 0.1 or more, so raise --rounds and --seconds to detect a smaller change.
 */
import { availableParallelism } from 'node:os';
import { TidemarkError } from '../../src/base/errors.ts';
import { measureAbandonedReads } from '../abandoned-reads.ts';
import { median } from '../contest.ts';
import { measureLargeResults } from '../large-results.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { type Operation, runLoad } from '../load.ts';
import { ownCluster } from '../own-cluster.ts';
import { processMemoryBytes } from '../process-io.ts';
import { compareReleases } from '../releases.ts';
import type { Suite, SuiteContext, Table } from '../suite.ts';
import { ratio, type Target } from '../target.ts';
import { WsClient } from '../ways/ws.ts';
import { anyId, fillTable, payload } from '../workloads/rows.ts';

const TABLE = 'bench_readers';
const ROWS = 50_000;
const ROW_CHARS = 1_000;
/** This scan takes tenths of a second, so it counts as a long read on any machine. */
const SCAN = `SELECT sum(length(v) + instr(v, 'no such text')) FROM ${TABLE}`;
const SCANNERS = 2;
const SCANS_AT_ONCE = 4;

interface Round {
  readonly selectP99Ms: number;
  readonly selectP99BesideMs: number;
  readonly commits: number;
  readonly commitsBeside: number;
  readonly scansInTurnMs: number;
  readonly scansAtOnceMs: number;
}

export const readers: Suite = {
  name: 'readers',
  run: async (context) => {
    const { target, own } = await ownCluster(context, 'this suite reads the memory use of local processes');
    const loader = new WsClient(await WsConnection.open(target));
    await fillTable(loader, TABLE, ROWS, ROW_CHARS);
    loader.close();
    const connections = await Promise.all(
      Array.from({ length: SCANS_AT_ONCE + 2 }, () => WsConnection.open(target)),
    );
    context.closeLater(() => {
      for (const connection of connections) connection.close();
    });
    const threadBytes = await threadWeight(connections, target, () => processMemoryBytes(own.pid('compute')));
    const rounds: Round[] = [];
    for (let i = 0; i < context.load.rounds; i += 1) {
      context.say(`Round ${i + 1} of ${context.load.rounds}…`);
      rounds.push(await measureRound(connections, context));
    }
    for (const connection of connections) connection.close();
    context.say('Disconnecting clients during their reads…');
    context.found(await measureAbandonedReads(target));
    context.found(await measureLargeResults(context, own, target));
    const of = (field: keyof Round): number => median(rounds.map((round) => round[field]));
    const cores = Math.min(SCANS_AT_ONCE, availableParallelism());
    const releases = context.beside === null ? null : await compareReleases(context, context.beside);
    const targets: Target[] = [
      {
        name: `p99 of point selects during ${SCANNERS} scans, relative to no scans`,
        wanted: 3,
        is: 'at-most',
        unit: '×',
        found: ratio(of('selectP99BesideMs'), of('selectP99Ms')),
      },
      {
        name: `commits during ${SCANNERS} scans, relative to no scans`,
        wanted: 0.8,
        is: 'at-least',
        unit: '×',
        // On two cores the scans use all the CPU, so the result would say nothing about blocking.
        found: availableParallelism() > SCANNERS ? ratio(of('commitsBeside'), of('commits')) : null,
      },
      {
        name: `speed of ${SCANS_AT_ONCE} concurrent scans on ${cores} cores, relative to sequential scans`,
        wanted: 0.8 * cores,
        is: 'at-least',
        unit: '×',
        found: cores < 2 ? null : ratio(of('scansInTurnMs'), of('scansAtOnceMs')),
      },
      {
        name: 'memory of each additional reader thread',
        wanted: 64,
        is: 'at-most',
        unit: 'MiB',
        found: threadBytes === null ? null : threadBytes / 2 ** 20,
      },
      ...(releases?.targets ?? []),
    ];
    return {
      tables: [besideScans(of), ...(releases === null ? [] : [releases.table])],
      targets,
      results: { rounds, threadBytes, releases: releases?.results ?? null },
    };
  },
};

/** Returns the memory of each reader thread after the first, or null if it is unavailable. */
async function threadWeight(
  connections: readonly WsConnection[],
  target: WsTarget,
  memoryBytes: () => number | null,
): Promise<number | null> {
  const admin = new AdminDriver(target);
  const after = async (
    scans: number,
  ): Promise<{ readonly threads: number; readonly bytes: number | null }> => {
    for (let i = 0; i < 5; i += 1) {
      await Promise.all(connections.slice(0, scans).map((connection) => connection.execute(SCAN)));
    }
    const { volumes } = await admin.status();
    const threads = volumes.reduce((sum, { engine }) => sum + (engine?.readerThreads ?? 0), 0);
    return { threads, bytes: memoryBytes() };
  };
  const one = await after(1);
  const more = await after(SCANS_AT_ONCE);
  if (one.bytes === null || more.bytes === null || more.threads === one.threads) return null;
  return (more.bytes - one.bytes) / (more.threads - one.threads);
}

async function measureRound(connections: readonly WsConnection[], context: SuiteContext): Promise<Round> {
  const [selecting, committing, ...scanning] = connections as [WsConnection, WsConnection, ...WsConnection[]];
  const select: Operation = async () => {
    await selecting.execute(`SELECT length(v) FROM ${TABLE} WHERE id = ${anyId(ROWS)}`);
  };
  const commit: Operation = async () => {
    await committing.execute(`UPDATE ${TABLE} SET v = '${payload(ROW_CHARS)}' WHERE id = ${anyId(ROWS)}`);
  };
  const load = async (operation: Operation) => runLoad({ ...context.load, operations: [operation] });
  const alone = { select: await load(select), commit: await load(commit) };
  const beside = await besideScansOf(scanning.slice(0, SCANNERS), async () => ({
    select: await load(select),
    commit: await load(commit),
  }));
  const inTurnMs = await timeOf(async () => {
    for (const connection of scanning) await connection.execute(SCAN);
  });
  const atOnceMs = await timeOf(() => Promise.all(scanning.map((connection) => connection.execute(SCAN))));
  return {
    selectP99Ms: alone.select.p99Ms,
    selectP99BesideMs: beside.select.p99Ms,
    commits: alone.commit.perSecond,
    commitsBeside: beside.commit.perSecond,
    scansInTurnMs: inTurnMs,
    scansAtOnceMs: atOnceMs,
  };
}

/** Runs `work` while each connection scans continuously. Every connection must complete a scan. */
async function besideScansOf<T>(scanning: readonly WsConnection[], work: () => Promise<T>): Promise<T> {
  let isOver = false;
  const scans = scanning.map(async (connection) => {
    let done = 0;
    for (; !isOver; done += 1) await connection.execute(SCAN);
    return done;
  });
  const done = await work().finally(() => {
    isOver = true;
  });
  const least = Math.min(...(await Promise.all(scans)));
  if (least < 1) throw new TidemarkError('TIMEOUT', 'a scan did not complete during the load');
  return done;
}

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

function besideScans(of: (field: keyof Round) => number): Table {
  return {
    title: 'Effect of long reads',
    head: ['', 'alone', `during ${SCANNERS} scans`],
    rows: [
      ['point select, p99 ms', of('selectP99Ms').toFixed(2), of('selectP99BesideMs').toFixed(2)],
      ['commits/s by one client', of('commits').toFixed(0), of('commitsBeside').toFixed(0)],
    ],
  };
}
