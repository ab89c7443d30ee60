/**
 * Frees the space of deleted values. A pass first deletes the files without live values. It then *rewrites* sparse
 * files one at a time, the emptiest first: it moves their live values into LevelDB, and deletes them.
 *
 * Invariants
 * 1. An estimate only chooses files. Every key that may point to a file is looked up before the file is deleted.
 * 2. A moved value reads as it did before, damage included. Nothing here computes a value's checksum.
 * 3. Only a rewrite moves values, and each of its steps first checks that the rest of the file fits on the disk.
 */
import { nodeRandom } from '../../../src/adapters/random.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { compareKeys, parseKey } from '../../core/api/keys.ts';
import { type Conditions, DEAD_SHARE, type FileCollector, type MoveConditions } from '../file-collector.ts';
import type { FileList } from './block-files.ts';
import type { Summary } from './format.ts';
import type { LiveValue, ValueIndex } from './value-index.ts';

/** The most dead files that share one flush of the index. */
const FILES_PER_FLUSH = 32;
/** The most spare space that a rewrite leaves to those of other nodes on its disk. */
const MAX_MARGIN_BYTES = 64 * MIB;
/** LevelDB writes a moved value to its write-ahead log, and then to a table. */
const COPIES_OF_MOVED = 2;

export class Collector implements FileCollector {
  readonly #values: ValueIndex;
  /** Each file's live bytes at the previous pass. */
  #liveBefore = new Map<number, number>();
  #running: Promise<unknown> = Promise.resolve();
  #isStopped = false;

  constructor(values: ValueIndex) {
    this.#values = values;
  }

  /** Deletes the files that have no live values. */
  deleteDead(conditions: Conditions): Promise<void> {
    return this.#alone(() => this.#deleteDead(conditions));
  }

  /** Rewrites the files that are sparse. */
  rewrite(conditions: Conditions): Promise<void> {
    return this.#alone(() => this.#rewrite(conditions));
  }

  /** Rewrites the file if it may hold a value of a volume that is gone. Returns false if it had to leave one. */
  async erase(
    file: number,
    isGone: (volume: VolumeId) => boolean,
    conditions: MoveConditions,
  ): Promise<boolean> {
    const { files } = this.#values;
    const { values, brokenAt } = await files.list(file);
    const volumes = new Set(values.flatMap(({ key }) => parseKey(key)?.volume ?? []));
    if (brokenAt === null && ![...volumes].some(isGone)) return true;
    await this.#alone(async () => {
      if (files.sizes.has(file) && (await this.#moveOut(file, conditions, () => true)))
        await this.#values.remove([file]);
    });
    return !files.sizes.has(file);
  }

  /** Corrects a file's estimate, which overwritten keys inflate. */
  async recount(file: number): Promise<void> {
    const values = this.#values;
    const before = values.summaries.get(file);
    if (before === undefined) return;
    const live = await this.#findLive(file, await values.files.list(file), async () => undefined);
    if (live === null) return;
    const liveBytes = storedBytesOf(live);
    // If the summary has changed meanwhile, the count may include a deleted value.
    if (liveBytes !== before.liveBytes && !this.#isStopped)
      await values.amend(file, (summary) => (summary === before ? { liveBytes } : {}));
  }

  /** Ends the running pass after its current step. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  #alone(work: () => Promise<void>): Promise<void> {
    const result = this.#running.then(() => (this.#isStopped ? undefined : work()));
    this.#running = result.catch(() => undefined);
    return result;
  }

  async #deleteDead(conditions: Conditions): Promise<void> {
    const { files, summaries } = this.#values;
    const dead = [...files.sizes.keys()].filter((file) => (summaries.get(file)?.liveBytes ?? 0) === 0);
    for (let at = 0; at < dead.length; at += FILES_PER_FLUSH) {
      const empty: number[] = [];
      for (const file of dead.slice(at, at + FILES_PER_FLUSH))
        if (await this.#confirmDead(file, conditions)) empty.push(file);
      await this.#values.remove(empty);
    }
  }

  /** Returns whether the file has no live values. If it has some, its summary was wrong or lost, and is replaced. */
  async #confirmDead(file: number, { pause }: Conditions): Promise<boolean> {
    const values = this.#values;
    if (this.#isStopped) return false;
    const list = await values.files.list(file);
    const live = await this.#findLive(file, list, pause);
    if (live === null) return false;
    if (live.length === 0) return true;
    const keys = live.map(({ key }) => key).sort(compareKeys);
    const liveBytes = storedBytesOf(live);
    const sizeBytes = values.files.sizes.get(file) as number;
    const summary = values.summaries.get(file) ?? {
      sizeBytes,
      valueBytes: list.brokenAt === null ? storedBytesOf(list.values) : sizeBytes,
      isPacked: false,
      lowestKey: new Uint8Array(keys[0] as Uint8Array),
      highestKey: new Uint8Array(keys.at(-1) as Uint8Array),
    };
    await values.restore(file, { ...summary, liveBytes });
    return false;
  }

  /** Looks up every key that may point to the file. Returns null if the collector stops meanwhile. */
  async #findLive(file: number, list: FileList, pause: Conditions['pause']): Promise<LiveValue[] | null> {
    const live: LiveValue[] = [];
    for await (const keys of this.#values.candidates(file, list)) {
      if (this.#isStopped) return null;
      live.push(...(await this.#values.liveIn(file, keys)));
      await pause();
    }
    return live;
  }

  async #rewrite(conditions: Conditions): Promise<void> {
    const { summaries } = this.#values;
    const before = this.#liveBefore;
    this.#liveBefore = new Map([...summaries].map(([file, { liveBytes }]) => [file, liveBytes]));
    const emptiestFirst = [...summaries].sort(([, a], [, b]) => deadShareOf(b) - deadShareOf(a));
    for (const [file] of emptiestFirst) {
      const summary = summaries.get(file);
      if (this.#isStopped) return;
      if (summary === undefined) continue;
      // Values that are being deleted are not worth moving, so a file waits while it loses many.
      const lostBytes = (before.get(file) ?? Number.POSITIVE_INFINITY) - summary.liveBytes;
      if (conditions.load() !== 'short' && lostBytes > summary.liveBytes * DEAD_SHARE.short) continue;
      const isSparse = (): boolean => deadShareOf(summary) >= DEAD_SHARE[conditions.load()];
      if (!isSparse() || !(await this.#moveOut(file, conditions, isSparse))) continue;
      await this.#values.remove([file]);
      // Dead files must not wait for the end of a long pass.
      await this.#deleteDead(conditions);
    }
  }

  /** Moves the file's live values while `isWanted` holds and they fit. Returns whether the file has none left. */
  async #moveOut(file: number, conditions: MoveConditions, isWanted: () => boolean): Promise<boolean> {
    const values = this.#values;
    const leftOverBytes = async (): Promise<number> =>
      (await conditions.spareBytes()) - COPIES_OF_MOVED * (values.summaries.get(file)?.liveBytes ?? 0);
    const atStartBytes = await leftOverBytes();
    if (this.#isStopped || atStartBytes < 0) return false;
    // Nodes that share a disk give way at different margins, so that one of them has room to finish.
    const marginBytes = Math.min(atStartBytes / 2, MAX_MARGIN_BYTES) * nodeRandom.next();
    for await (const keys of values.candidates(file, await values.files.list(file))) {
      if ((await leftOverBytes()) < marginBytes || this.#isStopped || !isWanted()) return false;
      if (!(await values.move(file, keys))) return false;
      await conditions.pause();
    }
    return true;
  }
}

function deadShareOf({ liveBytes, valueBytes }: Summary): number {
  return 1 - liveBytes / valueBytes;
}

function storedBytesOf(values: readonly LiveValue[]): number {
  return values.reduce((sum, { storedBytes }) => sum + storedBytes, 0);
}
