/**
 * Runs the cases of the part `storage`, and then the case `statements`, which is in this file.
 * That case runs statements that rewrite a whole database, beside plain SQLite on a file, and compares their results.
 * Another client reads meanwhile. At the end, a storage node restarts, and the primary is killed in the middle of such a commit.
 * The parts `largest` and `drills` (in large/) run only by their own names.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { chooseByName } from '../cases.ts';
import { timeKill } from '../compute-pair.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { startTarget, timeRestart } from '../large/restart.ts';
import { DIGEST, runPlain, STATEMENTS, UPDATE } from '../large/statements.ts';
import { measureCases, STORAGE_CASES } from '../large/storage.ts';
import { forFailovers, MB, requireScratch, StoredVolume, sizesOf, VOLUME } from '../large/stored-volume.ts';
import { untilSent, type Watched, watch } from '../large/watch.ts';
import { request } from '../many-volumes.ts';
import { untilAtRest } from '../process-io.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio, type Target } from '../target.ts';

/** Six copies share one disk, and a commit needs room for its pages on each, uncompressed. */
const DISK_FACTOR = 15;
/** A short history window keeps the six copies of every version from filling the disk. */
const SETTINGS = { TIDEMARK_WINDOW_MS: '10000' };
const STATEMENTS_CASE = { name: 'statements' };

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
    const cases = chooseByName([...STORAGE_CASES, STATEMENTS_CASE], context.cases);
    const ofStorage = await measureCases(context, cases);
    if (!cases.includes(STATEMENTS_CASE)) return ofStorage;
    context.found(ofStorage);
    const sizes = sizesOf(context);
    await requireScratch(context, Math.max(...sizes) * DISK_FACTOR);
    return StoredVolume.with(context, forFailovers(sizes[0], SETTINGS), (volume) =>
      measureSizes(context, volume, sizes),
    );
  },
};

async function measureSizes(
  context: SuiteContext,
  volume: StoredVolume,
  sizes: readonly number[],
): Promise<SuiteOutcome> {
  const { own, admin } = volume;
  const [early, late] = own.nodes as [ClusterNode, ClusterNode];
  const emptyStartMs = await timeRestart(own, early);
  const runs: Sized[] = [];
  for (const bytes of sizes) {
    if (bytes !== sizes[0]) {
      // The smaller volume would keep its disk space, and its memory in the compute node.
      await admin.json('DELETE', `/-/volumes/${VOLUME}?force=true`);
      await own.restartCompute();
    }
    const run = await measure(context, volume, bytes);
    context.found(outcomeOf(run));
    runs.push(run);
  }
  context.say('Restarting a storage node…');
  const starts = { emptyMs: emptyStartMs, fullMs: await timeRestart(own, late) };
  const failovers = await measureFailovers(context, volume, runs.at(-1)?.digest);
  const [first, second] = runs;
  return {
    tables: [],
    targets: [
      startTarget(`${Math.max(...sizes) / MB} MB`, 2, starts),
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
}

async function measure(context: SuiteContext, volume: StoredVolume, bytes: number): Promise<Sized> {
  const { own, target } = volume;
  const path = join(context.scratch, 'source.sqlite');
  context.say(`Writing a file of ${bytes / MB} MB…`);
  const plain = await runPlain(path, bytes, (text) => context.say(text));
  context.say('Importing it…');
  const importMs = await volume.import(path);
  rmSync(path);
  const client = await WsConnection.open(target);
  context.closeLater(() => client.close());
  const statements: Sized['statements'][number][] = [];
  for (const [i, { name, sql }] of STATEMENTS.entries()) {
    await untilAtRest(own.storagePids);
    context.say(`${name} in Tidemark…`);
    const watched = await watch(volume, async () => {
      for (const text of sql) await client.execute(text);
    });
    const peaks = [watched.computeBytes, watched.storageBytes].map((peak) => (peak / MIB).toFixed(0));
    context.say(
      `It took ${seconds(watched.tookMs)} s, with ${peaks[0]} MiB on the compute node and ${peaks[1]} on a storage node. Comparing the result…`,
    );
    const { tookMs: plainMs, digest } = plain.statements[i]!;
    await volume.expect(digest);
    statements.push({ name, plainMs, ...watched });
  }
  return { sizeBytes: plain.sizeBytes, importMs, digest: plain.statements.at(-1)?.digest, statements };
}

/** Kills the primary twice, and times the first write through the other compute node. */
async function measureFailovers(
  context: SuiteContext,
  { own, target }: StoredVolume,
  before: unknown,
): Promise<Record<'duringMs' | 'idleMs', number>> {
  const other = { ...target, httpOrigin: own.computeUrls[1] as string };
  const failOver = async (primary: number, successor: WsTarget): Promise<number> => {
    const client = await WsConnection.open(successor);
    return timeKill(own, primary, () => client.execute('PRAGMA user_version = 1')).finally(() =>
      client.close(),
    );
  };
  context.say('Killing the primary during a large commit, and then an idle one…');
  const response = request(target, UPDATE.sql.join()).catch(String);
  if (!(await untilSent(target, 1 / 4, response)))
    throw new Error('the commit ended before its primary could be killed');
  const duringMs = await failOver(0, other);
  if ((await request(other, DIGEST)) !== before) throw new Error('a part of the abandoned commit is visible');
  await untilAtRest(own.storagePids);
  return { duringMs, idleMs: await failOver(1, target) };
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
