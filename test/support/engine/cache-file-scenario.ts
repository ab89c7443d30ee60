/**
 * A volume's page cache with its file, through closes, restarts, backtracks and commits that are lost. A writer and two
 * readers take turns wherever a real thread could be preempted: before and after each lock. The file is damaged, rolled
 * back, deleted and emptied meanwhile. Every page that any of them gets must be the version of its read point.
 */
import { strict as assert } from 'node:assert';
import { existsSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CacheFile } from '../../../compute-node/engine/cache/cache-file.ts';
import { CacheDirectory } from '../../../compute-node/engine/cache/cache-directory.ts';
import { CacheFiles, type CacheFilesOptions } from '../../../compute-node/engine/cache/cache-files.ts';
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { PageCache } from '../../../compute-node/engine/worker/vfs/page-cache.ts';
import { masterKey } from '../../../src/adapters/encryption/master-keys.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { GIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type RunId, toLsn, type VolumeId } from '../../../src/log/lsn.ts';
import { SeededRandom } from '../seeded-random.ts';

const PAGES = 150;
const OPENINGS = 6;
const ROUNDS = 8;
const STEPS = 60;
/** Each opening starts a run this far above the last. */
const GAP = 1_000_000;

export function testCacheOptions(
  directory: string,
  more: Partial<CacheFilesOptions> = {},
): CacheFilesOptions {
  return {
    directory: new CacheDirectory(directory, 'cluster', 'test'),
    diskBytes: 1_024 * PAGE_SIZE_BYTES,
    memoryBytes: GIB,
    logger: silentLogger,
    isStoragePlain: async () => true,
    loadMasterKey: async () => masterKey(new Uint8Array(32)),
    readFreeSpace: async () => ({ freeBytes: GIB, totalBytes: GIB }),
    ...more,
  };
}

/** Every word of a version holds its LSN. */
export function versionOf(lsn: number): Uint8Array {
  return new Uint8Array(new Int32Array(PAGE_SIZE_BYTES / 4).fill(lsn).buffer);
}

interface Thread {
  readonly pages: SharedPages;
  readonly cache: PageCache;
  isBusy: boolean;
}

export interface CacheFileCounts {
  fileHits: number;
  /** The pages that a file held right after it was revived. */
  revived: number;
}

export class CacheFileScenario {
  readonly counts: CacheFileCounts = { fileHits: 0, revived: 0 };
  readonly #seed: number;
  readonly #random: SeededRandom;
  /** The records of the current timeline, in order. */
  #log = Array.from({ length: PAGES }, (_, i) => ({ lsn: i + 1, page: i + 1 }));
  /** The version of each page in each state that a file was kept for. */
  readonly #states = new Map<number, readonly number[]>();
  /** The latest read points. None lies inside a large commit. */
  #points = [PAGES];
  #vdl = PAGES;
  #head = PAGES;
  #threads: Thread[] = [];
  #isLargeCommitOpen = false;
  #oldContent: Buffer | null = null;

  private constructor(seed: number) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
  }

  static async run(seed: number): Promise<CacheFileCounts> {
    const scenario = new CacheFileScenario(seed);
    const directory = mkdtempSync(join(tmpdir(), 'tidemark-test-cache-'));
    try {
      await scenario.#run(directory);
      return scenario.counts;
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }

  async #run(directory: string): Promise<void> {
    const random = this.#random;
    const isPlain = random.chance(0.5);
    const diskBytes = random.pick([64, 256]) * PAGE_SIZE_BYTES;
    const options = testCacheOptions(directory, { diskBytes, isStoragePlain: async () => isPlain });
    let files = (await CacheFiles.open(options)) as CacheFiles;
    try {
      for (let opening = 0; opening < OPENINGS; opening += 1) {
        await this.#serve(files);
        this.#meanwhile();
        if (random.chance(0.3)) await files.settled();
        if (!random.chance(0.3)) continue;
        await files.close();
        files = (await CacheFiles.open(options)) as CacheFiles;
      }
    } finally {
      await files.close();
    }
  }

  async #serve(files: CacheFiles): Promise<void> {
    const random = this.#random;
    const opened = this.#stateAt(this.#vdl);
    const file = files.fileFor('v' as VolumeId, {
      state: () => {
        this.#states.set(this.#vdl, this.#stateAt(this.#vdl));
        return { run: 1 as RunId, lsn: toLsn(this.#vdl), headEpoch: { number: 1, writerId: 'a' } };
      },
      changedSince: async ({ lsn }) =>
        new Set(opened.flatMap((version, page) => (version === this.#states.get(lsn)?.[page] ? [] : page))),
    });
    // More than 128 slots make two parts.
    const main = SharedPages.create(random.pick([8, 30, 128]) * PAGE_SIZE_BYTES, file.index.buffers);
    file.start(main);
    this.#threads = (['writer', 'reader', 'reader'] as const).map((role) => this.#threadOf(main, role));
    // Clients do not wait for the file.
    for (let i = random.below(20); i > 0; i -= 1) this.#step();
    await file.settled;
    this.counts.revived += opened.filter(
      (_, page) => page > 0 && file.index.pageIn(file.index.slotOf(page)) === page,
    ).length;
    for (let round = 0; round < ROUNDS; round += 1) {
      this.#disturb(files, file);
      for (let i = 0; i < STEPS; i += 1) this.#step();
      await (random.chance(0.5) ? nextTurn() : file.settled);
    }
    if (random.chance(0.3)) this.#sendLargeCommit();
    for (const { pages, cache } of this.#threads.splice(0)) {
      this.counts.fileHits += cache.fileHits;
      pages.close();
    }
    void file.close(true, Promise.resolve());
  }

  #threadOf(main: SharedPages, role: 'writer' | 'reader'): Thread {
    const pages = new SharedPages(main.buffers);
    const { locks } = pages;
    const [lock, unlock] = [locks.lock.bind(locks), locks.unlock.bind(locks)];
    const preempt = (): void => {
      while (this.#random.chance(0.25)) this.#step();
    };
    locks.lock = (part) => {
      preempt();
      lock(part);
    };
    locks.unlock = (part) => {
      unlock(part);
      preempt();
    };
    return { pages, cache: new PageCache(0, pages, role), isBusy: false };
  }

  /** Between two openings, commits are lost or recovered, other nodes write, and an operator may backtrack. */
  #meanwhile(): void {
    const random = this.#random;
    let end = this.#isLargeCommitOpen || random.chance(0.5) ? this.#vdl : this.#head;
    if (random.chance(0.3))
      end = this.#log[Math.max(PAGES, this.#log.length - random.below(80)) - 1]?.lsn ?? end;
    this.#log = this.#log.filter(
      ({ lsn }) => lsn <= (this.#isLargeCommitOpen ? Math.min(end, this.#vdl) : end),
    );
    this.#isLargeCommitOpen = false;
    this.#head += GAP;
    for (let i = random.below(3) * 10; i > 0; i -= 1) this.#append(1 + random.below(PAGES));
    this.#vdl = this.#head;
    this.#points = [this.#head];
  }

  #step(): void {
    const random = this.#random;
    const at = random.below(this.#threads.length);
    const thread = this.#threads[at];
    if (thread === undefined || thread.isBusy) return;
    thread.isBusy = true;
    if (at === 0 && random.chance(0.4)) this.#write(thread);
    else this.#read(thread, at === 0 ? this.#head : (this.#points.at(-random.pick([1, 1, 5])) ?? this.#vdl));
    thread.isBusy = false;
    if (at === 0 && this.#points.at(-1) !== this.#vdl) this.#points.push(this.#vdl);
  }

  #write({ cache, pages }: Thread): void {
    const random = this.#random;
    const page = this.#somePage();
    const lsn = this.#append(page);
    cache.putSubmitted(page, lsn, versionOf(lsn));
    if (random.chance(0.6)) this.#vdl = this.#head;
    cache.advance(this.#vdl, () => random.chance(0.5));
    if (this.#vdl !== this.#head || !random.chance(0.06)) return;
    if (random.chance(0.3)) {
      // A read replica learns of a large commit in this way.
      for (let i = 0; i < 20; i += 1) this.#append(1 + random.below(PAGES));
      pages.clear(this.#head);
    } else this.#sendLargeCommit();
    this.#isLargeCommitOpen = false;
    this.#vdl = this.#head;
  }

  #sendLargeCommit(): void {
    const writer = this.#threads[0] as Thread;
    const wasBusy = writer.isBusy;
    writer.isBusy = true;
    this.#vdl = this.#head;
    writer.cache.advance(this.#vdl, () => false);
    const first = 1 + this.#random.below(PAGES - 10);
    for (let i = 0; i < 10; i += 1) writer.pages.supersede(first + i, this.#vdl + 1);
    for (let i = 0; i < 10; i += 1) {
      const lsn = this.#append(first + i);
      writer.cache.putSent(first + i, lsn, versionOf(lsn));
    }
    this.#isLargeCommitOpen = true;
    writer.isBusy = wasBusy;
  }

  #read({ cache }: Thread, at: number): void {
    const first = this.#somePage();
    const last = this.#random.chance(0.05) ? Math.min(PAGES, first + 40) : first;
    for (let page = first; page <= last; page += 1) {
      const data = cache.get(page, at);
      const lsn = this.#versionAt(page, at);
      if (data === null) {
        const stored = Math.min(at, this.#vdl);
        cache.putFetched(page, lsn, stored, versionOf(lsn), last > first ? 'scan' : 'now');
        continue;
      }
      const what = `seed ${this.#seed}: page ${page} at ${at}`;
      assert.ok(Buffer.from(data).equals(versionOf(lsn)), `${what} is not version ${lsn}`);
      assert.equal(cache.returnedLsn, lsn, what);
    }
  }

  #disturb(files: CacheFiles, file: CacheFile): void {
    const random = this.#random;
    const { path } = file.index.buffers;
    const content = existsSync(path) ? readFileSync(path) : null;
    const choice = content === null ? 0 : random.below(20);
    if (choice === 0) void files.maintain();
    if (choice === 1) void file.empty();
    if (choice === 2) file.saveFrom(random.below(8));
    if (choice === 3) rmSync(path);
    if (choice === 4) truncateSync(path, random.below((content as Buffer).length + 1));
    // The disk has lost the writes since an earlier round.
    if (choice === 5 && this.#oldContent !== null) writeFileSync(path, this.#oldContent, { flag: 'r+' });
    this.#oldContent = content;
  }

  /** A few pages share slots of the smaller file, and are used often. */
  #somePage(): number {
    const random = this.#random;
    return random.chance(0.4) ? 1 + random.below(6) + 64 * random.below(3) : 1 + random.below(PAGES);
  }

  #append(page: number): number {
    this.#head += 1;
    this.#log.push({ lsn: this.#head, page });
    return this.#head;
  }

  #versionAt(page: number, at: number): number {
    return this.#log.findLast((record) => record.page === page && record.lsn <= at)?.lsn ?? 0;
  }

  #stateAt(at: number): number[] {
    return Array.from({ length: PAGES + 1 }, (_, page) => this.#versionAt(page, at));
  }
}
