/** Runs a data set's bulk operations. The sides take turns at each operation, while the others are idle. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { inTurn } from '../pairs.ts';
import type { SuiteContext } from '../suite.ts';
import type { Cost } from './cost-meter.ts';
import {
  type DataSet,
  expectSame,
  type Operation,
  type Rehearsal,
  rehearse,
  type Source,
  writeSource,
} from './data-set.ts';
import { type Measured, progressOf } from './operations-report.ts';
import { PostgresSide } from './postgres-side.ts';
import type { Side } from './side.ts';
import { MB, releasesOf, requireScratch, roundsOf, StoredVolume } from './stored-volume.ts';
import { clusterFor, TidemarkSide } from './tidemark-side.ts';

/** Each side has six copies, and keeps every version that a write leaves, some of them uncompressed. */
const DISK_FACTOR = { ofImport: 8, ofWrite: 8 };
/** One restart is too short to compare. */
const RESTARTS = 3;

export async function measureOperations(
  context: SuiteContext,
  set: DataSet,
  chosen: readonly Operation[],
  bytes: number,
): Promise<Measured> {
  const needsImport = chosen.some(({ kind }) => kind !== 'restore');
  const operations = set.operations.filter(
    (operation) => chosen.includes(operation) || (operation.kind === 'import' && needsImport),
  );
  const writes = operations.filter(({ kind }) => kind === 'write' || kind === 'restore').length;
  const systems = releasesOf(context).length + (context.peers === 'none' ? 0 : 1);
  await requireScratch(context, bytes * systems * (DISK_FACTOR.ofImport + writes * DISK_FACTOR.ofWrite));
  context.say(`Writing ${bytes / MB} MB of ${set.about}, and running the statements in plain SQLite…`);
  const source = await writeSource(set, join(context.scratch, 'source.sqlite'), bytes);
  const rehearsal = await rehearse(source, operations);
  const rounds: Measured['rounds'][number][] = [];
  for (let round = 0; round < roundsOf(context); round += 1) {
    const postgres = await PostgresSide.open(context, source);
    const found = await StoredVolume.withEach(context, clusterFor(source), (volumes) => {
      const sides = volumes.map((volume) => new TidemarkSide(context, volume, source));
      const all = postgres === null ? sides : [...sides, postgres];
      return takeTurns(context, inTurn<Side>(all, round), source, operations, rehearsal).then((costs) =>
        all.map((side) => ({ name: side.name, costs: costs.get(side)! })),
      );
    });
    await postgres?.dropTables();
    rounds.push(found);
  }
  rmSync(source.path);
  return { source, operations, plans: rehearsal.plans, rounds };
}

async function takeTurns(
  { say }: SuiteContext,
  sides: readonly Side[],
  source: Source,
  operations: readonly Operation[],
  rehearsal: Rehearsal,
): Promise<ReadonlyMap<Side, Record<string, Cost>>> {
  const costs = new Map(sides.map((side) => [side, {} as Record<string, Cost>]));
  const runAll = async (some: readonly Operation[]): Promise<void> => {
    for (const [i, operation] of some.entries()) {
      const isCacheCold = some[i - 1]?.kind !== 'write';
      for (const side of inTurn(sides, i)) {
        say(`${source.set.name}/${operation.name} in ${side.name}…`);
        if (operation.kind === 'write' && isCacheCold) await warmUp(side, source);
        const cost = await perform(side, operation, rehearsal);
        say(`  ${progressOf(cost, source, rehearsal.plans.get(operation.name))}`);
        costs.get(side)![operation.name] = cost;
      }
    }
  };
  const onImport = operations.filter(({ kind }) => kind !== 'restore');
  if (onImport.length > 0) {
    await Promise.all(sides.map(({ meter }) => meter.settle(1)));
    await runAll(onImport);
    say("Comparing the results with plain SQLite's…");
    await Promise.all(sides.map((side) => side.verify(rehearsal.final)));
    await Promise.all(sides.map(({ meter }) => meter.settle(1)));
  }
  await runAll(operations.filter(({ kind }) => kind === 'restore'));
  return costs;
}

/** Fills the cache, so that the first write does not pay for a cold scan. */
async function warmUp(side: Side, { set }: Source): Promise<void> {
  await side.run([{ sql: set.scan }]);
  await side.meter.settle(1);
}

async function perform(side: Side, { kind, name }: Operation, rehearsal: Rehearsal): Promise<Cost> {
  switch (kind) {
    case 'import':
      return side.import();
    case 'restore':
      return side.restore(rehearsal.imported);
    case 'refill':
      return side.refill();
    case 'restart':
      return measureRestart(side);
    case 'read':
    case 'write':
      break;
    default:
      return kind satisfies never;
  }
  const { setUp, statements, results } = rehearsal.plans.get(name)!;
  const work = async (): Promise<void> => {
    for (const [i, found] of (await side.run(statements)).entries())
      expectSame(`${name} in ${side.name}`, found, results[i]);
  };
  if (setUp !== undefined) await side.measureWrite(() => side.run([{ sql: setUp }]));
  if (kind === 'write') return side.measureWrite(work);
  await side.emptyCaches();
  await side.meter.settle(1);
  return side.meter.measure(work, 0);
}

/** Returns the median by wall time. */
async function measureRestart(side: Side): Promise<Cost> {
  const costs: Cost[] = [];
  for (let i = 0; i < RESTARTS; i += 1) costs.push(await side.meter.measure(() => side.restart(), 1));
  return costs.toSorted((a, b) => a.wallMs - b.wallMs)[Math.floor(RESTARTS / 2)]!;
}
