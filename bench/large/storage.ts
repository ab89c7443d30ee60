/**
 * Measures what bulk writes cost storage nodes with value files. With --beside, each release has a cluster, and the two take turns
 * at every step while the other one is idle. With --full, this release then repeats the rewrite at five times the size.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterNode } from '../../src/register/values.ts';
import { median } from '../contest.ts';
import { runLoad } from '../load.ts';
import { inTurn } from '../pairs.ts';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';
import { timed } from '../timeline/setting.ts';
import { wsWay } from '../ways/ws.ts';
import { anyId } from '../workloads/rows.ts';
import { startTarget, timeRestart } from './restart.ts';
import { DIGEST, type Rewritten, writeRewritten } from './statements.ts';
import { MB, requireScratch, StoredVolume, sizesOf, VALUE_FILES } from './stored-volume.ts';

/** Six nodes share one disk, and each briefly has the log and two versions of every page. */
const DISK_FACTOR = 14;
/** This changes nearly every byte, so the commit sends whole pages. */
const REWRITE = 'UPDATE event SET code = upper(note), note = code';
/** A short history window lets garbage collection begin soon after each statement. */
const WINDOW_MS = 10_000;
/** Garbage collection and compression each begin within two of their intervals. */
const QUIET_MS = WINDOW_MS + 10_000;
/** Phases are short and numerous, because a machine's speed varies from second to second. V8 needs a long warm-up. */
const COMMITS = { phase: { warmUpMs: 20, durationMs: 200 }, warmUpPhases: 100, phases: 60 };
const CACHED_ROWS = 200;

const FIGURES = {
  importRate: 'import, MB/s',
  rewriteRate: 'rewrite, MB/s',
  writtenShare: 'bytes written per node by a rewrite, relative to the data',
  diskShare: 'disk space of an idle node, relative to the data',
  scanRate: 'cold scan on idle nodes, MB/s',
  cachedCommits: 'cached one-row commits a second',
  coldCommits: 'cold one-row commits a second',
  scanSlowdown: 'time of a scan during garbage collection, relative to idle nodes',
} as const;

type Figure = keyof typeof FIGURES;
type Figures = Partial<Record<Figure, number>>;

interface Side {
  readonly name: string;
  readonly volume: StoredVolume;
  readonly found: Figures;
}

export async function measureStorage(context: SuiteContext): Promise<SuiteOutcome> {
  const { beside, load } = context;
  const [bytes, fullBytes] = sizesOf(context);
  await requireScratch(context, (fullBytes ?? 2 * bytes) * DISK_FACTOR);
  const source = await sourceOf(context, bytes);
  const rounds: (readonly Figures[])[] = [];
  for (let round = 0; round < load.rounds; round += 1) {
    const releases = beside === null ? [null] : [null, beside];
    rounds.push(await withSides(context, releases, (sides) => takeTurns(context, sides, source, round)));
  }
  rmSync(source.path);
  const outcome = outcomeOf(source, rounds, beside);
  if (fullBytes === undefined) return outcome;
  context.found(outcome);
  return measureGrowth(context, fullBytes, medianOf(rounds, 0, 'rewriteRate'));
}

function sourceOf(context: SuiteContext, bytes: number): Promise<Rewritten> {
  context.say(`Writing a file of ${bytes / MB} MB…`);
  return writeRewritten(join(context.scratch, 'source.sqlite'), bytes, REWRITE);
}

/** Starts a cluster for each release, and returns what `work` has found for each. */
async function withSides(
  context: SuiteContext,
  [release, ...others]: readonly (string | null)[],
  work: (sides: readonly Side[]) => Promise<void>,
  sides: readonly Side[] = [],
): Promise<readonly Figures[]> {
  if (release === undefined) {
    await work(sides);
    return sides.map(({ found }) => found);
  }
  const options = {
    release,
    computeArgs: ['--page-cache-bytes=32MiB'],
    env: { ...VALUE_FILES, TIDEMARK_WINDOW_MS: String(WINDOW_MS) },
  };
  return StoredVolume.with(context, options, (volume) =>
    withSides(context, others, work, [...sides, { name: release ?? 'this release', volume, found: {} }]),
  );
}

async function takeTurns(
  context: SuiteContext,
  sides: readonly Side[],
  source: Rewritten,
  round: number,
): Promise<void> {
  const steps = { Importing: importSource, Rewriting: rewrite, Scanning: scan };
  for (const [i, [name, step]] of Object.entries(steps).entries()) {
    for (const side of inTurn(sides, round + i)) {
      context.say(`Round ${round + 1}: ${name.toLowerCase()} in ${side.name}…`);
      const found = await step(side.volume, source);
      context.say(progressOf(found));
      Object.assign(side.found, found);
    }
  }
  context.say('Committing single rows…');
  await measureCommits(sides, 'cachedCommits', CACHED_ROWS);
  await measureCommits(sides, 'coldCommits', source.rows);
  context.say('Scanning after a VACUUM…');
  const [{ volume, found }] = sides as [Side];
  await volume.run('VACUUM');
  await sleep(WINDOW_MS);
  await volume.emptyCaches();
  found.scanSlowdown = (found.scanRate as number) / rateOf(source, await timed(() => volume.run(DIGEST)));
}

async function importSource(volume: StoredVolume, source: Rewritten): Promise<Figures> {
  const tookMs = await volume.import(source.path);
  await volume.untilQuiet(QUIET_MS);
  return { importRate: rateOf(source, tookMs) };
}

/** The written bytes include the garbage collection and the compression that follow. */
async function rewrite(volume: StoredVolume, source: Rewritten): Promise<Figures> {
  const beforeBytes = volume.writtenBytes;
  const tookMs = await timed(() => volume.run(REWRITE));
  await volume.untilQuiet(QUIET_MS);
  return {
    rewriteRate: rateOf(source, tookMs),
    writtenShare: (volume.writtenBytes - beforeBytes) / source.sizeBytes,
    diskShare: volume.diskBytes / source.sizeBytes,
  };
}

async function scan(volume: StoredVolume, source: Rewritten): Promise<Figures> {
  await volume.emptyCaches();
  return { scanRate: rateOf(source, await timed(() => volume.expect(source.digest))) };
}

async function measureCommits(sides: readonly Side[], figure: Figure, rows: number): Promise<void> {
  const connected = await Promise.all(
    sides.map(async ({ volume, found }) => ({
      found,
      client: await wsWay(volume.target).connect(),
      rates: [] as number[],
    })),
  );
  for (let phase = -COMMITS.warmUpPhases; phase < COMMITS.phases; phase += 1) {
    for (const { client, rates } of inTurn(connected, phase)) {
      const update = async (): Promise<void> => {
        await client.run('UPDATE event SET amount = amount + 1 WHERE id = ?', [anyId(rows)]);
      };
      const { perSecond } = await runLoad({ operations: [update], ...COMMITS.phase });
      if (phase >= 0) rates.push(perSecond);
    }
  }
  for (const { found, client, rates } of connected) {
    found[figure] = rates.reduce((sum, rate) => sum + rate) / rates.length;
    await client.close();
  }
}

async function measureGrowth(
  context: SuiteContext,
  bytes: number,
  usualRate: number | null,
): Promise<SuiteOutcome> {
  const source = await sourceOf(context, bytes);
  const starts = { emptyMs: Number.NaN, fullMs: Number.NaN };
  const [large = {}] = await withSides(context, [null], async (sides) => {
    const [{ volume, found }] = sides as [Side];
    const [early, late] = volume.own.nodes as [ClusterNode, ClusterNode];
    starts.emptyMs = await timeRestart(volume.own, early);
    context.say('Importing it…');
    Object.assign(found, await importSource(volume, source));
    rmSync(source.path);
    starts.fullMs = await timeRestart(volume.own, late);
    await volume.untilQuiet(QUIET_MS);
    context.say(`${progressOf(found)} A start took ${metric(starts.fullMs)} ms. Rewriting the volume…`);
    found.rewriteRate = rateOf(source, await timed(() => volume.run(REWRITE)));
    context.say(`${progressOf(found)} Comparing the rows…`);
    await volume.expect(source.digest);
  });
  const table = tableOf(source, [[large]], null);
  const startRow = [
    'start to the first vote, ms: empty; full',
    `${metric(starts.emptyMs)}; ${metric(starts.fullMs)}`,
  ];
  return {
    tables: [{ ...table, rows: [...table.rows, startRow] }],
    targets: [
      atMost(
        'time per GB of a rewrite, 5 GB relative to 1 GB',
        1.15,
        '×',
        ratio(usualRate, large.rewriteRate),
      ),
      startTarget('5 GB', 3, starts),
    ],
    results: { large, starts },
  };
}

function outcomeOf(
  source: Rewritten,
  rounds: readonly (readonly Figures[])[],
  beside: string | null,
): SuiteOutcome {
  const compared = (bound: typeof atMost, figure: Figure, wanted: number): Target =>
    bound(
      `${FIGURES[figure]}, compared with ${beside ?? 'another release'}`,
      wanted,
      '×',
      ratio(medianOf(rounds, 0, figure), medianOf(rounds, 1, figure)),
    );
  return {
    tables: [tableOf(source, rounds, beside)],
    targets: [
      compared(atLeast, 'importRate', 1.4),
      compared(atLeast, 'rewriteRate', 1.5),
      atMost(FIGURES.writtenShare, 4.5, '×', medianOf(rounds, 0, 'writtenShare')),
      compared(atMost, 'diskShare', 1.3),
      atMost(FIGURES.scanSlowdown, 2, '×', medianOf(rounds, 0, 'scanSlowdown')),
      compared(atLeast, 'cachedCommits', 0.97),
      compared(atLeast, 'coldCommits', 0.97),
    ],
    results: { rounds },
  };
}

function tableOf(
  source: Rewritten,
  rounds: readonly (readonly Figures[])[],
  beside: string | null,
): SuiteOutcome['tables'][number] {
  const names = ['this release', ...(beside === null ? [] : [beside])];
  const figures = (Object.keys(FIGURES) as Figure[]).filter((figure) => medianOf(rounds, 0, figure) !== null);
  const cellOf = (value: number | null): string => (value === null ? '' : metric(value));
  return {
    title: `Storage nodes with ${(source.sizeBytes / MB).toFixed(0)} MB`,
    head: ['', ...names],
    rows: figures.map((figure) => [
      FIGURES[figure],
      ...names.map((_, side) => cellOf(medianOf(rounds, side, figure))),
    ]),
    note: "The rewritten rows equal plain SQLite's. The targets that compare two releases are set for version 0.4.0.",
  };
}

function medianOf(rounds: readonly (readonly Figures[])[], side: number, figure: Figure): number | null {
  const values = rounds.flatMap((round) => round[side]?.[figure] ?? []);
  return values.length === 0 ? null : median(values);
}

function rateOf({ sizeBytes }: Rewritten, tookMs: number): number {
  return sizeBytes / MB / (tookMs / 1_000);
}

function progressOf(found: Figures): string {
  const parts = Object.entries(found).map(
    ([figure, value]) => `${FIGURES[figure as Figure]}: ${metric(value)}`,
  );
  return `Found ${parts.join('; ')}.`;
}
