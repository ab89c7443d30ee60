/**
 * The state that this node reports to its peers. Each segment and register carries the number of its last
 * change, so that a peer receives only what it has not seen. Changes are not recorded as they happen; they
 * are detected by comparison before reporting.
 *
 * A segment is reported to the other members of its PG, and a register to the bootstrap nodes. The recipients
 * may include more nodes than need to remember the item, never fewer.
 */
import type { Lsn, NodeId } from '../../../src/log/lsn.ts';
import type { NodeContext } from '../segment/context.ts';
import { type MemoryItem, itemName, sameItem } from '../registers/memory-items.ts';
import type { Registers } from '../registers/acceptor.ts';
import type { Segment } from '../segment/segment.ts';

interface Entry {
  item: MemoryItem;
  change: number;
  /** The item's segment, or null for a register, which is reported to the bootstrap nodes. */
  segment: Segment | null;
  /** A new configuration counts as a change, because its new peers have not received the item. */
  configVersion: number;
}

export interface StateUpdate {
  readonly items: readonly MemoryItem[];
  /** The change number up to which the peer is current once it has these items. */
  readonly through: number;
}

export function segmentItem(segment: Segment): Extract<MemoryItem, { kind: 'segment' }> {
  const { volume, pg, promised } = segment;
  // The SCL can exceed the watermark if the store kept records that the journal lost. It is reported from now
  // on, so it counts as acknowledged.
  const watermark = Math.max(segment.scl, segment.watermark) as Lsn;
  return { kind: 'segment', volume, pg, watermark, promised, installed: segment.installedEpoch };
}

export class OwnState {
  readonly #entries = new Map<string, Entry>();
  /** Most of a node's thousands of registers are as they were at the last refresh. */
  readonly #notedStates = new Map<string, object>();
  #changes = 0;

  /** Number of the newest change. */
  get newest(): number {
    return this.#changes;
  }

  refresh(ctx: NodeContext, registers: Registers): void {
    for (const segment of ctx.segments.all()) {
      // A base has promised and acknowledged nothing.
      if (segment.left?.isBase !== true) this.#note(segmentItem(segment), segment);
    }
    for (const [key, state] of registers.states()) {
      // A lost value is part of the item, but not of the state.
      if (registers.lostOf(key) !== null) this.#notedStates.delete(key);
      else if (this.#notedStates.get(key) === state) continue;
      else this.#notedStates.set(key, state);
      this.#note(registers.itemOf(key), null);
    }
  }

  /** Returns at most `maxItems` items that changed after `change`, oldest first. */
  since(change: number, isFor: (segment: Segment | null) => boolean, maxItems: number): StateUpdate {
    const later = [...this.#entries.values()].filter(
      (entry) => entry.change > change && isFor(entry.segment),
    );
    later.sort((a, b) => a.change - b.change);
    const reported = later.slice(0, maxItems);
    const through = reported.length < later.length ? (reported.at(-1)?.change ?? change) : this.#changes;
    return { items: reported.map(({ item }) => item), through };
  }

  #note(item: MemoryItem, segment: Segment | null): void {
    const name = itemName(item);
    const known = this.#entries.get(name);
    const configVersion = segment?.configVersion ?? 0;
    if (known !== undefined && known.configVersion === configVersion && sameItem(known.item, item)) return;
    this.#changes += 1;
    this.#entries.set(name, { item, change: this.#changes, segment, configVersion });
  }
}

/** Returns the peers that must remember this segment: all others that may take part in its quorums. */
export function rememberingPeersOf(ctx: NodeContext, segment: Segment): readonly NodeId[] {
  const config = segment.manifest?.value.pgs.find(({ pg }) => pg === segment.pg);
  const nodes =
    config === undefined
      ? ctx.options.peers.map(({ nodeId }) => nodeId)
      : [...config.members, ...(config.proposed ?? [])];
  return nodes.filter((nodeId) => nodeId !== ctx.options.nodeId);
}
