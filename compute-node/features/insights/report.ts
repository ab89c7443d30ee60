/** The insights for a time range, both as compute nodes exchange them and as merged into a report. */
import { OTHER_VOLUMES } from '../../monitoring/volume-series.ts';
import { type Insights, MINUTE_MS, SLOT_MS, type Slot } from './insights.ts';
import { SUMMED, type Sums, Totals, type TotalsJson } from './totals.ts';

export interface InsightsSpan {
  /** The volume's name, or null for all volumes. */
  readonly volume: string | null;
  /** The range in Unix milliseconds. Statement totals have a resolution of one minute. */
  readonly fromMs: number;
  readonly toMs: number;
}

export interface InsightsJson {
  readonly statements: readonly {
    readonly volume: string;
    readonly sql: string;
    readonly totals: TotalsJson;
  }[];
  readonly slots: readonly Slot[];
}

export interface StatementReport extends Sums {
  readonly volume: string;
  readonly sql: string;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
}

export interface InsightsReport {
  /** Present if a compute node did not respond, or the compute nodes could not be listed. */
  readonly isPartial?: true;
  /** The average number of active statements, by what they waited for. `at` is in Unix milliseconds. */
  readonly load: readonly {
    readonly at: number;
    readonly cpu: number;
    readonly storage: number;
    readonly lock: number;
    readonly quorum: number;
    readonly client: number;
    readonly model: number;
  }[];
  /** The statements by total time, highest first. */
  readonly statements: readonly StatementReport[];
  readonly metrics: readonly {
    readonly at: number;
    /** The commits per second. */
    readonly commits: number;
    /** The average time that a commit waited for its quorum, or null if there were no commits. */
    readonly ackMs: number | null;
    /** The fraction of page reads that needed no storage node, or null if there were no page reads. */
    readonly cacheHits: number | null;
    /** The fraction that the cache file served. It is part of `cacheHits`. */
    readonly fileHits: number | null;
  }[];
}

const MAX_STATEMENTS = 200;

export function insightsToJson(insights: Insights, { volume, fromMs, toMs }: InsightsSpan): InsightsJson {
  // Only a caller that may read all volumes gets the statements of the others.
  const wanted = insights
    .volumes()
    .filter(({ name }) => volume === null || (name === volume && name !== OTHER_VOLUMES));
  const found = wanted.map((one) => ({ name: one.name, ...one.between(fromMs, toMs) }));
  return {
    statements: found.flatMap(({ name, minutes }) => {
      const sums = new Map<string, Totals>();
      for (const minute of minutes) {
        for (const [sql, totals] of minute.totals) sumOf(sums, sql).addTotals(totals.json);
      }
      return [...sums].map(([sql, totals]) => ({ volume: name, sql, totals: totals.json }));
    }),
    slots: found.flatMap(({ slots }) => slots),
  };
}

export function reportOf(
  reported: readonly InsightsJson[],
  { fromMs, toMs }: Pick<InsightsSpan, 'fromMs' | 'toMs'>,
  nowMs: number,
): InsightsReport {
  const sums = new Map<string, Totals>();
  for (const { statements } of reported) {
    for (const { volume, sql, totals } of statements) sumOf(sums, `${volume} ${sql}`).addTotals(totals);
  }
  const statements = [...sums].map(([key, totals]): StatementReport => {
    const at = key.indexOf(' ');
    return {
      volume: key.slice(0, at),
      sql: key.slice(at + 1),
      ...(Object.fromEntries(SUMMED.map((name) => [name, totals[name]])) as unknown as Sums),
      p50Ms: totals.percentileMs(50),
      p95Ms: totals.percentileMs(95),
      p99Ms: totals.percentileMs(99),
    };
  });
  const slots = slotsOf(reported, fromMs, Math.min(toMs, nowMs));
  const lengthOf = ({ number }: Slot): number => Math.max(1_000, Math.min(SLOT_MS, nowMs - number * SLOT_MS));
  return {
    load: slots.map((slot) => {
      const length = lengthOf(slot);
      return {
        at: slot.number * SLOT_MS,
        cpu: slot.cpuMs / length,
        storage: slot.storageMs / length,
        lock: slot.lockMs / length,
        quorum: slot.quorumMs / length,
        client: slot.clientMs / length,
        model: slot.modelMs / length,
      };
    }),
    statements: statements.sort((a, b) => b.totalMs - a.totalMs).slice(0, MAX_STATEMENTS),
    metrics: slots.map((slot) => ({
      at: slot.number * SLOT_MS,
      commits: (1_000 * slot.commits) / lengthOf(slot),
      ackMs: slot.commits === 0 ? null : slot.commitWaitMs / slot.commits,
      cacheHits: slot.pagesRead === 0 ? null : Math.max(0, 1 - slot.pagesFetched / slot.pagesRead),
      fileHits: slot.pagesRead === 0 ? null : slot.pagesFromFile / slot.pagesRead,
    })),
  };
}

/** Returns every slot in the range, summed over all reports, including slots in which nothing ran. */
function slotsOf(reported: readonly InsightsJson[], fromMs: number, toMs: number): readonly Slot[] {
  const byNumber = new Map<number, Record<keyof Slot, number>>();
  const first = Math.floor(Math.max(fromMs, toMs - 61 * MINUTE_MS) / SLOT_MS);
  for (let number = first; number * SLOT_MS < toMs; number += 1) {
    byNumber.set(number, {
      number,
      ...{ cpuMs: 0, storageMs: 0, lockMs: 0, quorumMs: 0, clientMs: 0, modelMs: 0 },
      ...{ commits: 0, commitWaitMs: 0, pagesRead: 0, pagesFromFile: 0, pagesFetched: 0 },
    });
  }
  for (const slot of reported.flatMap(({ slots }) => slots)) {
    const sum = byNumber.get(slot.number);
    if (sum === undefined) continue;
    for (const name of Object.keys(slot) as (keyof Slot)[]) if (name !== 'number') sum[name] += slot[name];
  }
  return [...byNumber.values()];
}

function sumOf(sums: Map<string, Totals>, key: string): Totals {
  return sums.getOrInsertComputed(key, () => new Totals());
}
