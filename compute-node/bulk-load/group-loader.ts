/**
 * Bulk-loads the six copies of one protection group, of which four must succeed. All copies get the same
 * batches, and the next batch waits for the slowest copy that has not been abandoned.
 */
import { type ErrorCode, TidemarkError } from '../../src/base/errors.ts';
import type { NodeId, PageNumber, PgIndex } from '../../src/log/lsn.ts';
import { COPIES, WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { CopyLoader, RequestOf } from './copy-loader.ts';
import type { PageBatches } from './page-batches.ts';

export class GroupLoader {
  readonly #of: RequestOf<'beginBulkLoad'>;
  readonly #copies: ReadonlyMap<NodeId, CopyLoader>;
  readonly #batches: PageBatches;

  constructor(of: RequestOf<'beginBulkLoad'>, copies: ReadonlyMap<NodeId, CopyLoader>, batches: PageBatches) {
    this.#of = of;
    this.#copies = copies;
    this.#batches = batches;
  }

  get pg(): PgIndex {
    return this.#of.pg;
  }

  get members(): readonly NodeId[] {
    return [...this.#copies.keys()];
  }

  /** Rejects if too few copies remain, as do `send`, `check` and `install`. */
  begin(): Promise<void> {
    return this.#each((copy) => copy.begin());
  }

  /** Sends pages of this group that follow all earlier ones. The caller may reuse `data` afterwards. */
  async send(firstPage: PageNumber, data: Uint8Array): Promise<void> {
    for (const pages of this.#batches.of(firstPage, data)) {
      const batch = { ...this.#of, ...pages };
      const whole = this.#batches.takeWhole();
      await this.#each((copy) => {
        copy.send(batch);
        for (const stretch of whole) copy.checkEarly(stretch);
        return copy.whenReady();
      });
    }
  }

  /** Resolves when all pages that were sent are on disk and verified. */
  async check(committedAtMicros: number): Promise<void> {
    await this.#each((copy) => copy.whenIdle());
    await this.#each((copy) => copy.check(this.#batches.unchecked, committedAtMicros));
  }

  install(values: Parameters<CopyLoader['install']>[0]): Promise<void> {
    return this.#each((copy) => copy.install(values));
  }

  /** Resolves when no batch is in flight. */
  async settle(): Promise<void> {
    await Promise.all([...this.#copies.values()].map((copy) => copy.whenIdle()));
  }

  async #each(act: (copy: CopyLoader) => Promise<void>): Promise<void> {
    await Promise.all([...this.#copies.values()].map(act));
    const failures = [...this.#copies.values()].flatMap(({ failure }) => failure ?? []);
    if (COPIES - failures.length < WRITE_QUORUM) throw tooFew(failures);
  }
}

function tooFew(failures: readonly TidemarkError[]): TidemarkError {
  const codes = new Set<ErrorCode>(failures.map(({ code }) => code));
  const why = [...new Set(failures.map(({ message }) => message))].join('; ');
  const isFull = codes.has('DISK_FULL');
  return new TidemarkError(
    isFull ? 'DISK_FULL' : 'NO_QUORUM',
    `only ${COPIES - failures.length} of ${COPIES} storage nodes accepted the pages of the new volume, but ${WRITE_QUORUM} are required: ${why}`,
    {
      cause: failures[0],
      nextStep: isFull
        ? 'Free up space on their disks, then retry; no partial data is left behind.'
        : 'Run `tidemark status` to check that four of six storage nodes are up, then retry; no partial data is left behind.',
    },
  );
}
