/**
 * Frees the pages beyond the end of a database, which VACUUM or a failed import leaves behind. Storage nodes
 * cannot simply delete them: they do not know where a database ends, and if it grows again, a delta in any
 * log or backup may be based on such a page. So the writer overwrites them with zeros in ordinary commits.
 * Their old content then expires like all history, and zeros take almost no space.
 *
 * The SQL thread decides which pages are beyond the end (engine/worker/erase-pages.ts); this file only
 * proposes them.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type PageNumber, toPageNumber } from '../../../src/log/lsn.ts';
import { isAllZeros } from '../../../src/log/packed-images.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import { databasePages } from '../../engine/database-file/sqlite-header.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { ComputeContext } from '../context.ts';
import type { PeriodicTask, TaskScheduler } from '../scheduling/scheduler.ts';

const INTERVAL_MS = 5_000;
/** Fewer pages are not worth a commit. */
const MIN_PAGES = 16;
/** The pages read and erased per batch. Clients' reads and commits run between batches. */
const BATCH_PAGES = 128;
/** The pages read per probe when searching for the end of the old pages. */
const PROBE_PAGES = 32;

/** What the eraser knows about the size of one open volume. */
interface Extent {
  /** No page above this one has content. The value is infinite while it is unknown. */
  highestPage: number;
}

export class PageEraser {
  readonly #context: ComputeContext;
  /** The volumes whose database may have shrunk since their last check. */
  readonly #due = new Map<OpenedVolume, Extent>();
  readonly #task: PeriodicTask;

  constructor(context: ComputeContext, scheduler: TaskScheduler) {
    this.#context = context;
    context.volumes.watch({ onReady: (opened) => this.#watch(opened), needs: () => false });
    this.#task = scheduler.every({
      intervalMs: INTERVAL_MS,
      failure: 'could not erase freed pages',
      work: () => this.#tick(),
    });
  }

  stop(): void {
    void this.#task.stop();
  }

  async #tick(): Promise<void> {
    for (const [opened, extent] of [...this.#due]) {
      if (this.#context.volumes.stateOf(opened.name).volume !== opened) this.#due.delete(opened);
      if (!this.#due.has(opened) || !opened.log.writable || opened.engine.status().transfers > 0) continue;
      const { highestPage } = extent;
      // Commits during the erase raise the extent and make the volume due again.
      extent.highestPage = 0;
      this.#due.delete(opened);
      const left = await this.#erase(opened, highestPage).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        this.#context.logger.log('debug', 'could not erase freed pages; will retry', {
          name: opened.name,
          error,
        });
        return null;
      });
      extent.highestPage = Math.max(extent.highestPage, left ?? highestPage);
      if (left === null) this.#due.set(opened, extent);
    }
  }

  #watch(opened: OpenedVolume): void {
    if (opened.unrestricted !== undefined) return;
    // Before its first run, a volume has no pages of its own.
    const isNew = opened.log.past.manifest.runs.length === 1;
    const extent = { highestPage: isNew ? 0 : Number.POSITIVE_INFINITY };
    if (!isNew) this.#due.set(opened, extent);
    opened.log.onSubmitted(({ changes }) => {
      for (const { page, kind, body } of changes) {
        const grows = page > extent.highestPage && !(kind === 'image' && isAllZeros(body));
        if (grows) extent.highestPage = page;
        // Page 1 holds the database size.
        if (grows || page === 1) this.#due.set(opened, extent);
      }
    });
    opened.log.onSpanSubmitted(({ highestPage }) => {
      extent.highestPage = Math.max(extent.highestPage, highestPage);
      this.#due.set(opened, extent);
    });
  }

  /** Returns the highest page that may still have content, or null if the SQL thread was busy. */
  async #erase({ log, engine }: OpenedVolume, highestPage: number): Promise<number | null> {
    await log.whenDurable(log.headLsn);
    const [first] = await log.readPages(log.vdl, [toPageNumber(1)]);
    const sizePages = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
    const lastPage = Number.isFinite(highestPage) ? highestPage : await findLastPage(log, sizePages);
    if (lastPage - sizePages < MIN_PAGES) return Math.max(lastPage, sizePages);
    // Erase from the top down, so that after an interruption the remaining pages directly follow the end.
    for (let top = lastPage; top > sizePages; top -= BATCH_PAGES) {
      const stale = withContent(await readOwn(log, Math.max(sizePages, top - BATCH_PAGES), top));
      if (stale.length > 0 && !(await engine.erasePages(stale))) return null;
      await log.whenDurable(log.headLsn);
    }
    return sizePages;
  }
}

/**
 * Finds, in a few reads, an upper bound on the pages with content that follow the end without a large gap.
 */
async function findLastPage(log: AdministeredLog, sizePages: number): Promise<number> {
  const probe = (afterPage: number) => readOwn(log, afterPage, afterPage + PROBE_PAGES);
  if (withContent(await probe(sizePages)).length === 0) return sizePages;
  let reach = PROBE_PAGES;
  while ((await probe(sizePages + reach)).length > 0) reach *= 2;
  return sizePages + reach;
}

/** Reads the pages that the volume wrote itself. Pages that a clone inherits take none of its own space. */
async function readOwn(log: AdministeredLog, afterPage: number, lastPage: number): Promise<PageVersion[]> {
  const { pgs, pgPages, runs } = log.past.manifest;
  const length = Math.min(lastPage, pgs.length * pgPages) - afterPage;
  if (length <= 0) return [];
  const pages = Array.from({ length }, (_, index) => toPageNumber(afterPage + 1 + index));
  return (await log.readPages(log.vdl, pages)).filter(({ lsn }) => lsn >= (runs[0]?.firstLsn ?? 1));
}

function withContent(versions: readonly PageVersion[]): PageNumber[] {
  return versions.filter(({ data }) => !isAllZeros(data)).map(({ page }) => page);
}
