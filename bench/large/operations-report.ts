/** Turns the costs of a data set's operations into a table, and into targets that compare two releases. */
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import type { ServerUse } from '../process-io.ts';
import { metric } from '../report.ts';
import type { SuiteOutcome } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';
import { type Cost, cpuMsOf, type Role } from './cost-meter.ts';
import type { Operation, Plan, Rehearsal, Source } from './data-set.ts';
import type { Refill } from './side.ts';
import { KEPT_RATIO, MB } from './stored-volume.ts';

export interface Measured {
  readonly source: Source;
  readonly operations: readonly Operation[];
  readonly plans: Rehearsal['plans'];
  /** Each round has this release first, and then the other one if there is one. Costs are by operation. */
  readonly rounds: readonly (readonly {
    readonly name: string;
    readonly costs: Readonly<Record<string, Cost | Refill>>;
  }[])[];
}

const NOTE = `Pairs are compute + storage; for PostgreSQL, primary + standbys. CPU time includes deferred work, and seconds do not.
Memory is the peak of the largest process: resident, and in brackets without mapped files. Disk space is that of six copies, without journals.
The gain is the other's CPU time divided by this release's. For a restart it compares seconds, and for a refill the seconds of copying, in brackets.
Every result equals plain SQLite's.`;

export function outcomeOf(measured: Measured, beside: string | null): SuiteOutcome {
  const { source, operations, plans, rounds } = measured;
  const { set, sizeBytes } = source;
  const names = rounds[0]!.map(({ name }) => name);
  const costsOf = (side: number, { name }: Operation): readonly Cost[] =>
    rounds.map((round) => round[side]!.costs[name]!);
  const judged = (side: number, operation: Operation): number | null => {
    const values = costsOf(side, operation).flatMap((cost) => judgedOf(operation, cost) ?? []);
    return values.length === 0 ? null : median(values);
  };
  const gainOver = (side: number, operation: Operation): number | null =>
    ratio(judged(side, operation), judged(0, operation));

  const rows = operations.flatMap((operation) => {
    const plan = plans.get(operation.name);
    const { unit, count } = divisorOf(source, plan);
    const ofSides = names.map((name, side) => [
      `  ${name}`,
      ...cellsOf(costsOf(side, operation), count),
      side === 0 ? '' : (gainOver(side, operation)?.toFixed(2) ?? ''),
    ]);
    const plain = plan && [
      '  plain SQLite',
      perUnit(cpuMsOf(plan.cost) / count),
      '',
      seconds(plan.cost.wallMs),
    ];
    return [[`${operation.title}, per ${unit}`], ...ofSides, ...(plain === undefined ? [] : [plain])];
  });

  const other = beside ?? 'another release';
  const ofGoals = operations.flatMap((operation): Target[] => {
    const { goal, kind, name } = operation;
    const gain = beside === null ? null : gainOver(1, operation);
    const what = `${kind === 'restart' || kind === 'refill' ? 'wall' : 'CPU'} time of ${set.name}/${name}`;
    if (goal === 'kept') return [atMost(`${what}, relative to ${other}`, KEPT_RATIO, '×', ratio(1, gain))];
    return goal === undefined ? [] : [atLeast(`gain in ${what} over ${other}`, goal, '×', gain)];
  });
  const peakOf = (side: number, role: Role): number =>
    median(
      rounds.map((round) => Math.max(...Object.values(round[side]!.costs).map((c) => c[role].heapBytes))),
    );
  const ofMemory = (['compute', 'storage'] as const).map((role) =>
    atMost(
      `peak memory of a ${role} process in ${set.name}, relative to ${other}`,
      KEPT_RATIO,
      '×',
      beside === null ? null : ratio(peakOf(0, role), peakOf(1, role)),
    ),
  );

  const head = [
    '',
    'CPU ms',
    'of which',
    'seconds',
    'MB written',
    'MB on disk',
    'compute, MiB',
    'storage, MiB',
    'gain',
  ];
  const divisors = Object.fromEntries(
    operations.map(({ name }) => [name, divisorOf(source, plans.get(name))]),
  );
  return {
    tables: [
      {
        title: `${(sizeBytes / MB).toFixed(0)} MB of ${set.about}`,
        head,
        rows: rows.map((row) => head.map((_, i) => row[i] ?? '')),
        note: NOTE,
      },
    ],
    targets: [...ofGoals, ...ofMemory],
    results: { [set.name]: { sizeBytes, divisors, rounds } },
  };
}

export function progressOf(cost: Cost, source: Source, plan: Plan | undefined): string {
  const { unit, count } = divisorOf(source, plan);
  const [cpu, parts, wall, written, disk] = cellsOf([cost], count);
  return `${wall} s, and ${seconds(cost.deferredMs)} s of deferred work; ${cpu} CPU ms per ${unit} (${parts}); ${written} MB written, ${disk} MB on disk.`;
}

/** Returns the figure by which releases are compared. */
function judgedOf({ kind }: Operation, cost: Cost): number | null {
  if (kind === 'restart') return cost.wallMs;
  if (kind === 'refill') return copyMsOf(cost);
  return cost.isComplete ? cpuMsOf(cost) : null;
}

function copyMsOf(cost: Cost | Refill): number | null {
  return 'copyMs' in cost ? cost.copyMs : null;
}

function divisorOf({ sizeBytes }: Source, plan: Plan | undefined): NonNullable<Plan['per']> {
  return plan?.per ?? { unit: 'MB', count: sizeBytes / MB };
}

/** Each cell has the median of the rounds. */
function cellsOf(costs: readonly Cost[], count: number): readonly string[] {
  const of = (figure: (cost: Cost) => number): number => median(costs.map(figure));
  const pair = (field: keyof ServerUse, show: (value: number) => string): string =>
    `${show(of(({ compute }) => compute[field]))}+${show(of(({ storage }) => storage[field]))}`;
  const memory = (role: Role): string =>
    `${mebibytes(of((cost) => cost[role].residentBytes))} (${mebibytes(of((cost) => cost[role].heapBytes))})`;
  const copiesMs = costs.flatMap((cost) => copyMsOf(cost) ?? []);
  return [
    (costs.every(({ isComplete }) => isComplete) ? '' : '>') + perUnit(of(cpuMsOf) / count),
    pair('cpuMs', (ms) => perUnit(ms / count)),
    seconds(of(({ wallMs }) => wallMs)) + (copiesMs.length === 0 ? '' : ` (${seconds(median(copiesMs))})`),
    pair('writtenBytes', megabytes),
    megabytes(of(({ diskBytes }) => diskBytes)),
    memory('compute'),
    memory('storage'),
  ];
}

function perUnit(ms: number): string {
  return metric(ms >= 10 ? Math.round(ms) : ms);
}

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(2);
}

function megabytes(bytes: number): string {
  return (bytes / MB).toFixed(0);
}

function mebibytes(bytes: number): string {
  return (bytes / MIB).toFixed(0);
}
