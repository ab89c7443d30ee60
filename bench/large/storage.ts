/**
 * Measures what bulk data costs, in cases that --cases chooses: the operations on three data sets, ordinary work beside
 * such data, the space of small volumes, and the space of a volume that is rewritten again and again.
 * With --full, this release then repeats the import and the rewrite at five times the size.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterNode } from '../../src/register/values.ts';
import { chooseByName } from '../cases.ts';
import { median } from '../contest.ts';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atLeast, atMost, ratio } from '../target.ts';
import { CHURN_MEGABYTES, measureChurn } from './churn.ts';
import type { Cost } from './cost-meter.ts';
import { type DataSet, rehearse, writeSource } from './data-set.ts';
import { EMBEDDINGS } from './embeddings.ts';
import { measureOperations } from './operations.ts';
import { outcomeOf } from './operations-report.ts';
import { ENCRYPTED_ORDERS, ORDERS } from './orders.ts';
import { measureOrdinaryWork, type OrdinaryWork } from './ordinary-work.ts';
import { startTarget, timeRestart } from './restart.ts';
import { measureSmallVolumes } from './small-volumes.ts';
import {
  KEPT_RATIO,
  MB,
  nameOf,
  releasesOf,
  requireScratch,
  roundsOf,
  StoredVolume,
} from './stored-volume.ts';
import { TidemarkSide } from './tidemark-side.ts';

const DATA_SETS = [ORDERS, EMBEDDINGS, ENCRYPTED_ORDERS];
const QUICK_SHARE = 0.2;
const COPIES = 6;
const GROWTH = { factor: 5, diskFactor: 14 };

export const STORAGE_CASES: readonly { readonly name: string }[] = [
  ...DATA_SETS.flatMap((set) => set.operations.map(({ name }) => `${set.name}/${name}`)),
  'ordinary',
  'small',
  'churn',
].map((name) => ({ name }));

/** The main figures of one release in one round. Rates are in MB/s, and shares are per node, relative to the data. */
type Figures = Partial<
  OrdinaryWork & Record<'importRate' | 'rewriteRate' | 'scanRate' | 'writtenShare' | 'diskShare', number>
>;
type Rounds = readonly (readonly Figures[])[];

export function measureStorage(context: SuiteContext): Promise<SuiteOutcome> {
  return measureCases(context, chooseByName(STORAGE_CASES, context.cases));
}

export async function measureCases(
  context: SuiteContext,
  cases: readonly { readonly name: string }[],
): Promise<SuiteOutcome> {
  const wants = (wanted: string): boolean => cases.some(({ name }) => name === wanted);
  const rounds = Array.from({ length: roundsOf(context) }, () =>
    releasesOf(context).map((): Figures => ({})),
  );
  for (const set of DATA_SETS) {
    const chosen = set.operations.filter(({ name }) => wants(`${set.name}/${name}`));
    if (chosen.length === 0) continue;
    const measured = await measureOperations(context, set, chosen, bytesOf(context, set));
    context.found(outcomeOf(measured, context.beside));
    if (set !== ORDERS) continue;
    for (const [round, sides] of rounds.entries()) {
      for (const [i, figures] of sides.entries())
        Object.assign(figures, figuresOf(measured.source.sizeBytes, measured.rounds[round]![i]!.costs));
    }
  }
  if (wants('ordinary')) {
    for (const sides of rounds) {
      const found = await measureOrdinaryWork(context, bytesOf(context, ORDERS));
      for (const [i, figures] of sides.entries()) Object.assign(figures, found[i]);
    }
    context.found(ordinaryOutcome(context, rounds));
  }
  if (wants('small')) context.found(await measureSmallVolumes(context));
  if (wants('churn'))
    context.found(await measureChurn(context, bytesOf(context, { megabytes: CHURN_MEGABYTES })));
  if (wants('rows/rewrite') && !context.isQuick && context.shortLoad === null)
    context.found(await measureGrowth(context, medianOf(rounds, 0, 'rewriteRate')));
  return { tables: [], targets: [], results: { rounds } };
}

function bytesOf({ megabytes, isQuick }: SuiteContext, usual: Pick<DataSet, 'megabytes'>): number {
  return (megabytes ?? usual.megabytes * (isQuick ? QUICK_SHARE : 1)) * MB;
}

function figuresOf(sizeBytes: number, costs: Readonly<Partial<Record<string, Cost>>>): Figures {
  const { import: imported, rewrite, scan } = costs;
  const rateOf = ({ wallMs }: Cost): number => sizeBytes / MB / (wallMs / 1_000);
  return {
    ...(imported && { importRate: rateOf(imported) }),
    ...(scan && { scanRate: rateOf(scan) }),
    ...(rewrite && {
      rewriteRate: rateOf(rewrite),
      writtenShare: rewrite.storage.writtenBytes / COPIES / sizeBytes,
      diskShare: rewrite.diskBytes / COPIES / sizeBytes,
    }),
  };
}

function ordinaryOutcome(context: SuiteContext, rounds: Rounds): SuiteOutcome {
  const names = releasesOf(context).map(nameOf);
  const titles = {
    cachedCommits: 'cached one-row commits a second',
    coldCommits: 'cold one-row commits a second',
    scanSlowdown: 'time of a scan during garbage collection, relative to idle nodes',
  };
  const cellOf = (value: number | null): string => (value === null ? '' : metric(value));
  const rows = (Object.keys(titles) as (keyof OrdinaryWork)[]).map((figure) => [
    titles[figure],
    ...names.map((_, side) => cellOf(medianOf(rounds, side, figure))),
  ]);
  const ofCommits = (['cachedCommits', 'coldCommits'] as const).map((figure) =>
    atLeast(
      `${titles[figure]}, compared with ${context.beside ?? 'another release'}`,
      1 / KEPT_RATIO,
      '×',
      ratio(medianOf(rounds, 0, figure), medianOf(rounds, 1, figure)),
    ),
  );
  return {
    tables: [{ title: 'Ordinary work with a cache of 32 MiB', head: ['', ...names], rows }],
    targets: [...ofCommits, atMost(titles.scanSlowdown, 2, '×', medianOf(rounds, 0, 'scanSlowdown'))],
    results: {},
  };
}

async function measureGrowth(context: SuiteContext, usualRate: number | null): Promise<SuiteOutcome> {
  const bytes = GROWTH.factor * bytesOf(context, ORDERS);
  await requireScratch(context, bytes * GROWTH.diskFactor);
  context.say(`Importing and rewriting ${bytes / MB} MB…`);
  const source = await writeSource(ORDERS, join(context.scratch, 'source.sqlite'), bytes);
  const rewrites = ORDERS.operations.filter(({ name }) => name === 'rewrite');
  const { plans, final } = await rehearse(source, rewrites);
  const { large, starts } = await StoredVolume.with(context, {}, async (volume) => {
    const side = new TidemarkSide(context, volume, source);
    const [early, late] = volume.own.nodes as [ClusterNode, ClusterNode];
    const emptyMs = await timeRestart(volume.own, early);
    const imported = await side.import();
    rmSync(source.path);
    const fullMs = await timeRestart(volume.own, late);
    await side.run([{ sql: ORDERS.scan }]);
    const rewrite = await side.measureWrite(() => side.run(plans.get('rewrite')!.statements));
    await side.verify(final);
    return { large: figuresOf(source.sizeBytes, { import: imported, rewrite }), starts: { emptyMs, fullMs } };
  });
  const size = `${(source.sizeBytes / MB).toFixed(0)} MB`;
  return {
    tables: [
      {
        title: `This release with ${size}`,
        head: ['import, MB/s', 'rewrite, MB/s', 'start to the first vote, ms: empty', 'full'],
        rows: [[large.importRate!, large.rewriteRate!, starts.emptyMs, starts.fullMs].map(metric)],
      },
    ],
    targets: [
      atMost(
        `time per MB of a rewrite at ${GROWTH.factor} times the size`,
        1.15,
        '×',
        ratio(usualRate, large.rewriteRate),
      ),
      startTarget(size, 3, starts),
    ],
    results: { large, starts },
  };
}

function medianOf(rounds: Rounds, side: number, figure: keyof Figures): number | null {
  const values = rounds.flatMap((round) => round[side]?.[figure] ?? []);
  return values.length === 0 ? null : median(values);
}
