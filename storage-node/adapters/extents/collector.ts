/**
 * Returns the space of deleted chunks and rows to the disk. It counts a segment's live bytes once enough of them have died,
 * deletes the files that have none, and rewrites sparse ones one at a time, the emptiest first.
 *
 * Invariants
 * 1. A count only chooses files. A chosen file is retired, the queued writes end, and only then are its references looked
 *    up. That search misses none, because nothing new can point to a retired file.
 * 2. A file is deleted only after a flush, or a power cut would revive what pointed to it.
 * 3. Each step of a rewrite first checks that the rest of the file fits on the disk.
 * 4. Nothing is collected before the journal is replayed, because only the journal may point to the newest chunks.
 */
import { MIB } from '../../../src/base/limits.ts';
import type { KvOp, Random } from '../../../src/env/env.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import {
  type Conditions,
  DEAD_SHARE,
  type FileCollector,
  type Load,
  type MoveConditions,
} from '../file-collector.ts';
import { FileMove } from './file-move.ts';
import type { ExtentParts } from './parts.ts';
import { findReferences, type References } from './references.ts';
import type { ExtentFile, SegmentFiles } from './segment-files.ts';

/** A count reads a hundredth of the segment's size. It is due once this share of that size has died. */
const COUNT_SHARE: Readonly<Record<Load, number>> = { busy: 1 / 16, idle: 1 / 256, short: 0 };
/** The most dead files that share one flush. */
const FILES_PER_FLUSH = 64;
/** The most rewrites that share one search for references. Dead files wait meanwhile. */
const REWRITES_PER_SEARCH = 16;
/** The most spare space that a rewrite leaves to those of other nodes on its disk. */
const MAX_MARGIN_BYTES = 64 * MIB;
/** A file that cannot be read is left out of twice as many passes each time, up to this many: an hour. */
const MAX_SKIPPED_PASSES = 720;
const STOPPED = new Error('the collector has stopped');

interface CollectorOptions {
  readonly parts: ExtentParts;
  /** Runs `work` after all queued writes and before later ones. After a failure of the store, it never does. */
  readonly between: (work: () => Promise<void>) => void;
  readonly isReplayed: () => boolean;
  readonly random: Pick<Random, 'next'>;
  readonly onUnreadable?: (fileName: string) => void;
}

interface Count {
  readonly liveBytes: number;
  /** Later appends count as live. */
  readonly deadBytes: number;
  /** True if the file is losing data quickly. Data that is being deleted is not worth moving. */
  isShrinking: boolean;
}

export class ExtentCollector implements FileCollector {
  readonly #options: CollectorOptions;
  readonly #counts = new WeakMap<ExtentFile, Count>();
  readonly #failures = new WeakMap<ExtentFile, { readonly count: number; readonly retryPass: number }>();
  #passes = 0;
  /** The files without references that wait for a flush. */
  #cleared: ExtentFile[] = [];
  #running: Promise<unknown> = Promise.resolve();
  #endTurn: (() => void) | null = null;
  #isStopped = false;

  constructor(options: CollectorOptions) {
    this.#options = options;
  }

  deleteDead(conditions: Conditions): Promise<void> {
    return this.#alone(() => this.#deleteDead(conditions));
  }

  rewrite(conditions: Conditions): Promise<void> {
    return this.#alone(async () => {
      this.#passes += 1;
      const isSparse = (file: ExtentFile): boolean =>
        this.#passes >= (this.#failures.get(file)?.retryPass ?? 0) && this.#isSparse(file, conditions.load());
      for (const segment of [...this.#options.parts.files.segments.values()]) {
        const sparse = [...segment.files.values()].filter(isSparse);
        for (const file of segment.files.values()) {
          const count = this.#counts.get(file);
          if (count !== undefined) count.isShrinking = false;
        }
        if (sparse.length === 0) continue;
        sparse.sort((a, b) => this.#deadShareOf(b) - this.#deadShareOf(a));
        const spareBytes = await conditions.spareBytes();
        const fitting = sparse.filter((file) => (this.#counts.get(file)?.liveBytes ?? 0) <= spareBytes);
        await this.#clear(segment, fitting.slice(0, REWRITES_PER_SEARCH), conditions, isSparse);
        // Dead files must not wait for the end of a long pass.
        await this.#deleteDead(conditions);
      }
    });
  }

  /** Removes the dead bytes of the volumes that are gone. Yields after each step, and returns false if it had to leave some. */
  async *erase(
    isGone: (volume: VolumeId) => boolean,
    conditions: MoveConditions,
  ): AsyncGenerator<void, boolean> {
    const gone = [...this.#options.parts.files.all()].filter(({ segment }) => isGone(segment.volume));
    for (let at = 0; at < gone.length; at += FILES_PER_FLUSH) {
      const some = gone.slice(at, at + FILES_PER_FLUSH);
      await this.#alone(async () => {
        for (const segment of new Set(some.map((file) => file.segment))) {
          const own = some.filter((file) => file.segment === segment && !file.isRetired);
          await this.#clear(segment, own, conditions, () => true);
        }
        await this.#removeCleared();
      });
      yield;
    }
    return gone.every((file) => file.segment.files.get(file.number) !== file);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#endTurn?.();
    await this.#running;
  }

  #alone(work: () => Promise<void>): Promise<void> {
    const result = this.#running
      .then(() => (this.#isStopped || !this.#options.isReplayed() ? undefined : work()))
      .catch((error: unknown) => {
        if (error !== STOPPED) throw error;
      });
    this.#running = result.catch(() => undefined);
    return result;
  }

  async #deleteDead(conditions: Conditions): Promise<void> {
    for (const segment of [...this.#options.parts.files.segments.values()]) {
      if (!segment.mayHaveFreed(COUNT_SHARE[conditions.load()])) continue;
      const dead = await this.#count(segment, conditions);
      await this.#clear(segment, dead, conditions, () => false);
      if (this.#cleared.length >= FILES_PER_FLUSH) await this.#removeCleared();
    }
    await this.#removeCleared();
  }

  /** Returns the files that seem to be dead. */
  async #count(segment: SegmentFiles, conditions: MoveConditions): Promise<ExtentFile[]> {
    const files = [...segment.files.values()].filter(({ isLost, isRetired }) => !isLost && !isRetired);
    const sizes = files.map(({ sizeBytes }) => sizeBytes);
    segment.noteCounted();
    // The pointers and rows of the newest appends are on their way.
    await Promise.all(files.map(({ written }) => written));
    await this.#inTurn(async () => undefined);
    const found = await findReferences(this.#options.parts, segment, () => this.#pause(conditions));
    for (const [i, file] of files.entries()) {
      const liveBytes = found.get(file.number)?.liveBytes ?? 0;
      const deadBytes = Math.max(0, (sizes[i] as number) - liveBytes);
      const diedBytes = deadBytes - (this.#counts.get(file)?.deadBytes ?? 0);
      this.#counts.set(file, { liveBytes, deadBytes, isShrinking: diedBytes > liveBytes * DEAD_SHARE.short });
    }
    return files.filter((file, i) => !found.has(file.number) && file.sizeBytes === sizes[i]);
  }

  #deadShareOf(file: ExtentFile): number {
    return (this.#counts.get(file)?.deadBytes ?? 0) / Math.max(1, file.sizeBytes);
  }

  #isSparse(file: ExtentFile, load: Load): boolean {
    const count = this.#counts.get(file);
    if (count === undefined || count.deadBytes < this.#options.parts.limits.deadBytes) return false;
    return this.#deadShareOf(file) >= DEAD_SHARE[load] && (load === 'short' || !count.isShrinking);
  }

  /** Adds the files to `#cleared`, except for those that have live bytes which may not or cannot be moved. */
  async #clear(
    segment: SegmentFiles,
    files: readonly ExtentFile[],
    conditions: MoveConditions,
    mayMove: (file: ExtentFile) => boolean,
  ): Promise<void> {
    if (files.length === 0) return;
    for (const file of files) file.isRetired = true;
    await Promise.all(files.map(({ written }) => written));
    await this.#inTurn(async () => undefined);
    const found = await findReferences(this.#options.parts, segment, () => this.#pause(conditions));
    for (const file of files) {
      const references = found.get(file.number);
      const isWanted = (): boolean => mayMove(file);
      if (references !== undefined && !(await this.#move(file, references, conditions, isWanted))) {
        file.isRetired = false;
        continue;
      }
      this.#cleared.push(file);
      // The next rewrite may need this file's space.
      if (references !== undefined) await this.#removeCleared();
    }
  }

  async #move(
    file: ExtentFile,
    references: References,
    conditions: MoveConditions,
    isWanted: () => boolean,
  ): Promise<boolean> {
    const { parts, random } = this.#options;
    const leftOverBytes = (await conditions.spareBytes()) - references.liveBytes;
    if (!isWanted() || leftOverBytes < 0) return false;
    // Nodes that share a disk give way at different margins, so that one of them has room to finish.
    const marginBytes = Math.min(leftOverBytes / 2, MAX_MARGIN_BYTES) * random.next();
    const move = await FileMove.plan(parts, file, references);
    const allBytes = move.leftBytes;
    for (let leftBytes = allBytes; leftBytes > 0; leftBytes = move.leftBytes) {
      const fits = (await conditions.spareBytes()) - leftBytes >= marginBytes;
      if (!fits || !(await move.copyStep())) {
        if (fits) this.#backOff(file);
        if (leftBytes < allBytes) file.segment.noteFreed();
        return false;
      }
      await this.#pause(conditions);
    }
    for (const work of move.turns()) await this.#inTurn(work);
    return true;
  }

  #backOff(file: ExtentFile): void {
    const { count = 0 } = this.#failures.get(file) ?? {};
    this.#failures.set(file, {
      count: count + 1,
      retryPass: this.#passes + Math.min(2 ** count, MAX_SKIPPED_PASSES),
    });
    this.#options.onUnreadable?.(file.name);
  }

  async #removeCleared(): Promise<void> {
    const { store, files, maps } = this.#options.parts;
    const cleared = this.#cleared;
    if (cleared.length === 0) return;
    this.#cleared = [];
    const ops = cleared.map(({ summaryKey: key }): KvOp => ({ type: 'del', key }));
    await this.#inTurn(() => maps.commit([], ops));
    await store.flush();
    for (const file of cleared) await files.remove(file);
  }

  /** A failure of `work` is the collector's own, so that a damaged map does not count as a failed write. */
  #inTurn(work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#endTurn = () => reject(STOPPED);
      if (this.#isStopped) reject(STOPPED);
      else this.#options.between(() => (this.#isStopped ? Promise.resolve() : work().then(resolve, reject)));
    });
  }

  async #pause({ pause }: MoveConditions): Promise<void> {
    await pause();
    if (this.#isStopped) throw STOPPED;
  }
}
