/**
 * Packs a list of a register value, so that a change at the end of a long list costs little more than in a short one. Each item becomes a
 * row of differences from the item before it: a mask of the fields that are not 0 or empty and of the negative ones, and then
 * those fields without their signs.
 * The rows form independent blocks. A process remembers the full blocks that it has seen, so it encodes and decodes only the
 * new ones, and all versions of a value share their items.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { FieldReader } from '../base/field-reader.ts';
import { packStrict, unpackStrict } from '../base/strict-msgpack.ts';
import { sameBytes } from './bytes.ts';

const BLOCK_ITEMS = 128;
/** A field's bit for a negative number lies this far above its bit for presence. */
const SIGN_SHIFT = 12;
/** The most decoded blocks that a process remembers of each kind of list. */
const MAX_KNOWN_BLOCKS = 128;
/** A block begins with its first item in full, so these bytes nearly always identify it. */
const KEY_BYTES = 64;

/** Reads the fields of one row in order. */
export interface Row {
  number(): number;
  text(maxChars: number): string;
  check(condition: boolean, problem: string): void;
}

export interface RowFormat<Item> {
  readonly what: string;
  /** `before` is null for the first item of a block. */
  toRow(item: Item, before: Item | null): readonly (number | string)[];
  fromRow(row: Row, before: Item | null): Item;
}

interface Block<Item> {
  readonly bytes: Uint8Array;
  readonly items: readonly Item[];
}

export class PackedList<Item extends object> {
  readonly #format: RowFormat<Item>;
  readonly #byBytes = new BoundedMap<string, Block<Item>>(MAX_KNOWN_BLOCKS);
  readonly #byFirstItem = new WeakMap<Item, Block<Item>>();

  constructor(format: RowFormat<Item>) {
    this.#format = format;
  }

  pack(items: readonly Item[]): Uint8Array[] {
    const blocks: Uint8Array[] = [];
    for (let from = 0; from < items.length; from += BLOCK_ITEMS) {
      const known = this.#byFirstItem.get(items[from] as Item);
      const isSame = known?.items.every((item, index) => item === items[from + index]) === true;
      blocks.push(isSame ? known.bytes : this.#encode(items.slice(from, from + BLOCK_ITEMS)));
    }
    return blocks;
  }

  /** Reads the next field, which `pack` has made. Throws CORRUPT. */
  read(fields: FieldReader): Item[] {
    const blocks = fields.list(this.#format.what, (element, what) => {
      const bytes = new FieldReader(what, [element]).bytes('block');
      const key: string = Reflect.apply(String.fromCharCode, null, bytes.subarray(0, KEY_BYTES));
      const known = this.#byBytes.get(key);
      const block = known !== undefined && sameBytes(known.bytes, bytes) ? known : this.#decode(bytes, what);
      if (block.items.length === BLOCK_ITEMS) this.#remember(key, block);
      return block.items;
    });
    return ([] as Item[]).concat(...blocks);
  }

  #remember(key: string, block: Block<Item>): void {
    this.#byBytes.set(key, block);
    this.#byFirstItem.set(block.items[0] as Item, block);
  }

  #encode(items: readonly Item[]): Uint8Array {
    const fields: (number | string)[] = [items.length];
    for (const [index, item] of items.entries()) {
      const maskAt = fields.push(0) - 1;
      let mask = 0;
      for (const [bit, field] of this.#format.toRow(item, items[index - 1] ?? null).entries()) {
        if (field === 0 || field === '') continue;
        const isNegative = typeof field === 'number' && field < 0;
        mask |= (1 << bit) | (Number(isNegative) << (bit + SIGN_SHIFT));
        fields.push(isNegative ? -field : field);
      }
      fields[maskAt] = mask;
    }
    return packStrict(fields);
  }

  #decode(bytes: Uint8Array, what: string): Block<Item> {
    const fields = new FieldReader(what, unpackStrict(bytes));
    let mask = 0;
    let bit = 0;
    const isPresent = (): boolean => (mask >> bit++) % 2 === 1;
    const row: Row = {
      number: () => {
        const sign = (mask >> (bit + SIGN_SHIFT)) % 2 === 1 ? -1 : 1;
        return isPresent() ? sign * fields.int('number', 1) : 0;
      },
      text: (maxChars) => (isPresent() ? fields.string('text', maxChars) : ''),
      check: (condition, problem) => fields.check(condition, problem),
    };
    const items: Item[] = [];
    for (let left = fields.int('length', 1, BLOCK_ITEMS); left > 0; left -= 1) {
      mask = fields.int('mask', 0, 2 ** (2 * SIGN_SHIFT) - 1);
      bit = 0;
      items.push(this.#format.fromRow(row, items.at(-1) ?? null));
    }
    fields.end();
    return { bytes: new Uint8Array(bytes), items };
  }
}
