/**
 * Pulls the primary region's log, and submits each commit unchanged to the secondary region's own log. It sends the
 * next request while the previous commits become durable, and holds at most one response and one commit (commit-spool.ts).
 *
 * Invariants
 * 1. Only whole commits are submitted, and only from a region in the same tenure (puller.ts).
 * 2. Whenever LSNs skip in either region, an anchor is committed before the next commit (anchors.ts).
 * 3. A backtrack is committed as an anchor before it is repeated, so the next primary completes it.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { decodeHistoryRecords } from '../../../../src/log/history-records.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { largeCommitAbandoned } from '../../../../src/base/deposed.ts';
import type { RegionLink } from '../link/link.ts';
import { type BacktrackTarget, EMPTY_REPLY } from '../link/messages.ts';
import { globalLsnOf } from '../link/anchors.ts';
import { anchoredAt, lastPosition, lsnShowing } from '../link/global-lsns.ts';
import { type GlobalLsn, UNKNOWN_MICROS } from '../link/tenures.ts';
import { CommitSpool } from './commit-spool.ts';
import { LogPuller } from './puller.ts';
import { pinSameData, showPosition } from './rewind.ts';

/** How long to wait for a change of roles while there is nothing to pull. */
const REST_MS = 1_000;

export class LogApplier {
  readonly #link: RegionLink;
  /** The last record received, or null if it must be derived from this region's log again. */
  #received: GlobalLsn | null = null;
  /** The records of a commit whose end has not arrived. */
  readonly #spool: CommitSpool;
  readonly #puller: LogPuller;

  constructor(link: RegionLink) {
    this.#link = link;
    this.#puller = new LogPuller(link);
    this.#spool = new CommitSpool(link.context.spillsTo);
    link.log.onEnded(() => this.#spool.clear());
  }

  /** Pulls and applies one response. After a failure, the next call continues from the last submitted commit. */
  async step(): Promise<void> {
    const link = this.#link;
    if (link.state.stale !== null) return this.#rest();
    const after = this.#received ?? (await this.#resume());
    const reply = await this.#puller.pull(after);
    if (reply === null) return this.#rest();
    const { bytes, openings, gone } = { ...EMPTY_REPLY, ...reply };
    if (gone !== null) return this.#becomeStale(gone);
    this.#received = null;
    let received = after;
    for (const record of decodeHistoryRecords(bytes)) {
      if (record.lsn !== received.lsn + 1) {
        // The gap separates the parts of a merged run.
        received = { ...received, micros: UNKNOWN_MICROS };
        await this.#skipTo({ ...received, lsn: (record.lsn - 1) as Lsn });
      }
      received = { ...received, lsn: record.lsn };
      link.requireOpen();
      this.#spool.add(record);
      if (record.isCpl) await this.#submit();
    }
    for (const { copy = received.copy, lsn, micros, backtrack } of openings) {
      received = { copy, lsn, micros };
      if (backtrack === null) await this.#skipTo(received);
      else await this.#backtrack(received, backtrack);
      if (link.state.stale !== null) return;
    }
    this.#received = received;
  }

  /** Resolves once the volume's end is durable and matches its anchors. It stays there until the next `step`. */
  async settle(): Promise<void> {
    const link = this.#link;
    this.#received = null;
    this.#spool.clear();
    await link.log.whenDurable(link.log.headLsn);
    await showPosition(link);
  }

  async #rest(): Promise<void> {
    await this.#link.until(() => this.#link.successor !== null, REST_MS);
  }

  async #submit(): Promise<void> {
    const link = this.#link;
    const { log, name, context } = link;
    while (!log.writable) await log.whenWritable(context.commitTimeoutMs);
    link.requireOpen();
    const { isLarge } = this.#spool;
    try {
      await this.#spool.submitTo(log);
    } catch (error) {
      const isOpenHere = context.volumes.stateOf(name).volume?.log === log;
      if (isLarge && isOpenHere) context.volumes.end(log, largeCommitAbandoned(error)).catch(() => undefined);
      throw error;
    }
  }

  /** Commits an anchor at the end of this region's log, and returns the corresponding global LSN. */
  async #resume(): Promise<GlobalLsn> {
    await this.settle();
    const end = globalLsnOf(lastPosition(this.#link));
    await this.#skipTo(end);
    this.#received = end;
    return end;
  }

  /** Commits an anchor that pairs the end of this region's log with the given state. */
  async #skipTo(state: GlobalLsn): Promise<void> {
    const link = this.#link;
    await this.#append(null, state);
    link.isAnchored = true;
    link.notify();
  }

  async #backtrack(opening: GlobalLsn, target: BacktrackTarget): Promise<void> {
    const link = this.#link;
    await link.log.whenDurable(link.log.headLsn);
    const own = lsnShowing(link, target.data);
    if (own === link.log.vdl) return this.#skipTo(opening);
    const missing = 'the primary region was backtracked to a point in time that the copy does not have';
    const pinned = own === null ? null : await pinSameData(link, own);
    if (pinned === null) return this.#becomeStale(missing);
    // Until the backtrack is done, the volume's data does not match its last anchor, so it has no position.
    link.isAnchored = false;
    await this.#append(pinned, opening);
    await this.#resume();
  }

  async #append(target: Lsn | null, state: GlobalLsn): Promise<void> {
    const link = this.#link;
    if (!this.#spool.isEmpty)
      throw new TidemarkError('CORRUPT', "the primary region's log skips inside a commit");
    await link.log.whenDurable(link.log.headLsn);
    await link.update(() => ({ anchors: anchoredAt(link, target, state) }));
  }

  async #becomeStale(stale: string): Promise<void> {
    const { context, name } = this.#link;
    await this.#link.update(() => ({ stale }));
    context.logger.log('warn', 'replication has stopped; see `tidemark global status`', {
      name,
      reason: stale,
    });
  }
}
