/**
 * Decides when the engine must wait before it submits more: too much data awaits a quorum, the VDL has
 * stalled, storage nodes are behind with coalescing, or their disks are nearly full.
 *
 * Invariant: no LSN is allocated above the settled LSN + LAL. Room for the largest legal MTR is reserved under the LAL, so that a
 * transaction that has begun is not refused.
 */
import { assert } from '../../../src/base/assert.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { DiskSpace } from '../../../src/messages/status.ts';
import type { WriteObstacle } from '../write-obstacle.ts';
import { overloaded, tooManyRecords } from './writer-errors.ts';
import type { Lane } from './writer-lane.ts';
import { quorumObstacle, freeSpaceObstacle } from './writer-obstacles.ts';
import { Throttle } from './pacing/throttle.ts';
import type { WriterParts } from './writer-parts.ts';
import type { NodeHardening } from './writer-types.ts';
import { FreeSpace } from './pacing/free-space.ts';

/** If the engine ignores backpressure, MTRs are refused beyond this multiple of `maxHardeningBytes`. */
const HARD_BOUND_FACTOR = 16;
/**
 * A span also slows down for a single segment whose backlog is between these multiples of `maxBacklogBytes`. Over
 * minutes at full speed, even a slightly slower node would fill its memory. One that falls further behind at the
 * slow pace is stuck, and is left behind.
 */
const LAGGING_FACTOR = 2;
const STUCK_FACTOR = 4;

export class Pressure {
  readonly #parts: WriterParts;
  readonly #lal: number;
  readonly #nodeHardening: NodeHardening | null;
  readonly #throttle: Throttle;
  readonly #freeSpace = new FreeSpace();
  /** The time since which the settled LSN has been stuck below the head, or null if everything is durable. */
  #waitingSinceMs: number | null = null;
  #isStalled = false;

  constructor(parts: WriterParts, lal: number, nodeHardening: NodeHardening | null) {
    this.#nodeHardening = nodeHardening;
    this.#parts = parts;
    this.#lal = lal;
    this.#throttle = new Throttle(parts.limits.pacedBytesPerSecond, () => this.#isOutrunningANode);
  }

  get isHolding(): boolean {
    const { limits, nodes, tracker } = this.#parts;
    return (
      this.#isStalled ||
      this.#throttle.isHolding ||
      this.#freeSpace.isOut ||
      tracker.outstandingRecords > this.#lal / 2 ||
      this.#hardeningBytes > limits.maxHardeningBytes ||
      this.#isNodeFull ||
      nodes.isBacklogged
    );
  }

  /** Only a writer with records in flight waits for the node's budget, so its own acknowledgements end the wait. */
  get #isNodeFull(): boolean {
    const node = this.#nodeHardening;
    return node !== null && node.usedBytes > node.limitBytes && this.#hardeningBytes > 0;
  }

  /** The known reason why records are not becoming durable, or null. */
  get obstacle(): WriteObstacle | null {
    const { isOut, isPersistent, shortages } = this.#freeSpace;
    return isOut
      ? freeSpaceObstacle(shortages, isPersistent)
      : quorumObstacle(this.#parts.nodes.all, shortages);
  }

  /** True if each PG has a write quorum of nodes that are connected and at worst overloaded. A stall then ends by itself. */
  get hasWillingQuorum(): boolean {
    const { manifests, nodes, sending } = this.#parts;
    const isWilling = (node: NodeId): boolean => nodes.get(node)?.isWilling === true;
    return (
      !this.#freeSpace.isOut &&
      sending.streams.every(({ pg }) => manifests.quorumOf(pg).isWriteQuorum(isWilling))
    );
  }

  /** The most records that can be submitted at once. */
  get maxRecords(): number {
    return Math.floor(this.#lal / 2);
  }

  /** Throws TOO_LARGE or OVERLOADED if `count` records cannot be accepted now. */
  check(count: number): void {
    if (count > this.maxRecords) throw tooManyRecords(count, this.maxRecords);
    const { limits, tracker } = this.#parts;
    const isPastLal = tracker.outstandingRecords + count > this.#lal;
    const isPastBound = this.#hardeningBytes > HARD_BOUND_FACTOR * limits.maxHardeningBytes && this.isHolding;
    if (isPastLal || isPastBound) throw overloaded(tracker.outstandingRecords);
  }

  onTaken(bytes: number, nowMs: number): void {
    const { outstandingRecords } = this.#parts.tracker;
    assert(outstandingRecords <= this.#lal, `the head is ${outstandingRecords} records past VDL`);
    this.#throttle.onTaken(bytes);
    this.#waitingSinceMs ??= nowMs;
  }

  /** Resets the stall timer after the settled LSN has advanced. */
  onSettled(nowMs: number): void {
    this.#isStalled = false;
    this.#waitingSinceMs = this.#parts.tracker.outstandingRecords > 0 ? nowMs : null;
  }

  onTick(nowMs: number): void {
    this.#throttle.onTick(nowMs);
    if (this.#freeSpace.isOut) this.#updateFreeSpace(nowMs);
    const { stallMs } = this.#parts.limits;
    this.#isStalled = this.#waitingSinceMs !== null && nowMs - this.#waitingSinceMs >= stallMs;
  }

  /** Records the disk state from a node's heartbeat response. */
  onSpace(node: NodeId, shortage: DiskSpace | null, nowMs: number): void {
    this.#freeSpace.note(node, shortage);
    this.#updateFreeSpace(nowMs);
  }

  /** Forgets the disk state of a disconnected node. */
  onNodeDown(node: NodeId): void {
    this.#freeSpace.note(node, null);
  }

  /** Records how much of its log the lane's segment has not coalesced yet. */
  onBacklog(lane: Lane, bytes: number): void {
    lane.backlogBytes = bytes;
    const { limits, manifests, sending, tracker } = this.#parts;
    const lags = ({ node, backlogBytes }: Lane): boolean =>
      node.isUp &&
      backlogBytes > LAGGING_FACTOR * limits.maxBacklogBytes &&
      backlogBytes <= STUCK_FACTOR * limits.maxBacklogBytes;
    const waitsForSlowest = tracker.isInsideSpan && sending.streamOf(lane).lanes.some(lags);
    const keepsUp = (node: NodeId): boolean => {
      const other = sending.streamOf(lane).laneOf(node);
      return other !== undefined && other.backlogBytes <= limits.maxBacklogBytes;
    };
    const pg = lane.pgIndex;
    this.#throttle.note(pg, waitsForSlowest || !manifests.quorumOf(pg).isWriteQuorum(keepsUp));
  }

  /**
   * True if a span is halfway to dropping a node from the live set. Catching up from its peers would cost the
   * cluster more than waiting for it. A node that is dropped even at the slow pace is not waited for again.
   */
  get #isOutrunningANode(): boolean {
    const { limits, nodes, sending, tracker } = this.#parts;
    if (!tracker.isInsideSpan) return false;
    const allowedBytes = limits.maxUnackedBytesPerNode / 2 - sending.hardeningBytes;
    for (const link of nodes.all)
      if (link.isWilling && !link.isLeftBehind && link.unackedBytes > allowedBytes) return true;
    return false;
  }

  get #hardeningBytes(): number {
    return this.#parts.sending.hardeningBytes + this.#parts.held.sizeBytes;
  }

  #updateFreeSpace(nowMs: number): void {
    const { manifests, sending } = this.#parts;
    this.#freeSpace.update(
      sending.streams.map(({ pg }) => manifests.quorumOf(pg)),
      nowMs,
    );
  }
}
