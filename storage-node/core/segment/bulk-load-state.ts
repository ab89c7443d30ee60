/**
 * The progress of a segment's bulk load, which writes/bulk-load.ts controls. It is kept only in memory: a node
 * that restarts during the load is hydrated like any newcomer.
 */
import { type Epoch, sameEpoch } from '../../../src/log/epoch.ts';

export class BulkLoadState {
  #epoch: Epoch | null = null;
  #lastPage = 0;
  #bytes = 0;
  #isClosed = false;
  #isFlushed = false;
  #writing = 0;

  /** Returns whether a load by this epoch is in progress. */
  isOf(epoch: Epoch): boolean {
    return this.#epoch !== null && sameEpoch(epoch, this.#epoch);
  }
  get hasBegun(): boolean {
    return this.#epoch !== null;
  }
  get lastPage(): number {
    return this.#lastPage;
  }
  /** The stored size of the loaded pages. */
  get bytes(): number {
    return this.#bytes;
  }
  /** True once no more pages are accepted. */
  get isClosed(): boolean {
    return this.#isClosed;
  }
  /** True once all received pages are flushed. */
  get isFlushed(): boolean {
    return this.#isFlushed;
  }
  /** True while page writes to the store are in flight. */
  get isWriting(): boolean {
    return this.#writing > 0;
  }

  begin(epoch: Epoch): void {
    this.#epoch = epoch;
  }

  beginWriting(lastPage: number, bytes: number): void {
    this.#lastPage = Math.max(this.#lastPage, lastPage);
    this.#bytes += bytes;
    this.#writing += 1;
  }

  endWriting(): void {
    this.#writing -= 1;
  }

  close(): void {
    this.#isClosed = true;
  }

  noteFlushed(): void {
    this.#isFlushed = true;
  }

  /** Ends the load. Its pages now belong to the segment, or never will. */
  end(): void {
    this.#epoch = null;
  }
}
