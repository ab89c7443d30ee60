/** A request for pages that a SQL thread has made, and for which batches can wait outside SQLite. */
import type { TidemarkError } from '../../../../src/base/errors.ts';

/**
 * Storage reads hedge and time out on their own, with a better error. This timeout only guards against a bug
 * or a stalled main thread.
 */
export const RESPONSE_TIMEOUT_MS = 60_000;

export class PageRequest {
  readonly id: number;
  /** The first is the page that missed, if there was a miss. A group gains pages until it is sent. */
  readonly pages: number[];
  /** True if the request collects the misses of several statements. */
  readonly isGroup: boolean;
  isOver = false;
  error: TidemarkError | null = null;
  readonly #listeners: (() => void)[] = [];

  constructor(id: number, pages: number[], isGroup: boolean) {
    this.id = id;
    this.pages = pages;
    this.isGroup = isGroup;
  }

  /** Returns true if the request was made for this page, so that its failure is the page's. */
  isFor(page: number): boolean {
    return this.pages[0] === page && (!this.isGroup || this.pages.length === 1);
  }

  whenOver(listener: () => void): void {
    if (!this.isOver) this.#listeners.push(listener);
  }

  end(error: TidemarkError | null): void {
    this.isOver = true;
    this.error = error;
    for (const listener of this.#listeners.splice(0)) listener();
  }
}
