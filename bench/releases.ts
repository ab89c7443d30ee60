/**
 * Compares this release with another one. Both run at the same time, each with its own cluster, and get the load
 * in pairs of short phases, because a machine's speed varies more than two releases differ. Each round starts
 * new processes, because two processes of the same build can differ by several percent.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type BenchChild, startChild } from './children/child.ts';
import type { Phase, ReleaseRequest } from './children/release.ts';
import { median } from './contest.ts';
import { type Compared, measurePairs, mediansOfPairs } from './pairs.ts';
import type { SuiteContext, Table } from './suite.ts';
import type { Target } from './target.ts';

export const THIS_RELEASE = fileURLToPath(new URL('../..', import.meta.url));
const LOADS = [
  { name: 'selects by 32 clients in process', kind: 'select', clients: 32 },
  { name: 'selects by 1 client in process', kind: 'select', clients: 1 },
  { name: 'write-only batches by 32 clients in process', kind: 'batch', clients: 32 },
  { name: 'commits by 32 clients in process', kind: 'update', clients: 32 },
  { name: 'commits by 1 client in process', kind: 'update', clients: 1 },
] as const;
const TURN = { warmUpMs: 20, durationMs: 120 };
/** V8 keeps optimizing for a while after the load changes. */
const WARM_UP_PAIRS = 12;
/** In a round, each side is measured for this many times the duration of a usual phase. */
const LENGTH_FACTOR = 2;
const LEAST_SHARE = 0.97;

interface ReleaseComparison {
  readonly table: Table;
  readonly targets: readonly Target[];
  readonly results: object;
}

export async function compareReleases(context: SuiteContext, root: string): Promise<ReleaseComparison> {
  const rounds: Compared[][] = [];
  for (let i = 0; i < context.load.rounds; i += 1) {
    context.say(`Comparing with ${root}, round ${i + 1} of ${context.load.rounds}…`);
    rounds.push(await measureRound(context, root, join(context.scratch, `releases-${i}`)));
  }
  const results = LOADS.map(({ name }, i) => {
    const of = (field: keyof Compared): number[] => rounds.map((round) => round[i]![field]);
    return { name, ours: median(of('on')), theirs: median(of('off')), ratios: of('share') };
  });
  const table: Table = {
    title: 'Compared with another release',
    head: ['per second', 'this release', root, 'ratio in each round'],
    rows: results.map(({ name, ours, theirs, ratios }) => [
      name,
      ours.toFixed(0),
      theirs.toFixed(0),
      ratios.map((share) => share.toFixed(2)).join(' '),
    ]),
    note: 'If the ratios lie on both sides of the target, raise --rounds.',
  };
  const targets = results.map(
    ({ name, ratios }): Target => ({
      name: `${name}, relative to ${root}`,
      wanted: LEAST_SHARE,
      is: 'at-least',
      unit: '×',
      found: median(ratios),
    }),
  );
  return { table, targets, results };
}

/** Returns one result for each of LOADS, in which `on` is this release. */
async function measureRound(context: SuiteContext, root: string, directory: string): Promise<Compared[]> {
  const children: BenchChild<unknown>[] = [];
  const start = async (release: string, name: string): Promise<BenchChild<unknown>> => {
    const child = await startChild('children/release', [release, join(directory, name)]);
    children.push(child);
    return child;
  };
  try {
    const sides = { off: await start(root, 'theirs'), on: await start(THIS_RELEASE, 'ours') };
    const pairs = Math.ceil((LENGTH_FACTOR * context.load.durationMs) / TURN.durationMs);
    const found: Compared[] = [];
    for (const { kind, clients } of LOADS) {
      const phase: Phase = { kind, clients, ...TURN };
      const rateOf = (child: BenchChild<unknown>): Promise<number> => child.ask(phase);
      found.push(mediansOfPairs(await measurePairs(sides, rateOf, { warmUpPairs: WARM_UP_PAIRS, pairs })));
    }
    await Promise.all(children.map((child) => child.ask({ kind: 'close' } satisfies ReleaseRequest)));
    return found;
  } finally {
    await Promise.all(children.map((child) => child.stop()));
  }
}
