/**
 * Defines which registers hold a tenant's usage, and how much detail they keep. The hash and the numbers of registers
 * are part of the stored format.
 */
import { KIB, MAX_REGISTER_BYTES } from '../../../../src/base/limits.ts';
import { bytesOfRows, type PackedUsageRow, packRow, type UsageLedger, unpackRow } from './codec.ts';
import {
  asMonth,
  coarsen,
  DAY_HOURS,
  HOUR_MS,
  hourOf,
  keptFrom,
  mergeRows,
  type TenantKey,
  type UsageDetail,
  type UsageRow,
} from './steps.ts';

export const INBOXES: readonly number[] = Array.from({ length: 16 }, (_, inbox) => inbox);
/**
 * The number of ledgers of each kind. Each is a multiple of the number of inboxes, so one inbox feeds a ledger. The
 * `month` ledgers repeat the current month's totals, so that lists need not read the history.
 */
export const LEDGERS = { history: 256, month: 64 } as const;
export type LedgerKind = keyof typeof LEDGERS;

const KEPT_DAYS = 400;
/** A ledger is rewritten every hour, so above this size it keeps less detail. */
const PREFERRED_BYTES = 64 * KIB;
const MAX_ROWS_BYTES = MAX_REGISTER_BYTES - KIB;
/** A history ledger keeps the first of these with which it fits. */
const DETAILS: readonly (UsageDetail & { readonly maxBytes: number })[] = [
  { hourlyDays: 40, dailyDays: KEPT_DAYS, keptDays: KEPT_DAYS, maxBytes: PREFERRED_BYTES },
  { hourlyDays: 2, dailyDays: KEPT_DAYS, keptDays: KEPT_DAYS, maxBytes: PREFERRED_BYTES },
  { hourlyDays: 2, dailyDays: 40, keptDays: KEPT_DAYS, maxBytes: MAX_ROWS_BYTES },
  ...[KEPT_DAYS, 200, 100, 40, 0].map((keptDays) => ({
    hourlyDays: 0,
    dailyDays: 0,
    keptDays,
    maxBytes: MAX_ROWS_BYTES,
  })),
];
const THIS_MONTH: UsageDetail = { hourlyDays: 0, dailyDays: 0, keptDays: 1 };
/** A fold ages a ledger by at most this, so that a jump of all clocks does not expire its history. */
const MAX_AGING_HOURS = 2 * DAY_HOURS;

/** What a fold needs to know about the cluster. It must be read after the rows were frozen. */
export interface FoldFacts {
  readonly nowMs: number;
  exists(tenant: TenantKey): boolean;
}

export function inboxOf(name: string): number {
  return hashOf(name) % INBOXES.length;
}

export function ledgerOf(kind: LedgerKind, name: string): number {
  return hashOf(name) % LEDGERS[kind];
}

export function ledgersOf(kind: LedgerKind, inbox: number): number[] {
  return Array.from({ length: LEDGERS[kind] / INBOXES.length }, (_, i) => inbox + i * INBOXES.length);
}

/** Returns the ledger's next contents. `isCut` is true if usage had to expire early to make them fit. */
export function foldInto(
  kind: LedgerKind,
  ledger: UsageLedger,
  added: readonly PackedUsageRow[],
  { nowMs, exists }: FoldFacts,
): Omit<UsageLedger, 'generation'> & { readonly isCut: boolean } {
  const nowHour = hourOf(nowMs);
  const agedHour = ledger.generation === 0 ? nowHour : Math.min(nowHour, ledger.agedHour + MAX_AGING_HOURS);
  const merged = [...mergeRows([...ledger.rows, ...added].map(unpackRow)).values()];
  const pack = (row: UsageRow, detail: UsageDetail): PackedUsageRow =>
    packRow({
      ...row,
      // A time from a clock that was ahead would hide all later uses.
      lastUsedAtMs: row.lastUsedAtMs > nowMs + HOUR_MS ? nowMs : row.lastUsedAtMs,
      steps: coarsen(kind === 'month' ? row.steps.map(asMonth) : row.steps, agedHour, detail),
    });
  for (const detail of kind === 'history' ? DETAILS : []) {
    const firstHour = keptFrom(agedHour, detail);
    const rows = merged
      .filter((row) => exists(row) || row.steps.some(({ hour }) => hour >= firstHour))
      .map((row) => pack(row, detail));
    if (bytesOfRows(rows) <= detail.maxBytes) return { agedHour, rows, isCut: detail.keptDays < KEPT_DAYS };
  }
  const rows = merged.filter(exists).map((row) => pack(row, THIS_MONTH));
  return { agedHour, rows, isCut: kind === 'history' };
}

/** FNV-1a, with the better mixed high half folded into the low one. */
function hashOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i += 1) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return (hash ^ (hash >>> 16)) >>> 0;
}
