/** A scrub checks stored pages for corruption. */
import type { Refusal } from './refusal.ts';

export interface ScrubRequest {
  readonly clusterId: string;
  /** If false, the node only reports progress. */
  readonly start: boolean;
  /** A volume id, or empty for all volumes. */
  readonly onlyVolume: string;
}

/** The start of each finding that concerns the node's log. The counters cover only pages. */
export const LOG_FINDING = 'the log of';

export interface ScrubReply {
  readonly running: boolean;
  /** The counters describe the running scrub, or the last one if none is running. */
  readonly checkedPages: number;
  readonly totalPages: number;
  /** Progress through the store's files. */
  readonly checkedBytes: number;
  readonly totalBytes: number;
  readonly damagedPages: number;
  /** The number of page ranges on which peers disagree, with too few matching to identify the right copy. */
  readonly unequalRanges: number;
  /** The number of suspect pages that currently await repair. */
  readonly pagesInDoubt: number;
  /** `startedMicros` is 0 if no scrub has run since startup. `finishedMicros` is 0 while one runs. */
  readonly startedMicros: number;
  readonly finishedMicros: number;
  readonly findings: readonly string[];
  readonly refusal: Refusal | null;
}
