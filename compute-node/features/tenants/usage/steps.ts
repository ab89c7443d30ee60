/**
 * The arithmetic of usage. A tenant's usage is a sorted list of steps, each an hour, a day or a month of UTC. Periods
 * in which nothing happened have no step. Times are whole hours since the Unix epoch.
 */
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { addCounts, NO_COUNTS, type RowCounts } from '../../../engine/api.ts';
import type { MeasuredSize } from '../../../timelines/listing/sizes.ts';

export const HOUR_MS = 3_600_000;
export const DAY_HOURS = 24;

/** A tenant's LSNs rise across backtracks, resets and switches, so they order its sizes without a clock. */
export interface UsageStep extends RowCounts {
  readonly hour: number;
  readonly hours: number;
  /** The last size that was measured in the step. */
  readonly size: MeasuredSize | null;
}

export interface TenantKey {
  readonly name: string;
  readonly tenantId: VolumeId;
}

export interface UsageRow extends TenantKey {
  /** The time of the last statement, or 0. */
  readonly lastUsedAtMs: number;
  /** One of the PURPOSE_MARKS, or absent for a user's own volume. */
  readonly purposeMark?: number | undefined;
  readonly steps: readonly UsageStep[];
}

/** For how many days hours and days stay apart, and for how many days usage is kept at all. */
export interface UsageDetail {
  readonly hourlyDays: number;
  readonly dailyDays: number;
  readonly keptDays: number;
}

export function keyOf({ name, tenantId }: TenantKey): string {
  return `${name} ${tenantId}`;
}

export function hourOf(timeMs: number): number {
  return Math.max(0, Math.floor(timeMs / HOUR_MS));
}

/** Returns the first hour of the month that contains `hour`, or of the month `later` months after it. */
export function monthOf(hour: number, later = 0): number {
  const date = new Date(hour * HOUR_MS);
  return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + later) / HOUR_MS;
}

export function endOf({ hour, hours }: UsageStep): number {
  return hour + hours;
}

/** Returns a row without counts, which says that the tenant existed in that hour. */
export function sizeRow({ name, tenantId }: TenantKey, hour: number, size: MeasuredSize | null): UsageRow {
  return { name, tenantId, lastUsedAtMs: 0, steps: [{ hour, hours: 1, size, ...NO_COUNTS }] };
}

export function newerSize(a: MeasuredSize | null, b: MeasuredSize | null): MeasuredSize | null {
  return a === null || (b !== null && b.lsn > a.lsn) ? b : a;
}

/** Adds up the rows of each tenant, and returns them by `keyOf`. */
export function mergeRows(
  rows: Iterable<UsageRow>,
  into = new Map<string, UsageRow>(),
): Map<string, UsageRow> {
  for (const row of rows) {
    const key = keyOf(row);
    const known = into.get(key);
    if (known === undefined) into.set(key, row);
    else {
      const lastUsedAtMs = Math.max(known.lastUsedAtMs, row.lastUsedAtMs);
      const purposeMark = Math.max(known.purposeMark ?? 0, row.purposeMark ?? 0) || undefined;
      into.set(key, { ...row, lastUsedAtMs, purposeMark, steps: mergeSteps([...known.steps, ...row.steps]) });
    }
  }
  return into;
}

/** Returns the hour before which usage has expired. Only whole months expire. */
export function keptFrom(nowHour: number, { keptDays }: UsageDetail): number {
  return monthOf(nowHour - keptDays * DAY_HOURS);
}

/** Joins old steps into days and months. Of the expired steps, only the last size remains. */
export function coarsen(steps: readonly UsageStep[], nowHour: number, detail: UsageDetail): UsageStep[] {
  const hourlyFrom = dayOf(nowHour - detail.hourlyDays * DAY_HOURS);
  const dailyFrom = monthOf(nowHour - detail.dailyDays * DAY_HOURS);
  const firstHour = keptFrom(nowHour, detail);
  return mergeSteps(
    steps.map((step) => {
      if (step.hour < firstHour) return { ...step, ...NO_COUNTS, hour: firstHour - 1, hours: 1 };
      if (step.hour < dailyFrom) return asMonth(step);
      const isOldHour = step.hour < hourlyFrom && step.hours === 1;
      return isOldHour ? { ...step, hour: dayOf(step.hour), hours: DAY_HOURS } : step;
    }),
  );
}

export function asMonth(step: UsageStep): UsageStep {
  const hour = monthOf(step.hour);
  return { ...step, hour, hours: monthOf(hour, 1) - hour };
}

function dayOf(hour: number): number {
  return Math.floor(hour / DAY_HOURS) * DAY_HOURS;
}

/** Sorts the steps, and adds each to the one that contains it, if any. */
function mergeSteps(steps: UsageStep[]): UsageStep[] {
  const merged: UsageStep[] = [];
  for (const step of steps.sort((a, b) => a.hour - b.hour || b.hours - a.hours)) {
    const last = merged.at(-1);
    if (last === undefined || step.hour >= endOf(last)) merged.push(step);
    else
      merged[merged.length - 1] = {
        ...last,
        ...addCounts(last, step),
        size: newerSize(last.size, step.size),
      };
  }
  return merged;
}
