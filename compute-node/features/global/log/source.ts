/**
 * Reads this region's log for one secondary region. It reads from the storage nodes, one bounded response at
 * a time, so a slow or absent region costs neither memory nor commit time.
 *
 * Invariants
 * 1. Only durable records are sent, and only if the requested start is a state in this volume's history.
 * 2. The GC horizon is held back only while the secondary region makes progress or has caught up.
 * 3. Nothing of an earlier tenure is sent beyond its fork.
 */
import { openingOf, runsAround } from '../../../../src/backup/states.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';
import {
  encodeHistoryRecords,
  type HistoryRecord,
  historyRecordBytes,
} from '../../../../src/log/history-records.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../../src/log/run.ts';
import { type DurableEnd, durableEndOf } from '../../../log/read/durable-end.ts';
import { HistoryPuller } from '../../../log/read/io/pull-history.ts';
import { READER_EXPIRY_MS } from '../../../log/write/io/floor-keeper.ts';
import type { RegionLink } from '../link/link.ts';
import { type Opening, type Pull, type RegionReply, ROLLED_BACK } from '../link/messages.ts';
import { hasShown, isSameData } from '../link/history.ts';
import type { CopyId } from '../link/roster.ts';
import { endOf, type GlobalLsn, indexOf, type StateWithData } from '../link/tenures.ts';
import { targetOf } from './backtrack-check.ts';
import { nextTenure, relayAfter } from './relay.ts';

/** A response stops growing once it has reached this size. The last read from storage may exceed it. */
const REPLY_BYTES = 4 * MIB;
const MAX_OPENINGS = 100;

export type Pulled = Partial<Pick<RegionReply, 'bytes' | 'openings' | 'gone'>>;

/** Returns the name under which a secondary region holds back the GC horizon. */
export function logReaderOf(copy: CopyId): string {
  return `secondary region ${copy}`;
}

export class LogSource {
  readonly #receiver: CopyId;
  readonly #reader: string;
  readonly #link: RegionLink;
  /** The puller of the previous response. It may already have records for the next one. */
  #puller: HistoryPuller | null = null;
  #heldLsn = -1;

  constructor(link: RegionLink, receiver: CopyId) {
    this.#receiver = receiver;
    this.#reader = logReaderOf(receiver);
    this.#link = link;
  }

  /** Resolves when there is a log after `lsn`, or after `timeoutMs`. */
  async waitBeyond(lsn: Lsn, timeoutMs: number): Promise<void> {
    const { log } = this.#link;
    const leave = log.onVdl(() => this.#link.notify());
    await this.#link.until(() => log.vdl !== lsn, timeoutMs).finally(leave);
  }

  async read({ after, data }: Pull): Promise<Pulled> {
    const { state } = this.#link;
    const index = indexOf(state, after);
    const fork = endOf(state, index);
    try {
      if (index >= 0 && after.copy === state.copy) return await this.#written(after, fork);
      if (fork === null) return { gone: ROLLED_BACK };
      return await this.#received({ ...after, data }, fork);
    } catch (error) {
      if (!isTidemarkError(error, 'GONE')) throw error;
      return { gone: "the commits that the copy lacks have left the primary region's history window" };
    }
  }

  /** Reads a tenure of this region. `fork` is null if it is the current one. */
  async #written(after: GlobalLsn, fork: StateWithData | null): Promise<Pulled> {
    const link = this.#link;
    const end = durableEndOf(link.log);
    if (!hasShown(end.manifest, end.lsn, after)) return { gone: ROLLED_BACK };
    const following = fork === null ? [] : [nextTenure(link, fork)];
    const lastLsn = fork?.lsn ?? end.lsn;
    const { run, records, isComplete } = await this.#records(end, after.lsn, lastLsn);
    if (fork === null) this.#dateLag(records);
    const bytes = encodeHistoryRecords(records);
    if (!isComplete) return { bytes };
    const openings = this.#openingsAfter(end, run).filter(({ lsn }) => lsn <= lastLsn);
    return { bytes, openings: openings.length > 0 ? openings : following };
  }

  #dateLag(records: readonly HistoryRecord[]): void {
    const micros = records.find(({ commitTimeMicros }) => commitTimeMicros > 0)?.commitTimeMicros;
    if (micros === undefined) return;
    const { wallMicros, monotonicMs } = this.#link.context.clock.now();
    this.#link.contact(this.#receiver).pulledCommitMs = monotonicMs - (wallMicros - micros) / 1_000;
  }

  /** Reads an earlier tenure of another region. */
  async #received(after: StateWithData, fork: StateWithData): Promise<Pulled> {
    const next = relayAfter(this.#link, after, fork);
    if (next.kind === 'gone') return { gone: next.reason };
    if (next.kind === 'opening') return { openings: [next.opening] };
    const { records } = await this.#records(durableEndOf(this.#link.log), next.afterLsn, next.throughLsn);
    const offset = after.lsn - next.afterLsn;
    return {
      bytes: encodeHistoryRecords(
        records.map((record) => ({ ...record, lsn: (record.lsn + offset) as Lsn })),
      ),
    };
  }

  /** Reads up to `lastLsn`, or to the end of the run. */
  async #records(
    end: DurableEnd,
    afterLsn: Lsn,
    lastLsn: Lsn,
  ): Promise<{ run: Run; records: HistoryRecord[]; isComplete: boolean }> {
    if (afterLsn > this.#heldLsn || afterLsn === end.lsn)
      this.#link.log.past.holdReadPoint(this.#reader, afterLsn, READER_EXPIRY_MS);
    this.#heldLsn = Math.max(this.#heldLsn, afterLsn);
    const run = runsAround(end.manifest.runs, afterLsn).run as Run;
    const { clients, links, clock, timers, directory } = this.#link.context;
    const options = {
      clients,
      clusterId: links.clusterId,
      clock,
      timers,
      lal: directory.cluster.constants.lal,
    };
    const puller =
      this.#puller?.coveredLsn === afterLsn ? this.#puller : new HistoryPuller(options, afterLsn);
    // A repeated request may run at the same time, and must not share the puller.
    this.#puller = null;
    const throughLsn = Math.min(lastStateOf(run) ?? lastLsn, lastLsn) as Lsn;
    const records: HistoryRecord[] = [];
    for (let bytes = 0; puller.coveredLsn < throughLsn && bytes < REPLY_BYTES;) {
      for (const record of await puller.pull(end, run, throughLsn)) {
        // A puller that is reused may have read ahead, beyond a fork that was unknown then.
        if (record.lsn <= throughLsn) records.push(record);
        bytes += historyRecordBytes(record);
      }
    }
    const isComplete = puller.coveredLsn >= throughLsn;
    if (!isComplete || run.lastLsn === null) this.#puller = puller;
    return { run, records, isComplete };
  }

  /** Returns the openings after `run`, up to the first run that has records or began with a backtrack. */
  #openingsAfter({ manifest }: DurableEnd, run: Run): Opening[] {
    const openings: Opening[] = [];
    let before = run;
    for (const next of manifest.runs.slice(manifest.runs.indexOf(run) + 1)) {
      const opening = openingOf(next);
      if (!isSameData(manifest, lastStateOf(before) as Lsn, opening.lsn))
        return [...openings, { ...opening, backtrack: targetOf(this.#link, opening.lsn) }];
      openings.push({ ...opening, backtrack: null });
      if (lastStateOf(next) !== opening.lsn || openings.length === MAX_OPENINGS) break;
      before = next;
    }
    return openings;
  }
}
