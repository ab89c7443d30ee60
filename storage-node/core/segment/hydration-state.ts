/**
 * The in-memory state of a segment's hydration, which members/hydration.ts controls. The store and the hard
 * state keep the parts that must survive a restart.
 */
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { PageCursor } from '../../../src/messages/pages.ts';
import type { HydrationProgress } from '../api/values.ts';
import { PeerRotation } from './peer-rotation.ts';

/** The rate limiter accumulates at most this much unused time. */
const BURST_MS = 100;

/** The progress of a copy. */
type Copied = Pick<HydrationProgress, 'cursor' | 'highestPage' | 'copiedBytes'>;

export class Hydration {
  readonly id: string;
  /** Selects which peer to ask for pages, and when. */
  readonly sources = new PeerRotation();
  #throughLsn: Lsn | null = null;
  #provenLsn: Lsn = NO_LSN;
  #copied: Copied = { cursor: null, highestPage: 0, copiedBytes: 0 };
  #pagesAtSource = 0;
  #isCopied = false;
  #isComplete = false;
  #isOvertaken = false;
  #startedAtMs: number | null = null;
  /** The time at which the bytes copied so far are within the rate limit. */
  #throttledUntilMs = 0;

  constructor(id: string) {
    this.id = id;
  }

  /** The LSN as of which pages are copied, or null until a source is found. */
  get throughLsn(): Lsn | null {
    return this.#throughLsn;
  }
  /**
   * The first source's pages included all records up to this LSN, so no record lies between `throughLsn` and
   * it. A restart loses this value.
   */
  get provenLsn(): Lsn {
    return this.#provenLsn;
  }
  get cursor(): PageCursor | null {
    return this.#copied.cursor;
  }
  /** The highest page copied. `pagesAtSource` is the highest page that the source has. */
  get highestPage(): number {
    return this.#copied.highestPage;
  }
  get pagesAtSource(): number {
    return this.#pagesAtSource;
  }
  get copiedBytes(): number {
    return this.#copied.copiedBytes;
  }
  /** True once all pages are copied and durable. The end of the log still has to be fetched. */
  get isCopied(): boolean {
    return this.#isCopied;
  }
  /** True once the node also has the segment's bases and its peers' memory (recovery/peer-memory.ts). */
  get isComplete(): boolean {
    return this.#isComplete;
  }
  /** True if, since the last progress, a source has lacked the history at `throughLsn`. */
  get isOvertaken(): boolean {
    return this.#isOvertaken;
  }
  /** When this process first worked on the hydration. */
  get startedAtMs(): number | null {
    return this.#startedAtMs;
  }
  get progress(): HydrationProgress {
    const { id, cursor, highestPage, copiedBytes, isCopied } = this;
    return { id, throughLsn: this.#throughLsn ?? NO_LSN, cursor, highestPage, copiedBytes, isCopied };
  }

  /** Restores stored progress at startup, unless none survived or it belongs to another hydration. */
  resume(progress: HydrationProgress | null): void {
    if (progress === null || progress.id !== this.id) return;
    this.#throughLsn = progress.throughLsn;
    this.#copied = progress;
    this.#isCopied = progress.isCopied;
  }

  begin(nowMs: number): void {
    this.#startedAtMs ??= nowMs;
  }

  /** Fixes the LSN as of which pages are copied, as reported by a source. */
  settleThrough(throughLsn: Lsn): void {
    this.#throughLsn = throughLsn;
  }

  prove(lsn: Lsn): void {
    this.#provenLsn = lsn;
  }

  /** Records the progress that has been written to the store. */
  moveTo(copied: Copied, pagesAtSource: number): void {
    this.#copied = copied;
    this.#pagesAtSource = pagesAtSource;
    this.#isOvertaken = false;
  }

  noteOvertaken(): void {
    this.#isOvertaken = true;
  }

  /** Makes the next source fix a new LSN. Its first reply also replaces the stored progress. */
  startOver(): void {
    this.moveTo({ cursor: null, highestPage: 0, copiedBytes: 0 }, this.#pagesAtSource);
    this.sources.succeed();
  }

  /** Charges copied bytes to the rate limiter, which delays the next request accordingly. */
  charge(bytes: number, bytesPerSecond: number, nowMs: number): void {
    this.#throttledUntilMs =
      Math.max(this.#throttledUntilMs, nowMs - BURST_MS) + (1_000 * bytes) / bytesPerSecond;
    this.sources.waitUntil(this.#throttledUntilMs);
  }

  endCopy(): void {
    this.#isCopied = true;
  }

  noteComplete(isComplete: boolean): void {
    this.#isComplete = isComplete;
  }
}
