/**
 * What this node remembers about its peers, in case one returns with an old disk image or an empty disk: its
 * highest incarnation, and its promises and acknowledgements per segment and register (memory-items.ts). Each
 * item has its own hard-state key, so a change rewrites only that item. Changes are written in batches after
 * a short delay.
 *
 * Invariants
 * 1. A report from an earlier incarnation, or from one that lost state, never reduces what is remembered.
 * 2. The memory serves only as evidence about the peer, never as a source of values.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { incarnationCounter } from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { Recollection } from '../../../src/messages/memory.ts';
import type { DurableOp } from '../api/effects.ts';
import { HARD_STATE, parseSegmentName } from '../api/keys.ts';
import {
  type MemoryItem,
  contradicts,
  decodeItem,
  encodeItem,
  itemName,
  merged,
  sameItem,
} from '../registers/memory-items.ts';
import { isRegisterKey } from '../registers/acceptor.ts';
import { decodeText, encodeText } from '../api/values.ts';

/** These limits bound what peers can make this node store. They are far above any real cluster's needs. */
const MAX_PEERS = 1_000;
const MAX_ITEMS_PER_PEER = 100_000;
/** An item takes about 70 bytes. */
export const MAX_ITEMS_PER_MESSAGE = 4_000;

interface Peer {
  incarnation: string;
  readonly items: Map<string, MemoryItem>;
}

/** Returns a message's segment and register items as one list, skipping invalid register keys. */
export function itemsOf(message: Pick<Recollection, 'segments' | 'registers'>): readonly MemoryItem[] {
  return [
    ...message.segments.map((segment): MemoryItem => ({ kind: 'segment', ...segment })),
    ...message.registers
      .filter(({ key }) => isRegisterKey(key))
      .map((register): MemoryItem => ({ kind: 'register', ...register })),
  ];
}

export function splitItems(items: readonly MemoryItem[]): Pick<Recollection, 'segments' | 'registers'> {
  return {
    segments: items.filter((item) => item.kind === 'segment'),
    registers: items.filter((item) => item.kind === 'register'),
  };
}

export class PeerMemory {
  readonly #peers = new Map<NodeId, Peer>();
  /** The hard-state keys changed since the last write, with their values. */
  readonly #changed = new Map<string, Uint8Array>();

  /**
   * Loads the memory from the hard state. Unreadable values are skipped, as other peers remember them too.
   */
  load(hardState: ReadonlyMap<string, Uint8Array>): void {
    for (const [key, value] of hardState) {
      if (!key.startsWith(HARD_STATE.peerPrefix)) continue;
      const [nodeId = '', ...name] = key.slice(HARD_STATE.peerPrefix.length).split('/');
      const peer = this.#peerOf(nodeId as NodeId);
      if (peer === null) continue;
      if (name.length === 0) peer.incarnation = decodeText(value);
      else loadItem(peer, name.join('/'), value);
    }
  }

  /** Records a report from `node`. Returns whatever is remembered beyond that report, or null if nothing. */
  take(node: NodeId, incarnation: string, items: readonly MemoryItem[]): Recollection | null {
    const peer = this.#peerOf(node);
    if (peer === null) return null;
    const order = incarnationCounter(incarnation) - incarnationCounter(peer.incarnation);
    if (order > 0) {
      peer.incarnation = incarnation;
      this.#changed.set(`${HARD_STATE.peerPrefix}${node}`, encodeText(incarnation));
    }
    const more: MemoryItem[] = [];
    for (const item of items) {
      const name = itemName(item);
      const known = peer.items.get(name);
      if (known === undefined && peer.items.size >= MAX_ITEMS_PER_PEER) continue;
      if (known !== undefined && contradicts(known, item)) more.push(known);
      const next = merged(known, item);
      if (known !== undefined && sameItem(known, next)) continue;
      peer.items.set(name, next);
      this.#changed.set(`${HARD_STATE.peerPrefix}${node}/${name}`, encodeItem(next));
    }
    if (more.length === 0 && order >= 0) return null;
    return { ...splitItems(more), incarnation: peer.incarnation, after: '', through: '', done: false };
  }

  /** Returns one page of the items remembered about `node`. */
  recall(node: NodeId, after: string): Recollection {
    const peer = this.#peers.get(node);
    const names = [...(peer?.items.keys() ?? [])].filter((name) => name > after).sort();
    const page = names.slice(0, MAX_ITEMS_PER_MESSAGE);
    const items = page.map((name) => peer?.items.get(name) as MemoryItem);
    return {
      ...splitItems(items),
      incarnation: peer?.incarnation ?? '',
      after,
      through: page.at(-1) ?? after,
      done: page.length === names.length,
    };
  }

  /** Counts the peers whose state for this segment is remembered. A newcomer needs these before it counts. */
  countOf(segmentName: string): number {
    let count = 0;
    for (const { items } of this.#peers.values()) if (items.has(`segment/${segmentName}`)) count += 1;
    return count;
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0;
  }

  takeChanges(): DurableOp[] {
    const ops = [...this.#changed].map(([key, value]): DurableOp => ({ kind: 'guard', key, value }));
    this.#changed.clear();
    return ops;
  }

  #peerOf(node: NodeId): Peer | null {
    const known = this.#peers.get(node);
    if (known !== undefined) return known;
    if (this.#peers.size >= MAX_PEERS) return null;
    const peer: Peer = { incarnation: '', items: new Map() };
    this.#peers.set(node, peer);
    return peer;
  }
}

function loadItem(peer: Peer, name: string, value: Uint8Array): void {
  const slash = name.indexOf('/');
  const rest = name.slice(slash + 1);
  try {
    if (name.startsWith('segment/')) {
      const segment = parseSegmentName(rest);
      if (segment !== null) peer.items.set(name, decodeItem({ kind: 'segment', ...segment }, value));
    } else if (name.startsWith('register/')) {
      peer.items.set(name, decodeItem({ kind: 'register', key: rest }, value));
    }
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
  }
}
