/** Keeps the result of one tool call within its limits, and says what was left out. */
import { KIB } from '../../../src/base/limits.ts';

export interface ResultLimits {
  /** The most items in one list. */
  readonly maxRows: number;
  /** The most bytes of JSON in a result. */
  readonly maxBytes: number;
}

/** The space for the notes about cuts, and for the fields of a result that are outside its lists. */
const RESERVED_BYTES = KIB;
export const MIN_RESULT_BYTES = 4 * KIB;
/** The characters that remain of a long text in an item that does not fit whole. */
const START_CHARS = 200;

export class Budget {
  readonly #limits: ResultLimits;
  /** The lists that have refused an item. They refuse all later ones, so that no list has a gap. */
  readonly #closed = new Set<unknown[]>();
  readonly #notes = new Set<string>();
  #usedBytes = RESERVED_BYTES;

  constructor(limits: ResultLimits) {
    this.#limits = limits;
  }

  /** The sentences that say what was left out, or false if the result is whole. */
  get cut(): string | false {
    return this.#notes.size > 0 && [...this.#notes].join(' ');
  }

  note(sentence: string): void {
    this.#notes.add(sentence);
  }

  /**
   * Appends an item, with its long texts shortened if only that makes it fit. Returns false if it is left out.
   * The item may fill the result only up to `share` of its limit, which keeps space for more important lists.
   */
  add(list: unknown[], item: unknown, share = 1): boolean {
    if (this.#closed.has(list)) return false;
    const { maxRows, maxBytes } = this.#limits;
    if (list.length >= maxRows) return this.#close(list, `A list ends at the limit of ${maxRows} rows.`);
    if (this.#append(list, item, share)) return true;
    if (!this.#append(list, JSON.parse(JSON.stringify(item, shorten)), share))
      return this.#close(list, `A list ends early to keep the result within ${maxBytes} bytes.`);
    this.note(`Long values are shortened to their "start" to keep the result within ${maxBytes} bytes.`);
    return true;
  }

  /** Appends the result of a statement, and returns the list for its rows, or null if it is left out. */
  addTable(list: unknown[], head: object): unknown[] | null {
    if (!this.add(list, { ...head, rows: [] })) return null;
    return (list.at(-1) as { readonly rows: unknown[] }).rows;
  }

  #append(list: unknown[], item: unknown, share: number): boolean {
    const usedBytes = this.#usedBytes + Buffer.byteLength(`${JSON.stringify(item)},`);
    if (usedBytes > this.#limits.maxBytes * share) return false;
    this.#usedBytes = usedBytes;
    list.push(item);
    return true;
  }

  #close(list: unknown[], sentence: string): false {
    this.#closed.add(list);
    this.note(sentence);
    return false;
  }
}

function shorten(key: string, value: unknown): unknown {
  if (typeof value !== 'string' || value.length <= START_CHARS) return value;
  return {
    // The cut may fall inside a surrogate pair.
    start: value.slice(0, START_CHARS).replace(/\p{Surrogate}$/u, ''),
    totalBytes: Buffer.byteLength(value, key === 'blob' ? 'base64' : 'utf8'),
  };
}
