/**
 * Pulls the primary region's log, and submits each commit unchanged to the secondary region's own log. It sends the
 * next request while the previous commits become durable, and holds at most one response and one commit (commit-spool.ts).
 *
 * Invariants
 * 1. Only whole commits are submitted, and only those of the region with the same promotion number.
 * 2. Whenever LSNs skip in either region, an anchor is committed before the next commit (anchors.ts).
 * 3. A backtrack is committed as an anchor before it is repeated, so the next primary completes it.
 */
import type { State } from '../../../src/backup/piece.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { decodeHistoryRecords } from '../../../src/log/history-records.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { largeCommitAbandoned } from '../../engine/large-commit-source.ts';
import type { RegionLink } from '../link/link.ts';
import type { BacktrackTarget, Opening } from '../link/messages.ts';
import { isSource } from '../link/state.ts';
import { type Anchor, closedAt, type Position, positionOf, translate, withAnchor } from '../link/anchors.ts';
import { CommitSpool } from './commit-spool.ts';
import { pinTarget, showPosition } from './rewind.ts';

/** Between nearby regions, this pause lets a response carry several commits. */
const MIN_PULL_INTERVAL_MS = 20;
/** A response of several MiB can take long on a slow network, so the timeout doubles after each slow pull. */
const PULL_TIMEOUT_MS = 10_000;
const MAX_PULL_TIMEOUT_MS = 640_000;
/** How long to wait for a region that does not act as the primary region yet. */
const PARTNER_WAIT_MS = 1_000;

export class LogApplier {
  readonly #link: RegionLink;
  /** The last record received, or null if it must be derived from this region's log again. */
  #received: State | null = null;
  /** The records of a commit whose end has not arrived. */
  readonly #spool: CommitSpool;
  #timeoutMs = PULL_TIMEOUT_MS;
  #pulledAtMs = Number.NEGATIVE_INFINITY;

  constructor(link: RegionLink) {
    this.#link = link;
    this.#spool = new CommitSpool(link.context.spillsTo);
    link.log.onEnded(() => this.#spool.clear());
  }

  /** Pulls and applies one response. After a failure, the next call continues from the last submitted commit. */
  async step(): Promise<void> {
    const link = this.#link;
    if (link.state.stale !== null) return link.pause(PULL_TIMEOUT_MS);
    const after = this.#received ?? (await this.#resume());
    const { view, bytes, openings, gone } = await this.#pull(after);
    if (view.number !== link.state.number || !isSource(view.phase)) return link.pause(PARTNER_WAIT_MS);
    if (gone !== null) return this.#becomeStale(gone);
    this.#received = null;
    let received = after;
    for (const record of decodeHistoryRecords(bytes)) {
      if (record.lsn !== received.lsn + 1) await this.#skipTo({ ...received, lsn: (record.lsn - 1) as Lsn });
      received = { ...received, lsn: record.lsn };
      link.requireOpen();
      this.#spool.add(record);
      if (record.isCpl) await this.#submit();
    }
    for (const opening of openings) {
      if (opening.backtrack === null) await this.#skipTo(opening);
      else await this.#backtrack(opening, opening.backtrack);
      if (link.state.stale !== null) return;
      received = { lsn: opening.lsn, micros: opening.micros };
    }
    this.#received = received;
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
      const isOpenHere = context.volumes.opened().some((opened) => opened.log === log);
      if (isLarge && isOpenHere)
        context.volumes.end(name, largeCommitAbandoned(error)).catch(() => undefined);
      throw error;
    }
  }

  async #pull(after: State): ReturnType<RegionLink['callCopy']> {
    const link = this.#link;
    await link.until(() => link.hasOffer, this.#pulledAtMs + MIN_PULL_INTERVAL_MS - link.nowMs);
    this.#pulledAtMs = link.nowMs;
    try {
      return await link.callCopy({ kind: 'pull', after }, this.#timeoutMs);
    } finally {
      // If no other message arrived either, the network is down rather than slow, and a longer timeout is useless.
      const hadContact = link.nowMs - (link.heardAtMs ?? 0) < PULL_TIMEOUT_MS / 2;
      const isSlow = hadContact && link.nowMs - this.#pulledAtMs >= this.#timeoutMs / 2;
      this.#timeoutMs = isSlow ? Math.min(MAX_PULL_TIMEOUT_MS, 2 * this.#timeoutMs) : PULL_TIMEOUT_MS;
    }
  }

  /** Commits an anchor at the end of this region's log, and returns the corresponding state of the primary region. */
  async #resume(): Promise<State> {
    const link = this.#link;
    this.#spool.clear();
    await link.log.whenDurable(link.log.headLsn);
    await showPosition(link);
    const { other: lsn, micros } = this.#end();
    await this.#skipTo({ lsn, micros });
    this.#received = { lsn, micros };
    return this.#received;
  }

  /** Commits an anchor that pairs the end of this region's log with the given state of the primary region. */
  async #skipTo({ lsn, micros }: State): Promise<void> {
    const link = this.#link;
    await this.#append(() => ({ own: link.log.vdl, other: lsn, micros, length: null }));
    link.isAnchored = true;
    link.notify();
  }

  async #backtrack(opening: Opening, { lsn, yours }: BacktrackTarget): Promise<void> {
    const link = this.#link;
    await link.log.whenDurable(link.log.headLsn);
    const own = translate(closedAt(link.state.anchors, this.#end()), 'other', lsn) ?? yours;
    const missing = 'the primary region was backtracked to a point in time that the copy does not have';
    if (own === null) return this.#becomeStale(missing);
    try {
      await pinTarget(link, own);
    } catch (error) {
      if (!isTidemarkError(error, 'GONE')) throw error;
      return this.#becomeStale(missing);
    }
    // Until the backtrack is done, the volume's data does not match its last anchor, so it has no position.
    link.isAnchored = false;
    await this.#append(() => ({ own, other: opening.lsn, micros: opening.micros, length: 0 }));
    await this.#resume();
  }

  async #append(anchor: () => Anchor): Promise<void> {
    const link = this.#link;
    if (!this.#spool.isEmpty)
      throw new TidemarkError('CORRUPT', "the primary region's log skips inside a commit");
    await link.log.whenDurable(link.log.headLsn);
    await link.update(({ anchors }) => ({ anchors: withAnchor(closedAt(anchors, this.#end()), anchor()) }));
  }

  #end(): Position {
    const { state, log } = this.#link;
    return positionOf(state.anchors, log.past.manifest.runs, log.vdl);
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
