/**
 * Before 0.6.0, the hard state had a *separate* key for each item that a node remembered of each peer: `peer/NODE/ITEM`.
 * The peer memory (recovery/peer-memory.ts) loads them, and replaces them with shared keys in the background.
 */
import { FieldReader } from '../../../src/base/field-reader.ts';
import { unpackStrict } from '../../../src/base/strict-msgpack.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { DurableOp } from '../api/effects.ts';
import { HARD_STATE } from '../api/keys.ts';
import { type ItemSubject, type MemoryItem, parseItemName, readItem } from '../registers/memory-items.ts';

export class SeparatePeerKeys {
  /** For each item's name, the peers that have such a key. */
  readonly #nodes = new Map<string, NodeId[]>();

  /** The names of the items that are not converted yet. */
  get names(): Iterable<string> {
    return this.#nodes.keys();
  }

  /** Reads the value of `peer/NODE/ITEM`. Returns null for an unknown kind of item. Throws CORRUPT. */
  load(node: NodeId, name: string, value: Uint8Array): MemoryItem | null {
    const subject = parseItemName(name);
    if (subject === null) return null;
    const item = decodeSeparateItem(subject, value);
    this.#nodes.set(name, [...(this.#nodes.get(name) ?? []), node]);
    return item;
  }

  /** Returns the operations that delete an item's keys. */
  drop(name: string): DurableOp[] {
    const nodes = this.#nodes.get(name) ?? [];
    this.#nodes.delete(name);
    return nodes.map((node) => ({
      kind: 'guard',
      key: `${HARD_STATE.peerPrefix}${node}/${name}`,
      value: null,
    }));
  }
}

export function decodeSeparateItem(subject: ItemSubject, value: Uint8Array): MemoryItem {
  return readItem(subject, new FieldReader('peer memory item', unpackStrict(value)));
}
