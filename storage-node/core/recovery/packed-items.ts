/**
 * Packs the items of a recollection. Five peers remember nearly the same about a starting node, so the node decodes
 * only the packs that it has not seen. An item's name decides whether a pack ends with it. A difference between two
 * peers therefore changes one pack, and does not shift the later ones.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { FieldReader } from '../../../src/base/field-reader.ts';
import { decodeText, encodeText } from '../api/values.ts';
import { isRegisterKey } from '../registers/acceptor.ts';
import { type MemoryItem, itemFields, itemName, parseItemName, readItem } from '../registers/memory-items.ts';

const MEAN_ITEMS_PER_PACK = 31;
const FNV_PRIME = 16_777_619;
const MAX_NAME_CHARS = 128;
const SEGMENT_NAME_FORM = /^segment\/[0-9A-Za-z_-]{1,64}\/\d{1,9}$/;

/** A pack is JSON, because its text also serves as the key under which it is recognised. */
export function packItems(items: readonly MemoryItem[]): Uint8Array[] {
  const packs: Uint8Array[] = [];
  let rows: unknown[] = [];
  for (const item of items) {
    const name = itemName(item);
    rows.push([name, ...itemFields(item)]);
    if (!endsPack(name) && item !== items.at(-1)) continue;
    packs.push(encodeText(JSON.stringify(rows)));
    rows = [];
  }
  return packs;
}

export class ItemUnpacker {
  readonly #seen = new Set<string>();

  /** Returns the pack's items, or none if it has returned them before. Throws CORRUPT if it is malformed. */
  newItemsOf(pack: Uint8Array): readonly MemoryItem[] {
    const text = decodeText(pack);
    if (this.#seen.has(text)) return [];
    const items = rowsOf(text).map(readRow);
    this.#seen.add(text);
    return items.filter((item) => item.kind === 'segment' || isRegisterKey(item.key));
  }

  clear(): void {
    this.#seen.clear();
  }
}

function endsPack(name: string): boolean {
  let hash = 0;
  for (let at = 0; at < name.length; at += 1) hash = Math.imul(hash ^ name.charCodeAt(at), FNV_PRIME);
  return hash % MEAN_ITEMS_PER_PACK === 0;
}

function rowsOf(text: string): readonly unknown[] {
  try {
    const rows: unknown = JSON.parse(text);
    if (Array.isArray(rows)) return rows;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  throw new TidemarkError('CORRUPT', 'a pack of peer memory items is not a JSON array');
}

function readRow(row: unknown): MemoryItem {
  const fields = new FieldReader('packed peer memory item', row);
  const name = fields.string('name', MAX_NAME_CHARS);
  const subject = parseItemName(name);
  if (subject === null || (subject.kind === 'segment' && !SEGMENT_NAME_FORM.test(name)))
    throw new TidemarkError('CORRUPT', `invalid peer memory item ${JSON.stringify(name)}`);
  return readItem(subject, fields);
}
