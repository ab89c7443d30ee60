/**
 * The writer's state for one protection group: the queued records, the sent boxcars, and the lanes to its six
 * segments (and to newcomers during a membership change). Batching happens here. The records that have
 * waited together form the next boxcar.
 *
 * Invariants
 * 1. Boxcars are sent in record order. Each is one contiguous part of the PG's backlink chain, encoded once.
 * 2. A boxcar is released only when it is on a quorum and every counted lane has acknowledged it.
 */
import { assert } from '../../../src/base/assert.ts';
import { encodeBoxcar, recordContext, recordSizeBytes } from '../../../src/log/codec.ts';
import type { Lsn, NodeId, PgIndex } from '../../../src/log/lsn.ts';
import type { RedoRecord } from '../../../src/log/record.ts';
import type { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import { BoxcarBuffer, type ClosedBoxcar } from './writer-buffer.ts';
import { Lane, type NodeLink } from './writer-lane.ts';
import type { WriterEpoch } from './writer-epoch.ts';
import type { WriterLimits } from './writer-types.ts';

/** The objects around a boxcar's bytes, which are most of the memory of a small one. */
const BOXCAR_OVERHEAD_BYTES = 512;

export class PgStream {
  readonly pg: PgIndex;
  /** The seed of the checksums of this PG's records. */
  readonly context: number;
  /** False until a manifest that names this PG is committed. Nothing is sent before then. */
  isCommitted: boolean;
  readonly buffer = new BoxcarBuffer();
  readonly #writerEpoch: WriterEpoch;
  #config: PgConfig;
  #ways: readonly Lane[];
  #pending: RedoRecord[] = [];
  #pendingBytes = 0;
  #pendingCpls = 0;
  /** The ordinal of the oldest boxcar that has not reached a quorum. */
  #hardening = 0;

  constructor(writerEpoch: WriterEpoch, config: PgConfig, nodes: readonly NodeLink[], isCommitted: boolean) {
    this.#writerEpoch = writerEpoch;
    this.#config = config;
    this.pg = config.pg;
    this.isCommitted = isCommitted;
    this.context = recordContext(writerEpoch.volume, config.pg, writerEpoch.epoch, writerEpoch.crc32);
    this.#ways = nodes.map((node) => this.#laneTo(node, 0));
  }

  get lanes(): readonly Lane[] {
    return this.#ways;
  }

  /** The PG's configuration version in the committed manifest. */
  get configVersion(): number {
    return this.#config.configVersion;
  }

  /**
   * Applies a newly committed configuration. Newcomers get a lane, departed nodes lose theirs, and every
   * segment must install it before it receives more records. Returns the departed nodes.
   */
  reconfigure(config: PgConfig, nodes: readonly NodeLink[]): readonly NodeLink[] {
    const before = this.#ways;
    this.#config = config;
    this.#ways = nodes.map((node) => this.laneOf(node.nodeId) ?? this.#laneTo(node, config.configVersion));
    for (const lane of this.#ways) lane.reinstall();
    const left = before.filter((lane) => !this.#ways.includes(lane));
    for (const lane of left) lane.leave();
    return left.map((lane) => lane.node);
  }

  #laneTo(node: NodeLink, countsFrom: number): Lane {
    const isMember = this.#config.members.includes(node.nodeId);
    return new Lane(node, this.pg, this.buffer, { countsFrom, isHydrated: isMember });
  }

  laneOf(node: NodeId): Lane | undefined {
    return this.lanes.find((lane) => lane.nodeId === node);
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  /** The number of MTRs that end in records not yet packed into a boxcar. */
  get pendingCommits(): number {
    return this.#pendingCpls;
  }

  /** Returns true if the pending records fill a boxcar. */
  hasFullBoxcar({ maxBoxcarBytes }: WriterLimits): boolean {
    return this.#pendingBytes >= maxBoxcarBytes;
  }

  /** The submitted bytes that are not on a quorum yet, whether pending or already in boxcars. */
  get hardeningBytes(): number {
    return this.#pendingBytes + this.buffer.bytesBetween(this.#hardening, this.buffer.end);
  }

  /** The memory of the boxcars that are on a quorum, and that another segment still lacks. */
  get laggingBytes(): number {
    const { base } = this.buffer;
    return this.buffer.bytesBetween(base, this.#hardening) + (this.#hardening - base) * BOXCAR_OVERHEAD_BYTES;
  }

  add(record: RedoRecord): void {
    this.#pending.push(record);
    this.#pendingBytes += recordSizeBytes(record);
    if (record.isCpl) this.#pendingCpls += 1;
  }

  /**
   * Packs pending records into as many boxcars as may be in flight. Each carries the current durable point.
   * Returns true if it made a boxcar.
   */
  closeBoxcar(limits: WriterLimits, point: { vdl: Lsn; tail: Lsn }, nowMs: number): boolean {
    if (this.#pending.length === 0) return false;
    assert(this.isCommitted, `records for PG ${this.pg} were sent before its manifest was committed`);
    let from = 0;
    while (from < this.#pending.length && this.#mayStart(limits)) {
      const to = this.#batchEnd(from, limits.maxBoxcarBytes);
      this.#push(this.#pending.slice(from, to), point, nowMs);
      from = to;
    }
    if (from === 0) return false;
    this.#pending = this.#pending.slice(from);
    for (const lane of this.lanes) lane.onBufferChanged();
    return true;
  }

  /**
   * Advances to a new PGCL. Returns the number of MTRs that end in the boxcars that have just reached a quorum, and when
   * the last of them was made, or null if there are none.
   */
  onPgcl(pgcl: Lsn): { readonly commits: number; readonly closedAtMs: number } | null {
    let commits = 0;
    let last: ClosedBoxcar | null = null;
    while (this.#hardening < this.buffer.end && this.buffer.at(this.#hardening).lastLsn <= pgcl) {
      last = this.buffer.at(this.#hardening);
      commits += last.commitCount;
      this.#hardening += 1;
    }
    return last && { commits, closedAtMs: last.closedAtMs };
  }

  /** Releases the boxcars that are no longer needed (invariant 2). */
  release(): void {
    let upTo = this.#hardening;
    for (const lane of this.lanes) if (lane.isCounted) upTo = Math.min(upTo, lane.ackedOrdinal);
    for (const lane of this.lanes) lane.beforeRelease(upTo);
    this.buffer.releaseBefore(upTo);
  }

  /**
   * Returns true if four other segments of each member set are ahead of this lane, so that the volume can
   * continue without it.
   */
  canSpare(lane: Lane, quorum: QuorumSet): boolean {
    const ahead = this.lanes.filter(
      (other) => other !== lane && other.isCounted && other.ackedOrdinal > lane.ackedOrdinal,
    );
    return quorum.isWriteQuorum((node) => ahead.some((other) => other.nodeId === node));
  }

  /** Returns true if another boxcar may be sent. Full boxcars may exceed `maxBoxcarsInFlight`, up to a byte limit. */
  #mayStart(limits: WriterLimits): boolean {
    const inFlight = this.buffer.end - this.#hardening;
    if (inFlight < limits.maxBoxcarsInFlight) return true;
    if (!this.hasFullBoxcar(limits)) return false;
    return this.buffer.bytesBetween(this.#hardening, this.buffer.end) < limits.maxInFlightBytesPerNode;
  }

  #batchEnd(from: number, maxBytes: number): number {
    let bytes = 0;
    let to = from;
    while (to < this.#pending.length) {
      const size = recordSizeBytes(this.#pending[to]!);
      if (to > from && bytes + size > maxBytes) break;
      bytes += size;
      to += 1;
    }
    return to;
  }

  #push(records: readonly RedoRecord[], point: { vdl: Lsn; tail: Lsn }, nowMs: number): void {
    const { clusterId, volume, epoch, crc32 } = this.#writerEpoch;
    const first = records[0];
    const last = records[records.length - 1];
    assert(first !== undefined && last !== undefined, 'a boxcar must not be empty');
    let commitCount = 0;
    for (const record of records) {
      this.#pendingBytes -= recordSizeBytes(record);
      if (record.isCpl) commitCount += 1;
    }
    this.#pendingCpls -= commitCount;
    this.buffer.push({
      firstLsn: first.lsn,
      lastLsn: last.lsn,
      recordCount: records.length,
      commitCount,
      closedAtMs: nowMs,
      request: {
        clusterId,
        volume,
        pg: this.pg,
        epoch,
        configVersion: this.#config.configVersion,
        vdl: point.vdl,
        tail: point.tail,
        boxcar: encodeBoxcar({ volume, pg: this.pg, birthEpoch: epoch, records }, crc32),
        recovery: false,
      },
    });
  }
}
