/**
 * Enforces a volume's maximum size for one handle. Pages within the file can always be written, so updates and the
 * reuse of free pages work in a full volume.
 *
 * A deletion can need new pages too: a full-text index records it, and so may a trigger. A transaction that only
 * deletes may therefore grow the database to twice the limit.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { formatBytes } from '../../../../src/base/format-bytes.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { verbOf } from '../../sql/words.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';

const DELETION_FACTOR = 2;

export class SizeLimit {
  readonly #maxBytes: () => number | null;
  /** What the current transaction has written. */
  #writes: 'nothing' | 'deletions' | 'anything' = 'anything';
  /** True for a deployment's applier, which only repeats writes that the live volume has accepted. */
  isExempt = false;

  constructor(maxBytes: () => number | null) {
    this.#maxBytes = maxBytes;
  }

  /** Call it before each step. `isWriting` is true if a write transaction is open. */
  noteStep(statement: PreparedStatement, isWriting: boolean): void {
    if (this.#maxBytes() === null) this.#writes = 'anything';
    else if (!isWriting) this.#writes = 'nothing';
    if (this.#writes === 'anything' || !statement.mayWrite || statement.kind === 'begin') return;
    const verb = verbOf(statement.sql);
    this.#writes = verb === 'DELETE' || verb === 'DROP' ? 'deletions' : 'anything';
  }

  noteOtherWrite(): void {
    this.#writes = 'anything';
  }

  /** Throws TOO_LARGE if the database must not grow to this many pages. */
  checkGrowth(pages: number): void {
    const maxBytes = this.#maxBytes();
    if (maxBytes === null || this.isExempt) return;
    if (pages * PAGE_SIZE_BYTES <= maxBytes * (this.#writes === 'deletions' ? DELETION_FACTOR : 1)) return;
    const remedy =
      this.#writes === 'deletions'
        ? 'this deletion adds data, so delete fewer rows at a time'
        : 'delete rows';
    throw new TidemarkError(
      'TOO_LARGE',
      `the volume has reached its maximum size of ${formatBytes(maxBytes)}; ${remedy}, or raise the limit with \`tidemark volumes set --max-size\``,
    );
  }
}
