/**
 * Limits the number of volumes by the *items*, segments and registers, that a node keeps in memory for itself or for
 * its peers. A full node refuses only the record with which every new volume begins. Existing volumes still get new
 * items, and can be dropped. Items share their memory with the records that segments hold, and come first.
 */
import { tryOr } from '../../../src/base/errors.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import type { RegisterAcceptRequest } from '../../../src/messages/registers.ts';
import { isNearItemLimit } from '../../../src/messages/status.ts';
import { decodeName } from '../../../src/register/codec.ts';
import { ITEM_BYTES, MEMORY_PER_HELD_BYTE } from '../api/limits.ts';
import { refusal } from '../api/refusals.ts';
import type { Registers } from '../registers/acceptor.ts';
import type { NodeContext } from '../segment/context.ts';
import { SegmentSum } from '../segment/segment-sum.ts';
import type { SegmentTable } from '../segment/segment-table.ts';
import type { PeerMemory } from './peer-memory.ts';

const WARNING_INTERVAL_MS = 3_600_000;
/** A segment's runs and pins count as further items, this many as one, beyond those that any volume may have. */
const LISTED_PER_ITEM = 12;
const USUALLY_LISTED = 64;

export class ItemLimit {
  readonly #registers: Registers;
  readonly #memory: PeerMemory;
  readonly #ofLongLists: SegmentSum;
  #warnAtMs = 0;

  constructor(registers: Registers, memory: PeerMemory, segments: SegmentTable) {
    this.#ofLongLists = new SegmentSum(
      segments,
      ({ runs, retention }) =>
        Math.floor(
          Math.max(0, runs.length + (retention?.pins.length ?? 0) - USUALLY_LISTED) / LISTED_PER_ITEM,
        ),
      { seesRecords: false },
    );
    this.#registers = registers;
    this.#memory = memory;
  }

  usage({ segments, limits }: NodeContext): { readonly items: number; readonly maxItems: number } {
    const items = Math.max(this.#memory.size, this.#registers.size + segments.size) + this.#ofLongLists.total;
    return { items, maxItems: limits.maxItems };
  }

  /** Returns the limit for records that the items leave. */
  heldLimitBytes(ctx: NodeContext): number {
    const { nodeHeldBytes, sharedBytes, maxItems } = ctx.limits;
    const itemsBytes = Math.min(maxItems, this.usage(ctx).items) * ITEM_BYTES;
    return Math.min(nodeHeldBytes, Math.floor((sharedBytes - itemsBytes) / MEMORY_PER_HELD_BYTE));
  }

  onTick(ctx: NodeContext): void {
    if (ctx.now.monotonicMs < this.#warnAtMs || !isNearItemLimit(this.usage(ctx))) return;
    this.#warnAtMs = ctx.now.monotonicMs + WARNING_INTERVAL_MS;
    ctx.log('warn', 'this node has memory for few further volumes, and refuses new ones at its limit', {
      ...this.usage(ctx),
      nextStep:
        'Drop volumes, or give the storage nodes more memory. To free the room of dropped volumes, keep one compute node running for 75 minutes.',
    });
  }

  whyRefused(ctx: NodeContext, { key, version, value }: RegisterAcceptRequest): Refusal | null {
    const { items, maxItems } = this.usage(ctx);
    if (items < maxItems || version !== 1 || !key.startsWith('volume/') || !isLiveRecord(value)) return null;
    // A record that any node has accepted may be committed, and its readers must be able to complete it.
    if (this.#registers.itemOf(key).acceptedBallot !== null || this.#memory.hasAccepted(key)) return null;
    return refusal(
      'TOO_MANY_VOLUMES',
      `storage node ${ctx.options.nodeId} has ${items} segments and registers, and memory for ${maxItems}`,
    );
  }
}

/** Returns whether the value is a record or a name that leads to a volume. */
export function isLiveRecord(value: Uint8Array): boolean {
  return tryOr(() => decodeName(value).volume !== null, false);
}
