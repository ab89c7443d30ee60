/**
 * The main thread's view of a volume's pages: the shared cache in memory, and the versions above VDL. It never waits
 * for a page or a lock, and touches no file.
 *
 * Invariants
 * 1. For each page in `#written`, it has every version from its oldest one to `head`.
 * 2. A version of the main thread's own leaves only when it is durable, or when the writer thread has it.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toLsn } from '../../../src/log/lsn.ts';
import { applyInPlace } from '../../../src/log/page-diff.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { IsSeen, SharedPages, WrittenPage } from '../cache/shared-pages.ts';
import { ZERO_PAGE } from '../worker/vfs/page-cache.ts';

const MAX_FREE_FRAMES = 64;
const copy = new Uint8Array(PAGE_SIZE_BYTES);
const freeFrames: Uint8Array[] = [];

/** Counts the versions above VDL of all volumes. */
export interface HeldPages {
  count: number;
}

export class ShortPages {
  /** The CPL of the newest commit of either thread that the main thread knows. */
  head: Lsn;
  /** The LSN of the version that `peek` last returned. */
  returnedLsn = 0;
  readonly #shared: () => SharedPages | null;
  readonly #held: HeldPages;
  readonly #written = new Map<number, WrittenPage[]>();
  /** The same versions, in the order of their LSNs. */
  #submitted: WrittenPage[] = [];

  constructor(head: Lsn, shared: () => SharedPages | null, held: HeldPages) {
    this.head = head;
    this.#shared = shared;
    this.#held = held;
  }

  get size(): number {
    return this.#submitted.length;
  }

  /** Returns the page at read point `at`, or null on a miss. The result is valid until the next call. */
  peek(page: number, at: number, frame: Uint8Array = copy): Uint8Array | null {
    const versions = this.#written.size === 0 ? undefined : this.#written.get(page);
    const version = versions?.findLast(({ lsn }) => lsn <= at);
    if (version !== undefined) {
      this.returnedLsn = version.lsn;
      return version.data;
    }
    const shared = this.#shared();
    const found = shared?.tryRead(page, at, frame) ?? 'nothing';
    if (shared === null || found === 'nothing') return null;
    this.returnedLsn = shared.returnedLsn;
    return found === 'zeros' ? ZERO_PAGE : frame;
  }

  /** Works like `peek`, but returns null for a page that was never written: storage has no base for its delta. */
  baseAt(page: number, at: number): Uint8Array | null {
    const known = this.peek(page, at);
    return known === ZERO_PAGE ? null : known;
  }

  takeFrame(): Uint8Array {
    return freeFrames.pop() ?? new Uint8Array(PAGE_SIZE_BYTES);
  }

  giveFrame(frame: Uint8Array): void {
    if (freeFrames.length < MAX_FREE_FRAMES) freeFrames.push(frame);
  }

  /**
   * Adds a commit of the main thread, which the caller must then submit. Returns false if a lock is held. The cached
   * versions whose validity has ended by then are only fetched again.
   */
  putOwn(changes: readonly PageChange[], frames: readonly Uint8Array[]): boolean {
    const shared = this.#shared();
    if (!changes.every(({ page }, i) => shared?.trySupersede(page, this.head + 1 + i))) return false;
    for (const [i, { page }] of changes.entries())
      this.#put(page, this.head + 1 + i, frames[i] as Uint8Array);
    this.head = toLsn(this.head + changes.length);
    return true;
  }

  /** Repeats the writer thread's next commit, so that the main thread can use its pages before they are durable. */
  follow(changes: readonly PageChange[]): void {
    for (const [i, { page, kind, body }] of changes.entries()) {
      const base = kind === 'image' ? body : this.baseAt(page, this.head);
      if (base === null) continue;
      const frame = this.takeFrame();
      frame.set(base);
      if (kind === 'delta') applyInPlace(frame, body);
      this.#put(page, this.head + 1 + i, frame);
    }
    this.head = toLsn(this.head + changes.length);
  }

  /** Skips commits of the writer thread. That thread has all versions that are dropped here. */
  skipTo(head: Lsn): void {
    this.head = head;
    if (this.#submitted.length === 0) return;
    this.#held.count -= this.#submitted.length;
    this.#written.clear();
    this.#submitted = [];
  }

  /** Returns copies, because a message may be posted after the frames have been reused. */
  versionsAbove(lsn: Lsn): WrittenPage[] {
    return this.#submitted.filter((one) => one.lsn > lsn).map((one) => ({ ...one, data: one.data.slice() }));
  }

  /** Moves the versions that have become durable to the shared cache. */
  advance(vdl: Lsn, isSeen: IsSeen): void {
    const shared = this.#shared();
    let count = 0;
    for (const { page, lsn, data } of this.#submitted) {
      if (lsn > vdl) break;
      count += 1;
      const versions = this.#written.get(page) as WrittenPage[];
      versions.shift();
      const through = (versions[0]?.lsn ?? Number.POSITIVE_INFINITY) - 1;
      if (versions.length === 0) this.#written.delete(page);
      if (through >= vdl) shared?.tryPutWritten({ page, lsn, data }, through, isSeen, this.head);
      this.giveFrame(data);
    }
    this.#held.count -= count;
    this.#submitted.splice(0, count);
  }

  #put(page: number, lsn: number, data: Uint8Array): void {
    const version = { page, lsn, data };
    const versions = this.#written.get(page);
    if (versions === undefined) this.#written.set(page, [version]);
    else versions.push(version);
    this.#submitted.push(version);
    this.#held.count += 1;
  }
}
