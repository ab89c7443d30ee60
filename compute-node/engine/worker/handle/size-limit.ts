/**
 * Enforces a volume's maximum size for one handle. Pages within the file can always be written, so updates and the
 * reuse of free pages work in a full volume.
 *
 * A deletion can need new pages too: a full-text index records it, and so may a trigger. A transaction that only
 * deletes may therefore grow the database to twice the limit, or to twice its size when a lower limit was set.
 *
 * Any client can cause a close, so an opening takes that size from its record (timelines/limit-notes.ts), and never from
 * the database. Without a record, the bound is the limit, doubled until it covers the database. Growth never raises it.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { formatBytes } from '../../../../src/base/format-bytes.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { SizeAtLimit } from '../../../../src/register/settings.ts';
import { indexCommandOf, rowStatementIn } from '../../sql/row-statements.ts';
import { verbOf } from '../../sql/words.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';

const DELETION_FACTOR = 2;
/** Stand in for the smallest size before the volume's settings arrive, and if those of its opening have no record of it. */
const UNSET = -1;
const UNKNOWN = 0;
/** The commands of FTS5 that remove entries from an index, or release the space of removed ones. */
const SHRINKING_COMMAND = /^(?:delete|delete-all|optimize|merge)$/i;
/** The start of a statement that is read to recognize such a command. */
const MAX_COMMAND_CHARS = 4_096;

/** A volume's maximum size, which all its handles share. */
export class MaxSize {
  #bytes: number | null = null;
  /**
   * The smallest size from which the database has tried to grow under this limit. Deletions are measured against
   * it and not against the current size, or a trigger could grow the database without end.
   */
  #smallestBytes = UNSET;

  /** Null if the volume has no maximum size. */
  get bytes(): number | null {
    return this.#bytes;
  }

  get smallestBytes(): number {
    return this.#smallestBytes;
  }

  restore(bytes: number | null, smallestBytes: number): void {
    this.#bytes = bytes;
    this.#smallestBytes = smallestBytes;
  }

  set(bytes: number | null, recorded?: SizeAtLimit): void {
    if (this.#smallestBytes === UNSET)
      this.#smallestBytes = recorded?.maxBytes === bytes ? recorded.sizeBytes : UNKNOWN;
    else if (bytes !== this.#bytes) this.#smallestBytes = Number.POSITIVE_INFINITY;
    this.#bytes = bytes;
  }

  /** Returns the size to which a transaction may grow a database of `sizeBytes`. */
  allowedBytes(sizeBytes: number, isDeletion: boolean): number {
    if (this.#bytes === null) return Number.POSITIVE_INFINITY;
    this.#smallestBytes = Math.min(this.#smallestBytes, sizeBytes);
    if (!isDeletion) return this.#bytes;
    let bound = DELETION_FACTOR * Math.max(this.#bytes, this.#smallestBytes);
    while (bound < sizeBytes) bound *= DELETION_FACTOR;
    return bound;
  }
}

export class SizeLimit {
  readonly #maxSize: MaxSize;
  /** What the current transaction has written. */
  #writes: 'nothing' | 'deletions' | 'anything' = 'anything';
  /** True for a deployment's applier, which only repeats writes that the live volume has accepted. */
  isExempt = false;

  constructor(maxSize: MaxSize) {
    this.#maxSize = maxSize;
  }

  /** Call it before each step. `isWriting` is true if a write transaction is open. */
  noteStep(statement: PreparedStatement, isWriting: boolean): void {
    if (!statement.mayWrite) return;
    if (this.#maxSize.bytes === null) this.#writes = 'anything';
    else if (!isWriting) this.#writes = 'nothing';
    if (this.#writes === 'anything' || statement.kind === 'begin') return;
    this.#writes = isDeletion(statement.sql) ? 'deletions' : 'anything';
  }

  noteOtherWrite(): void {
    this.#writes = 'anything';
  }

  /** Throws TOO_LARGE if the database must not grow from `basePages` to `pages`. */
  checkGrowth(pages: number, basePages: number): void {
    const maxBytes = this.#maxSize.bytes;
    if (maxBytes === null || this.isExempt) return;
    const allowedBytes = this.#maxSize.allowedBytes(
      basePages * PAGE_SIZE_BYTES,
      this.#writes === 'deletions',
    );
    if (pages * PAGE_SIZE_BYTES <= allowedBytes) return;
    const remedy =
      this.#writes === 'deletions'
        ? 'this deletion adds data, so drop the triggers or full-text indexes that record it'
        : 'delete rows';
    throw new TidemarkError(
      'TOO_LARGE',
      `the volume has reached its maximum size of ${formatBytes(maxBytes)}; ${remedy}, or raise the limit with \`tidemark volumes set --max-size\``,
    );
  }
}

function isDeletion(sql: string): boolean {
  const verb = verbOf(sql);
  return verb === 'DELETE' || verb === 'DROP' || (verb === 'INSERT' && isShrinkingCommand(sql));
}

/** Recognizes `INSERT INTO search (search, …) VALUES ('delete', …)`, also with a SELECT. */
function isShrinkingCommand(sql: string): boolean {
  const insert = rowStatementIn(sql.slice(0, MAX_COMMAND_CHARS));
  return insert !== null && SHRINKING_COMMAND.test(indexCommandOf(insert) ?? '');
}
