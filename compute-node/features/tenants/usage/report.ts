/** Adds up a tenant's steps over a range. A step belongs to the range in which it begins, so adjacent ranges add up. */
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { addCounts, NO_COUNTS, type RowCounts } from '../../../engine/api.ts';
import type { MeasuredSize } from '../../../timelines/listing/sizes.ts';
import type { UsageSummary } from '../../../timelines/listing/volume-list.ts';
import type { UsageRange } from './range.ts';
import { endOf, HOUR_MS, newerSize, type TenantKey, type UsageRow, type UsageStep } from './steps.ts';

export interface UsageTotal extends RowCounts {
  /** The size of the database at the end of the period, or null if none had been recorded by then. */
  readonly storageBytes: number | null;
}

/** RFC 3339 times. The period includes `from` and excludes `to`. */
export interface UsagePeriod {
  readonly from: string;
  readonly to: string;
}

/** `from` and `to` are the range that the total really covers. */
export interface TenantUsage extends UsagePeriod {
  readonly name: string;
  readonly tenantId: string;
  readonly isDropped: boolean;
  readonly total: UsageTotal;
}

export function periodOf({ fromHour, toHour }: UsageRange): UsagePeriod {
  const text = (hour: number): string => new Date(hour * HOUR_MS).toISOString();
  return { from: text(fromHour), to: text(toHour) };
}

export function usageIn(
  range: UsageRange,
  { name, tenantId }: TenantKey,
  steps: readonly UsageStep[],
  isDropped: boolean,
): TenantUsage {
  const roundUp = (hour: number): number => {
    const cut = steps.find((step) => step.hour < hour && hour < endOf(step));
    return cut === undefined ? hour : endOf(cut);
  };
  const covered = periodOf({ fromHour: roundUp(range.fromHour), toHour: roundUp(range.toHour) });
  const total = {
    ...countsIn(range, steps),
    storageBytes: isDropped && !existedIn(range, steps) ? null : bytesBefore(range.toHour, steps),
  };
  return { name, tenantId, isDropped, ...covered, total };
}

export function stepsIn(range: UsageRange, steps: readonly UsageStep[]): (UsagePeriod & UsageTotal)[] {
  let size: MeasuredSize | null = null;
  return steps.flatMap((step) => {
    size = newerSize(size, step.size);
    if (!beginsIn(range, step)) return [];
    const { rowsRead, rowsWritten, statements } = step;
    const period = periodOf({ fromHour: step.hour, toHour: endOf(step) });
    return { ...period, rowsRead, rowsWritten, statements, storageBytes: bytesOf(size) };
  });
}

/** A dropped tenant existed from its first step to its last. */
export function existedIn({ fromHour, toHour }: UsageRange, steps: readonly UsageStep[]): boolean {
  return steps.some(({ hour }) => hour < toHour) && steps.some(({ hour }) => hour >= fromHour);
}

export function summaryOf(month: UsageRange, row: UsageRow | undefined): UsageSummary {
  const steps = row?.steps ?? [];
  const storageBytes = bytesBefore(Number.POSITIVE_INFINITY, steps);
  return { storageBytes, lastUsedAtMs: row?.lastUsedAtMs || null, ...countsIn(month, steps) };
}

function beginsIn({ fromHour, toHour }: UsageRange, { hour }: UsageStep): boolean {
  return fromHour <= hour && hour < toHour;
}

function countsIn(range: UsageRange, steps: readonly UsageStep[]): RowCounts {
  return steps.filter((step) => beginsIn(range, step)).reduce(addCounts, NO_COUNTS);
}

function bytesBefore(toHour: number, steps: readonly UsageStep[]): number | null {
  return bytesOf(steps.map(({ hour, size }) => (hour < toHour ? size : null)).reduce(newerSize, null));
}

function bytesOf(size: MeasuredSize | null): number | null {
  return size && size.pages * PAGE_SIZE_BYTES;
}
