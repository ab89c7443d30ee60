/**
 * Reads the states that a volume has shown after a given one, oldest first: commits, openings and backtracks.
 * It reads only from the storage nodes, so it works on any compute node and anywhere in the history window.
 *
 * Invariants
 * 1. Nothing above the given durable end is read.
 * 2. A call that fails leaves the position unchanged, so it can be repeated.
 */
import type { State } from '../../../../src/backup/piece.ts';
import { openingOf, runsAround } from '../../../../src/backup/states.ts';
import type { Step } from '../../../../src/backup/steps.ts';
import { assert } from '../../../../src/base/assert.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { type HistoryRecord, historyRecordBytes } from '../../../../src/log/history-records.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../../src/log/run.ts';
import { type LsnStretch, seenOnlyBy } from '../../../../src/timeline/ancestry.ts';
import { ANY_TIME } from '../../../../src/timeline/resolve-point-in-time.ts';
import { runById, visiblePath } from '../../../../src/timeline/visibility.ts';
import { type DurableEnd, sclFor } from '../durable-end.ts';
import { changedPages } from './changed-pages.ts';
import { findCommit } from './find-commit.ts';
import { type HistoryOptions, HistoryPuller } from './pull-history.ts';

/** A larger commit is returned without its records. */
const MAX_COMMIT_BYTES = 4 * MIB;
/** The most records that one net step covers, unless they belong to one commit. */
const MAX_NET_RECORDS = 1_000_000;

export type LogAdvance =
  /** Consecutive commits with their records. */
  | { readonly kind: 'commits'; readonly steps: readonly Step[] }
  /** A new run that shows the same data as the state before it. */
  | { readonly kind: 'opening'; readonly state: State }
  /** A state that differs from the previous one at most in `pages`: a large commit, several, or a backtrack. */
  | {
      readonly kind: 'jump';
      readonly cause: 'write' | 'backtrack' | 'switch';
      /** The volume that the state belongs to after a switch, which this reader never returns. */
      readonly volume?: VolumeId;
      readonly state: State;
      readonly pages: ReadonlySet<PageNumber>;
    };

export class CommitReader {
  readonly #options: HistoryOptions;
  readonly #puller: HistoryPuller;
  #position: State;
  /** The records of a commit whose end has not been read yet. */
  #records: HistoryRecord[] = [];
  #recordBytes = 0;
  /** Replaces `#records` once that commit is too large. */
  #pages: Set<PageNumber> | null = null;

  constructor(options: HistoryOptions, after: State) {
    this.#options = options;
    this.#puller = new HistoryPuller(options, after.lsn);
    this.#position = after;
  }

  /** The last state that was returned. */
  get position(): State {
    return this.#position;
  }

  /**
   * Returns what follows the position, which must be below `end`. The result is empty in the middle of a large
   * commit. With `isNet`, consecutive commits are returned as one jump. Rejects with GONE, NO_QUORUM or CORRUPT.
   */
  async next(
    end: DurableEnd,
    isNet = false,
    maxNetRecords = MAX_NET_RECORDS,
  ): Promise<readonly LogAdvance[]> {
    const { run, next } = runsAround(end.manifest.runs, this.#position.lsn);
    assert(run !== undefined, 'a reader is positioned on a run');
    const throughLsn = Math.min(end.lsn, lastStateOf(run) ?? end.lsn) as Lsn;
    if (this.#puller.coveredLsn < throughLsn)
      return isNet ? this.#netStep(end, run, throughLsn, maxNetRecords) : this.#commits(end, run, throughLsn);
    if (this.#recordBytes > 0)
      throw new TidemarkError('CORRUPT', `the history has no commit that ends at LSN ${throughLsn}`);
    if (next !== undefined && openingOf(next).lsn <= end.lsn) return [await this.#enter(end, run, next)];
    // The end is an opening inside merged runs.
    return [this.#moveTo({ kind: 'opening', state: { ...this.#position, lsn: end.lsn } })];
  }

  async #commits(end: DurableEnd, run: Run, throughLsn: Lsn): Promise<readonly LogAdvance[]> {
    const advances: LogAdvance[] = [];
    let steps: Step[] = [];
    for (const record of await this.#puller.pull(end, run, throughLsn)) {
      this.#collect(record);
      if (!record.isCpl) continue;
      const state = { lsn: record.lsn, micros: record.commitTimeMicros };
      if (this.#pages === null) {
        if (steps.length === 0) advances.push({ kind: 'commits', steps });
        steps.push({ lsn: state.lsn, micros: state.micros, changes: this.#records });
      } else {
        advances.push({ kind: 'jump', cause: 'write', state, pages: this.#pages });
        steps = [];
      }
      this.#position = state;
      this.#records = [];
      this.#recordBytes = 0;
      this.#pages = null;
    }
    return advances;
  }

  #collect(record: HistoryRecord): void {
    if (this.#pages !== null) {
      this.#pages.add(record.page);
      return;
    }
    this.#records.push(record);
    this.#recordBytes += historyRecordBytes(record);
    if (this.#recordBytes <= MAX_COMMIT_BYTES) return;
    this.#pages = new Set(this.#records.map(({ page }) => page));
    this.#records = [];
  }

  async #netStep(
    end: DurableEnd,
    run: Run,
    throughLsn: Lsn,
    maxRecords: number,
  ): Promise<readonly LogAdvance[]> {
    const afterLsn = this.#position.lsn;
    for (const lsn of new Set([Math.min(throughLsn, afterLsn + maxRecords) as Lsn, throughLsn])) {
      const bounds = { run: run.id, throughLsn: lsn, throughMicros: ANY_TIME };
      const state = await findCommit(this.#options, end.manifest, bounds, (pg) => sclFor(end, run, pg, lsn));
      if (state === null || state.lsn <= afterLsn) continue;
      const stretch = { volume: end.manifest.volume, run: run.id, afterLsn, throughLsn: state.lsn };
      return [
        this.#moveTo({ kind: 'jump', cause: 'write', state, pages: await this.#changed(end, [stretch]) }),
      ];
    }
    // No commit was found. Reading the records shows whether the rest is a gap or a hole.
    return this.#commits(end, run, throughLsn);
  }

  async #enter(end: DurableEnd, run: Run, next: Run): Promise<LogAdvance> {
    const { runs, volume } = end.manifest;
    const state = openingOf(next);
    const before = visiblePath(runs, run.id, lastStateOf(run) ?? state.lsn, volume);
    const after = visiblePath(runs, next.id, state.lsn, volume);
    const stretches = [...seenOnlyBy(before, after), ...seenOnlyBy(after, before)];
    if (stretches.length === 0) return this.#moveTo({ kind: 'opening', state });
    return this.#moveTo({
      kind: 'jump',
      cause: 'backtrack',
      state,
      pages: await this.#changed(end, stretches),
    });
  }

  #changed(end: DurableEnd, stretches: readonly LsnStretch[]): Promise<ReadonlySet<PageNumber>> {
    return changedPages(this.#options, end.manifest, stretches, (pg, { run: id, throughLsn }) => {
      const run = runById(end.manifest.runs, id);
      return run === null ? throughLsn : sclFor(end, run, pg, throughLsn);
    });
  }

  #moveTo(advance: Exclude<LogAdvance, { kind: 'commits' }>): LogAdvance {
    this.#position = advance.state;
    this.#puller.seek(advance.state.lsn);
    return advance;
  }
}
