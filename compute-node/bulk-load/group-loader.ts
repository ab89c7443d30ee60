/**
 * Bulk-loads the six copies of one protection group, of which four must succeed. All copies get the same
 * batches, and the next batch waits for the slowest copy that has not been abandoned.
 */
import type { Crc32 } from '../../src/base/crc32.ts';
import { type ErrorCode, TidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { NodeId, PageNumber, PgIndex } from '../../src/log/lsn.ts';
import { digestWith } from '../../src/log/page-digest.ts';
import { COPIES, WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { CopyLoader, RequestOf, Stretch } from './copy-loader.ts';

/** A storage node reads back these 16 MiB in a fraction of a second. */
const STRETCH_PAGES = 4_096;

export class GroupLoader {
  readonly #of: RequestOf<'beginFilling'>;
  readonly #copies: ReadonlyMap<NodeId, CopyLoader>;
  readonly #crc32: Crc32;
  readonly #isCheckedEarly: boolean;
  /** The stretches that have not been checked yet. Only the last one can still grow. */
  readonly #stretches: { -readonly [Field in keyof Stretch]: Stretch[Field] }[] = [];

  constructor(
    of: RequestOf<'beginFilling'>,
    copies: ReadonlyMap<NodeId, CopyLoader>,
    crc32: Crc32,
    isCheckedEarly: boolean,
  ) {
    this.#of = of;
    this.#copies = copies;
    this.#crc32 = crc32;
    this.#isCheckedEarly = isCheckedEarly;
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

  /** Sends pages of this group that follow all earlier ones. `data` is retained until they have arrived. */
  async send(firstPage: PageNumber, data: Uint8Array): Promise<void> {
    this.#note(firstPage, data);
    const batch = { ...this.#of, firstPage, data };
    const whole = this.#isCheckedEarly ? this.#stretches.splice(0, this.#stretches.length - 1) : [];
    await this.#each((copy) => {
      copy.send(batch);
      for (const stretch of whole) copy.checkEarly(stretch);
      return copy.whenReady();
    });
  }

  /** Resolves when all pages that were sent are on disk and verified. */
  async check(committedAtMicros: number): Promise<void> {
    await this.#each((copy) => copy.whenIdle());
    await this.#each((copy) => copy.check(this.#stretches, committedAtMicros));
  }

  install(values: Parameters<CopyLoader['install']>[0]): Promise<void> {
    return this.#each((copy) => copy.install(values));
  }

  /** Resolves when no batch is in flight. */
  async settle(): Promise<void> {
    await Promise.all([...this.#copies.values()].map((copy) => copy.whenIdle()));
  }

  /** Updates the digests that the storage nodes must return when they read the pages back. */
  #note(firstPage: PageNumber, data: Uint8Array): void {
    let stretch = this.#stretches.at(-1);
    for (let at = 0; at < data.length; at += PAGE_SIZE_BYTES) {
      const page = (firstPage + at / PAGE_SIZE_BYTES) as PageNumber;
      if (stretch === undefined || page - stretch.firstPage >= STRETCH_PAGES) {
        stretch = { firstPage: page, lastPage: page, digest: 0 };
        this.#stretches.push(stretch);
      }
      const bytes = data.subarray(at, at + PAGE_SIZE_BYTES);
      stretch.digest = digestWith(this.#crc32, stretch.digest, page, bytes);
      stretch.lastPage = page;
    }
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
