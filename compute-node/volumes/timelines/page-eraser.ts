/**
 * Frees the pages beyond the end of a database, which VACUUM or an import that failed leaves behind. Storage
 * nodes cannot just forget them: they do not know where a database ends, and when it grows again a delta may
 * be based on such a page, in any log or backup. So the writer overwrites them with zeros, in ordinary
 * commits. Their old content then expires like all history, and zeros take almost no space.
 *
 * The SQL thread decides which pages are beyond the end (engine/worker/erase-pages.ts); this file only
 * proposes them.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import { NO_LSN, type PageNumber, toPageNumber } from '../../../src/log/lsn.ts';
import { isAllZeros } from '../../../src/log/page-diff.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { databasePages } from '../../engine/sqlite-header.ts';
import { changedPages } from '../../log/read/io/changed-pages.ts';
import type { OpenedVolume } from '../registry.ts';
import type { TimelineContext } from './context.ts';

const INTERVAL_MS = 5_000;
/** Fewer pages are not worth a commit. */
const MIN_PAGES = 16;
/** Read and erased at a time: clients' reads and commits come in between. */
const BATCH_PAGES = 128;

/** Of one open volume. */
interface Extent {
  /** No page above this one has content; infinite until the storage nodes were asked. */
  highestPage: number;
  /** The database may have shrunk since the last look. */
  isDue: boolean;
}

export class PageEraser {
  readonly #context: TimelineContext;
  readonly #extents = new WeakMap<OpenedVolume, Extent>();
  readonly #timer: Timer;
  #isRunning = false;

  constructor(context: TimelineContext) {
    this.#context = context;
    this.#timer = context.timers.every(INTERVAL_MS, () => void this.#tick());
  }

  stop(): void {
    this.#timer.cancel();
  }

  async #tick(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    for (const opened of this.#context.volumes.opened()) {
      const extent = this.#extentOf(opened);
      if (!extent.isDue || !opened.log.writable || opened.engine.status().transfers > 0) continue;
      const { highestPage } = extent;
      // Commits from now on raise both again.
      extent.highestPage = 0;
      extent.isDue = false;
      const left = await this.#erase(opened, highestPage).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        this.#context.logger.log('debug', 'could not erase freed pages; will retry', {
          name: opened.name,
          error,
        });
        return null;
      });
      extent.highestPage = Math.max(extent.highestPage, left ?? highestPage);
      if (left === null) extent.isDue = true;
    }
    this.#isRunning = false;
  }

  #extentOf(opened: OpenedVolume): Extent {
    const known = this.#extents.get(opened);
    if (known !== undefined) return known;
    const extent = { highestPage: Number.POSITIVE_INFINITY, isDue: true };
    this.#extents.set(opened, extent);
    opened.log.onSubmitted(({ changes }) => {
      for (const { page, kind, body } of changes) {
        const grows = page > extent.highestPage && !(kind === 'image' && isAllZeros(body));
        if (grows) extent.highestPage = page;
        // Page 1 has the size.
        if (grows || page === 1) extent.isDue = true;
      }
    });
    return extent;
  }

  /** Returns the highest page that may still have content; null if the SQL thread was busy. */
  async #erase(opened: OpenedVolume, highestPage: number): Promise<number | null> {
    const { log, engine } = opened;
    await log.whenDurable(log.headLsn);
    const [first] = await log.readPages(log.vdl, [toPageNumber(1)]);
    const sizePages = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
    if (highestPage - sizePages < MIN_PAGES) return Math.max(highestPage, sizePages);
    const written = await this.#writtenAbove(opened, sizePages);
    const pages = written.filter((page) => page <= highestPage).sort((a, b) => b - a);
    if (highestPage === Number.POSITIVE_INFINITY && (await looksErased(opened, pages))) return sizePages;
    for (let at = 0; at < pages.length; at += BATCH_PAGES) {
      const stale = await withContent(opened, pages.slice(at, at + BATCH_PAGES));
      if (stale.length > 0 && !(await engine.erasePages(stale.toReversed()))) return null;
      await log.whenDurable(log.headLsn);
    }
    return sizePages;
  }

  /** By the volume itself: what a clone has from its parent takes no space of its own. */
  async #writtenAbove({ log }: OpenedVolume, sizePages: number): Promise<readonly PageNumber[]> {
    const { clients, links, clock, timers } = this.#context;
    const { volume, vdl, past } = log;
    const stretch = { volume, run: headRun(past.manifest.runs).id, afterLsn: NO_LSN, throughLsn: vdl };
    const ask = { clients, clusterId: links.clusterId, clock, timers };
    const requiredScl: Parameters<typeof changedPages>[3] = (pg) => past.requiredScl(pg, vdl);
    return [...(await changedPages(ask, past.manifest, [stretch], requiredScl, sizePages as PageNumber))];
  }
}

/**
 * Saves reading all erased pages at every opening. An interrupted erasure leaves the lowest pages, and an
 * interrupted import the highest.
 */
async function looksErased(opened: OpenedVolume, pages: readonly PageNumber[]): Promise<boolean> {
  const ends = new Set([...pages.slice(0, BATCH_PAGES / 2), ...pages.slice(-BATCH_PAGES / 2)]);
  return (await withContent(opened, [...ends])).length < MIN_PAGES;
}

async function withContent({ log }: OpenedVolume, pages: readonly PageNumber[]): Promise<PageNumber[]> {
  if (pages.length === 0) return [];
  const versions = await log.readPages(log.vdl, pages);
  return versions.filter(({ data }) => !isAllZeros(data)).map(({ page }) => page);
}
