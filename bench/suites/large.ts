/**
 * Runs statements that rewrite a whole database, beside plain SQLite on a file, and compares their results.
 * Another client reads meanwhile. At the end, a storage node restarts, and the primary is killed in the middle of such a commit.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freeSpaceOf, requireFreeSpace } from '../../src/adapters/free-space.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { largeCluster } from '../large/cluster.ts';
import { timeRestart } from '../large/restart.ts';
import { DIGEST, runPlain, STATEMENTS, UPDATE } from '../large/statements.ts';
import { commitOf, type Watched, watch } from '../large/watch.ts';
import { untilAtRest } from '../process-io.ts';
import type { OwnCluster, Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio, type Target } from '../target.ts';

const MB = 1e6;
const QUICK_BYTES = 200 * MB;
const USUAL_BYTES = 1_000 * MB;
const FULL_BYTES = 5_000 * MB;
/** Six copies share one disk, and a commit needs room for its pages on each, uncompressed. */
const DISK_FACTOR = 15;
const RETRY_MS = 20;
/** A short history window keeps the six copies of every version from filling the disk. */
const SETTINGS = { TIDEMARK_WINDOW_MS: '10000' };

interface Setting {
  readonly context: SuiteContext;
  readonly own: OwnCluster;
  readonly admin: AdminDriver;
  readonly target: WsTarget;
}

interface Sized {
  readonly sizeBytes: number;
  readonly importMs: number;
  /** The digest after the last statement. */
  readonly digest: unknown;
  readonly statements: readonly (Watched & { readonly name: string; readonly plainMs: number })[];
}

export const large: Suite = {
  name: 'large',
  run: async (context) => {
    const isFull = !context.isQuick && context.shortLoad === null;
    const sizes = context.isQuick ? [QUICK_BYTES] : isFull ? [USUAL_BYTES, FULL_BYTES] : [USUAL_BYTES];
    const space = await freeSpaceOf(context.scratch)();
    requireFreeSpace(space, Math.max(...sizes) * DISK_FACTOR, context.scratch);
    const { own, target } = await largeCluster(context, Math.min(...sizes), SETTINGS);
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const setting = (bytes: number): Setting => ({
      context,
      own,
      admin,
      target: { ...target, volume: `large-${bytes / MB}` },
    });
    const [early, late] = own.nodes as [ClusterNode, ClusterNode];
    const emptyStartMs = await timeRestart(own, early);
    const runs: Sized[] = [];
    for (const bytes of sizes) {
      if (bytes !== sizes[0]) {
        // The smaller volume would keep its disk space, and its memory in the compute node.
        await admin.json('DELETE', `/-/volumes/${setting(USUAL_BYTES).target.volume}?force=true`);
        await own.restartCompute();
      }
      const run = await measure(setting(bytes), bytes);
      context.found(outcomeOf(run));
      runs.push(run);
    }
    context.say('Restarting a storage node…');
    const starts = { emptyMs: emptyStartMs, fullMs: await timeRestart(own, late) };
    const failovers = await measureFailovers(setting(Math.max(...sizes)), runs.at(-1)?.digest);
    const [first, second] = runs;
    return {
      tables: [],
      targets: [
        atMost(
          `a storage node's start to its first vote at ${Math.max(...sizes) / MB} MB, relative to an empty store`,
          2,
          '×',
          ratio(starts.fullMs, starts.emptyMs),
        ),
        atMost(
          'failover during a large commit, relative to an idle volume',
          2,
          '×',
          ratio(failovers.duringMs, failovers.idleMs),
        ),
        ...(first === undefined || second === undefined ? [] : growthTargets(first, second)),
      ],
      results: { failovers, starts },
    };
  },
};

async function measure({ context, own, admin, target }: Setting, bytes: number): Promise<Sized> {
  const path = join(context.scratch, `${target.volume}.sqlite`);
  context.say(`Writing a file of ${bytes / MB} MB…`);
  const plain = await runPlain(path, bytes, (text) => context.say(text));
  context.say('Importing it…');
  const startMs = performance.now();
  await admin.importFile(target.volume, path);
  const importMs = performance.now() - startMs;
  rmSync(path);
  const client = await WsConnection.open(target);
  context.closeLater(() => client.close());
  const statements: Sized['statements'][number][] = [];
  for (const [i, { name, sql }] of STATEMENTS.entries()) {
    await untilAtRest(own.storagePids);
    context.say(`${name} in Tidemark…`);
    const watched = await watch(own, admin, target, async () => {
      for (const text of sql) await client.execute(text);
    });
    const peaks = [watched.computeBytes, watched.storageBytes].map((peak) => (peak / MIB).toFixed(0));
    context.say(
      `It took ${seconds(watched.tookMs)} s, with ${peaks[0]} MiB on the compute node and ${peaks[1]} on a storage node. Comparing the result…`,
    );
    const { tookMs: plainMs = Number.NaN, digest } = plain.statements[i] ?? {};
    const found = await digestAt(client);
    if (found !== digest)
      throw new Error(`after ${name}, the volume has ${found}, and plain SQLite ${digest}`);
    statements.push({ name, plainMs, ...watched });
  }
  return { sizeBytes: plain.sizeBytes, importMs, digest: plain.statements.at(-1)?.digest, statements };
}

/** Kills the primary twice, and times the first write through the other compute node. */
async function measureFailovers(
  { context, own, admin, target }: Setting,
  before: unknown,
): Promise<Record<'duringMs' | 'idleMs', number>> {
  const other = { ...target, httpOrigin: own.computeUrls[1] as string };
  const failOver = async (primary: string, successor: WsTarget): Promise<number> => {
    const client = await WsConnection.open(successor);
    context.closeLater(() => client.close());
    const startMs = performance.now();
    process.kill(own.pid(primary), 'SIGKILL');
    const write = (): Promise<unknown> => client.execute('PRAGMA user_version = 1');
    await write().catch(write);
    return performance.now() - startMs;
  };
  context.say('Killing the primary during a large commit, and then an idle one…');
  const client = await WsConnection.open(target);
  context.closeLater(() => client.close());
  let isOver = false;
  const end = (): void => {
    isOver = true;
  };
  client.execute(UPDATE.sql.join()).then(end, end);
  for (; !isOver; await sleep(RETRY_MS)) {
    const { sentPages = 0, totalPages = 1 } = (await commitOf(admin)) ?? {};
    if (sentPages > totalPages / 4) break;
  }
  if (isOver) throw new Error('the commit ended before its primary could be killed');
  const duringMs = await failOver('compute', other);
  const survivor = await WsConnection.open(other);
  context.closeLater(() => survivor.close());
  if ((await digestAt(survivor)) !== before) throw new Error('a part of the abandoned commit is visible');
  await untilAtRest(own.storagePids);
  return { duringMs, idleMs: await failOver('compute-2', target) };
}

async function digestAt(client: WsConnection): Promise<unknown> {
  return (await client.execute(DIGEST))[0]?.[0]?.value;
}

function outcomeOf(run: Sized): SuiteOutcome {
  const { sizeBytes, importMs, statements } = run;
  const size = `${(sizeBytes / MB).toFixed(0)} MB`;
  const rebuild = statements.find(({ name }) => name === 'table rebuild');
  const importRate = sizeBytes / importMs;
  return {
    tables: [
      {
        title: `Statements on ${size}`,
        head: [
          '',
          'SQLite, s',
          'Tidemark, s',
          'of which commit',
          'MB changed',
          'compute, MiB',
          'storage, MiB',
          'longest read, s',
        ],
        rows: statements.map((one) => [
          one.name,
          ...[one.plainMs, one.tookMs, one.commitMs].map(seconds),
          ((one.commitPages * PAGE_SIZE_BYTES) / MB).toFixed(0),
          ...[one.computeBytes, one.storageBytes].map((bytes) => (bytes / MIB).toFixed(0)),
          seconds(one.longestReadMs),
        ]),
        note: `Every result equals plain SQLite's. The import took ${seconds(importMs)} s. Memory is the peak without mapped files.`,
      },
    ],
    targets: [
      atMost(`memory of the compute node at ${size}`, 1_024, 'MiB', peakOf(run, 'computeBytes') / MIB),
      atMost(`memory of a storage node at ${size}`, 400, 'MiB', peakOf(run, 'storageBytes') / MIB),
      atMost(
        `failed reads at ${size}`,
        0,
        'reads',
        statements.reduce((sum, one) => sum + one.failedReads, 0),
      ),
      {
        name: `rate of the rebuild's commit at ${size}, relative to the import`,
        wanted: 0.5,
        is: 'at-least',
        unit: '×',
        found: ratio(rebuild && (rebuild.commitPages * PAGE_SIZE_BYTES) / rebuild.commitMs, importRate),
      },
    ],
    results: { [size]: run },
  };
}

function growthTargets(small: Sized, big: Sized): Target[] {
  const peaks = (name: string, field: 'computeBytes' | 'storageBytes'): Target =>
    atMost(
      `memory of ${name}, 5 GB relative to 1 GB`,
      1.25,
      '×',
      ratio(peakOf(big, field), peakOf(small, field)),
    );
  const times = big.statements.map(({ name, tookMs }, i) => {
    const smallMs = small.statements[i]?.tookMs ?? Number.NaN;
    return atMost(
      `time per GB of ${name}, 5 GB relative to 1 GB`,
      1.3,
      '×',
      ratio(tookMs / big.sizeBytes, smallMs / small.sizeBytes),
    );
  });
  return [peaks('the compute node', 'computeBytes'), peaks('a storage node', 'storageBytes'), ...times];
}

function peakOf({ statements }: Sized, field: 'computeBytes' | 'storageBytes'): number {
  return Math.max(...statements.map((one) => one[field]));
}

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(1);
}
