/** Limits the size of a result row. A row is copied several times on its way to the client, outside the memory budget. */
import { hasMemoryFor, scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { KIB, MIB, sizeText } from '../../../../src/base/limits.ts';
import { failure } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** A row of this size needs no checks. */
export const SMALL_ROW_BYTES = 64 * KIB;
/** What a value counts as in a batch's output, besides its length. */
export const VALUE_BYTES = 16;
const ROWS_PER_BUDGET = 8;
/** A row may have this size whatever the budget is, unless the process has little memory. */
const USUAL_ROW_BYTES = 64 * MIB;
/** The memory that the copies take for each byte of a value. One character can double the size of a text. */
const COPIES = { blob: 8, text: 12 };
/** JSON writes a control character as this many. */
const ESCAPE_CHARS = 6;

export class RowSize {
  readonly #lib: SqliteLibrary;
  #bytes = 0;
  #copiedBytes = 0;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
  }

  beginRow(): void {
    this.#bytes = 0;
    this.#copiedBytes = 0;
  }

  /** Counts a value before it leaves SQLite's heap. Throws SQLITE_TOOBIG or SQLITE_NOMEM. */
  add(kind: keyof typeof COPIES, at: Pointer, length: number): void {
    this.#bytes += length;
    this.#copiedBytes += COPIES[kind] * length;
    if (this.#bytes <= SMALL_ROW_BYTES) return;
    this.#requireWithinLimit();
    const mostEscapedBytes = kind === 'text' ? COPIES.text * ESCAPE_CHARS * length : 0;
    // The text is searched only if its escapes could matter.
    if (hasMemoryFor(this.#copiedBytes + mostEscapedBytes)) return;
    if (kind === 'text') this.#copiedBytes += COPIES.text * addedByEscapes(this.#lib.bytes(at, length));
    if (hasMemoryFor(this.#copiedBytes)) return;
    throw failure(
      'SQLITE_NOMEM',
      `out of memory: the process has too little left to send a row of ${sizeText(this.#bytes)}`,
      {
        nextStep: 'Retry when other large statements have ended, or give the compute node more memory.',
      },
    );
  }

  #requireWithinLimit(): void {
    const budgetBytes = this.#lib.share?.limitBytes ?? Number.POSITIVE_INFINITY;
    const limitBytes = Math.max(scaledToMemory(USUAL_ROW_BYTES), Math.floor(budgetBytes / ROWS_PER_BUDGET));
    if (this.#bytes <= limitBytes) return;
    throw failure('SQLITE_TOOBIG', `a row of the result is larger than ${sizeText(limitBytes)}`, {
      nextStep:
        'Select fewer large values at a time, or raise --sql-memory-bytes: a row may use one eighth of it.',
    });
  }
}

/** Returns the most characters that JSON adds to the text. */
function addedByEscapes(text: Uint8Array): number {
  let added = 0;
  for (let i = 0; i < text.length; i += 1) {
    const byte = text[i] as number;
    if (byte === 0x0a || byte === 0x22 || byte === 0x5c) added += 1;
    else if (byte < 0x20) added += ESCAPE_CHARS - 1;
  }
  return added;
}
