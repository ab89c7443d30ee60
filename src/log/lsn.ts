/**
 * Defines log sequence numbers and the other branded ids used with them. LSNs are positive safe integers, and
 * `NO_LSN` (0) precedes the first. Each takeover skips LAL = 10^7 LSNs, so 2^53 allows 900 million takeovers
 * of one volume.
 */
import { assertValue } from '../base/assert.ts';
import type { Brand } from '../base/brand.ts';

export type Lsn = Brand<number, 'Lsn'>;
/** 1-based page number, as SQLite counts. */
export type PageNumber = Brand<number, 'PageNumber'>;
/** 0-based index of a protection group within its volume. */
export type PgIndex = Brand<number, 'PgIndex'>;
export type RunId = Brand<number, 'RunId'>;
/** A volume id is 16 random lower-case base-32 characters and is never reused. */
export type VolumeId = Brand<string, 'VolumeId'>;
/** The operator chooses a node id, such as `az1-a`. It is stable across restarts. */
export type NodeId = Brand<string, 'NodeId'>;

export const NO_LSN = 0 as Lsn;

export function toLsn(value: number): Lsn {
  assertValue(Number.isSafeInteger(value) && value >= 0, `not an LSN: ${value}`);
  return value as Lsn;
}

export function toPageNumber(value: number): PageNumber {
  assertValue(Number.isInteger(value) && value >= 1 && value <= 0xffff_fffe, `not a page number: ${value}`);
  return value as PageNumber;
}

export function toPgIndex(value: number): PgIndex {
  assertValue(Number.isInteger(value) && value >= 0, `not a PG index: ${value}`);
  return value as PgIndex;
}

export function toRunId(value: number): RunId {
  assertValue(Number.isInteger(value) && value >= 0, `not a run id: ${value}`);
  return value as RunId;
}

/** The protection group that holds `page` in a volume whose PGs have `pgPages` pages each. */
export function pgOfPage(page: PageNumber, pgPages: number): PgIndex {
  return Math.floor((page - 1) / pgPages) as PgIndex;
}
