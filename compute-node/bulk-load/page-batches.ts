/**
 * Turns the pages of one protection group into the messages of a bulk load, and computes the digests that its storage
 * nodes must return. Each page is packed and checksummed here, once for all six copies.
 */
import { nodeImages } from '../../src/adapters/snappy.ts';
import type { Crc32 } from '../../src/base/crc32.ts';
import { KIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { NO_LSN, type PageNumber } from '../../src/log/lsn.ts';
import { blockOf, digestWithRow, PageRows, ROW_BYTES, rowSeed } from '../../src/log/page-rows.ts';
import { BULK_LOADED_LSN } from '../../src/register/bulk-loaded.ts';
import type { RequestOf, Stretch } from './copy-loader.ts';

/**
 * The size of a message. Each is copied twice for each of six nodes, and 64 MiB of such copies trigger a full garbage
 * collection in V8, so the data in flight must stay well below that.
 */
export const MAX_BATCH_BYTES = 768 * KIB;
/** A block may be this much larger, so that pages that shrink a little less than expected still share one message. */
const MAX_BLOCK_BYTES = 960 * KIB;
/** A storage node reads back these 16 MiB in a fraction of a second. */
const STRETCH_PAGES = 4_096;

type Batch = Pick<RequestOf<'loadPages'>, 'rows'>;
type GrowingStretch = { -readonly [Field in keyof Stretch]: Stretch[Field] };

export class PageBatches {
  readonly #seed: number;
  readonly #crc32: Crc32;
  /** Only the last stretch can still grow. */
  readonly #stretches: GrowingStretch[] = [];

  constructor({ volume, pg }: RequestOf<'beginBulkLoad'>, crc32: Crc32) {
    this.#seed = rowSeed(volume, pg);
    this.#crc32 = crc32;
  }

  get unchecked(): readonly Stretch[] {
    return this.#stretches;
  }

  /** Removes and returns the stretches that can be checked once the batches so far are stored. */
  takeWhole(): readonly Stretch[] {
    return this.#stretches.splice(0, this.#stretches.length - 1);
  }

  /** Yields the batches of consecutive pages. They share no memory with `data`. */
  *of(firstPage: PageNumber, data: Uint8Array): Generator<Batch> {
    let [page, sizeBytes] = [firstPage, 0];
    let images: Uint8Array[] = [];
    for (let at = 0; at < data.length; at += PAGE_SIZE_BYTES) {
      const image = nodeImages.pack(data.subarray(at, at + PAGE_SIZE_BYTES));
      if (sizeBytes + ROW_BYTES + image.length > MAX_BLOCK_BYTES) {
        yield this.#asRows(page, images);
        [page, sizeBytes, images] = [(page + images.length) as PageNumber, 0, []];
      }
      images.push(image);
      sizeBytes += ROW_BYTES + image.length;
    }
    yield this.#asRows(page, images);
  }

  #asRows(firstPage: PageNumber, images: readonly Uint8Array[]): Batch {
    const table = PageRows.allocate(images.length);
    for (const [i, { length }] of images.entries())
      table.put(i, (firstPage + i) as PageNumber, BULK_LOADED_LSN, true, NO_LSN, length);
    const { bytes, rows } = blockOf(table, (i) => images[i] as Uint8Array);
    for (let i = 0; i < rows.length; i += 1) {
      rows.addChecksum(i, bytes, this.#seed, this.#crc32);
      const stretch = this.#stretchWith(rows.pageAt(i));
      stretch.digest = digestWithRow(stretch.digest, rows.checksumAt(i));
    }
    return { rows: bytes };
  }

  #stretchWith(page: PageNumber): GrowingStretch {
    let stretch = this.#stretches.at(-1);
    if (stretch === undefined || page - stretch.firstPage >= STRETCH_PAGES) {
      stretch = { firstPage: page, lastPage: page, digest: 0 };
      this.#stretches.push(stretch);
    }
    stretch.lastPage = page;
    return stretch;
  }
}
