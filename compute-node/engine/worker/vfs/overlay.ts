/**
 * The pages that one connection's open transaction has changed. They stay in memory while they are few, and then
 * all move to a scratch file, addressed by page number.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { KIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { ScratchSpace } from '../../scratch/scratch-space.ts';
import { SectorFile } from '../../scratch/sector-file.ts';
import type { PageCache } from './page-cache.ts';

export interface OverlayLimits {
  /** Returns the most pages that one transaction may change. */
  maxPages(): number;
  /** Returns where to put an overlay that has this many pages in memory, or null to keep it there. */
  spillsTo(pages: number): ScratchSpace | null;
}

export class Overlay {
  readonly #frames: Pick<PageCache, 'takeFrame' | 'giveFrame'>;
  readonly #limits: OverlayLimits;
  /** The pages in memory. After a spill, it keeps only a copy of page 1, so that a commit needs no I/O. */
  readonly #pages = new Map<number, Uint8Array>();
  #file: SectorFile | null = null;

  constructor(frames: Pick<PageCache, 'takeFrame' | 'giveFrame'>, limits: OverlayLimits) {
    this.#frames = frames;
    this.#limits = limits;
  }

  get size(): number {
    return this.#file?.count ?? this.#pages.size;
  }

  has(page: number): boolean {
    return this.#file?.has(page) ?? this.#pages.has(page);
  }

  /** Returns the page until the next `set`, or null if it is unchanged. Throws CORRUPT if the scratch file is damaged. */
  get(page: number): Uint8Array | null {
    return this.size === 0 ? null : (this.#pages.get(page) ?? this.#file?.read(page) ?? null);
  }

  /** Copies the page. Throws TOO_LARGE at a limit, and the overlay's content is then undefined. */
  set(page: number, bytes: Uint8Array): void {
    if (!this.has(page)) this.#makeRoom();
    this.#file?.write(page, bytes);
    if (this.#file !== null && page !== 1) return;
    const frame = this.#pages.get(page) ?? this.#frames.takeFrame();
    frame.set(bytes);
    this.#pages.set(page, frame);
  }

  /** Forgets the pages above `lastPage`. */
  truncate(lastPage: number): void {
    this.#file?.discardFrom(lastPage + 1);
    this.#dropFramesAbove(lastPage);
  }

  /** Empties the overlay, and hands over its scratch file, or else its frames in page order. */
  take(): SectorFile | [number, Uint8Array][] {
    const file = this.#file;
    const frames = file === null ? [...this.#pages].sort(([a], [b]) => a - b) : [];
    this.#file = null;
    this.#pages.clear();
    return file ?? frames;
  }

  clear(): void {
    this.#file?.close();
    this.#file = null;
    if (this.#pages.size > 0) this.#dropFramesAbove(0);
  }

  #makeRoom(): void {
    const maxPages = this.#limits.maxPages();
    if (this.size >= maxPages) {
      throw new TidemarkError(
        'TOO_LARGE',
        `the transaction changes more than ${maxPages} pages (${(maxPages * PAGE_SIZE_BYTES) / KIB} KiB), the limit of one transaction; split it into smaller ones or raise the limit`,
      );
    }
    const space = this.#file === null ? this.#limits.spillsTo(this.size) : null;
    if (space === null) return;
    this.#file = new SectorFile(space);
    for (const [page, frame] of this.#pages) this.#file.write(page, frame);
    this.#dropFramesAbove(1);
  }

  #dropFramesAbove(lastPage: number): void {
    for (const [page, frame] of this.#pages) {
      if (page <= lastPage) continue;
      this.#pages.delete(page);
      this.#frames.giveFrame(frame);
    }
  }
}
