/**
 * Looks for volumes with a record but no name. It resumes the cleanup of dropped ones, and cleans up half-made
 * volumes and clones. Every compute node sweeps periodically.
 *
 * Invariant: a nameless volume that is not marked as dropped may still be in creation. It is left alone for
 * ORPHAN_AGE_MS after it was first seen nameless, or after its creator last wrote its retention register. Its name
 * register is then read again, because a listing alone never justifies removing a name.
 */
import { isTidemarkError, type TidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { decodeRetention } from '../../src/register/codec.ts';
import { placeOf } from '../../src/register/place.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ComputeContext } from './context.ts';
import { listedRetired, seemsToKeepHistory } from './history-expiry/earlier-volumes.ts';
import { type Cleanup, isNamed, type SweepRound, type CleanupWait } from './cleanup.ts';

const ORPHAN_AGE_MS = 120_000;

interface Nameless {
  /** The time when the volume was first seen nameless, or when its retention register last changed. */
  sinceMs: number;
  /** The last seen version of its retention register, or null before the first read. */
  version: number | null;
  waiting: CleanupWait | null;
}

export class Sweep {
  readonly #context: ComputeContext;
  readonly #cleanup: Cleanup;
  readonly #orphanAgeMs: number;
  /** The volumes that the last sweep saw without a name. */
  #nameless = new Map<VolumeId, Nameless>();

  constructor(context: ComputeContext, cleanup: Cleanup, orphanAgeMs = ORPHAN_AGE_MS) {
    this.#context = context;
    this.#cleanup = cleanup;
    this.#orphanAgeMs = orphanAgeMs;
  }

  async run(): Promise<void> {
    const { directory, clock, logger } = this.#context;
    const { nameless, recordless } = await directory.listing.unmatched();
    const round: SweepRound = {
      hasRecord: (volume) => directory.listing.hasRecord(volume),
      silent: new Set(),
    };
    const nowMs = clock.now().monotonicMs;
    // One volume's failure must not block the cleanup of the others.
    const failures: { readonly name: string; readonly error: TidemarkError }[] = [];
    const noteFailure = ({ name }: NamedVolume, error: unknown): void => {
      if (!isTidemarkError(error)) throw error;
      failures.push({ name, error });
    };
    for (const named of recordless)
      await this.#clearEmptyName(named).catch((error) => noteFailure(named, error));
    const seenNow = new Map<VolumeId, Nameless>();
    for (const record of nameless) {
      if (seemsToKeepHistory(directory, record.volume, clock.now().wallMicros)) continue;
      const seen = this.#nameless.get(record.volume) ?? { sinceMs: nowMs, version: null, waiting: null };
      seenNow.set(record.volume, seen);
      try {
        if (seen.waiting !== null) seen.waiting = await this.#cleanup.resume(record, seen.waiting, round);
        else if (await this.#isLeft(record, seen, nowMs))
          seen.waiting = await this.#cleanup.run(record, round);
      } catch (error) {
        noteFailure(record, error);
      }
    }
    this.#nameless = seenNow;
    if (failures.length > 0)
      logger.log('warn', 'could not clean up a dropped volume; will retry', {
        ...failures[0],
        volumes: failures.length,
      });
  }

  /**
   * Removes a name that leads to no volume. A creator that stalled for long may have written the name after
   * its volume was cleaned up, or even forgotten.
   */
  async #clearEmptyName(named: NamedVolume): Promise<void> {
    if ((await this.#context.directory.records.read(named.volume)) !== null) return;
    const { isDropped, isEmpty } = await this.#retentionOf(named);
    if (isDropped || isEmpty) await this.#cleanup.run(named);
  }

  /**
   * Returns true if the volume is dropped or abandoned. The name listing may come from only three storage
   * nodes, one of which may have lost data. So a volume that is not marked as dropped counts as abandoned
   * only if a quorum read of its name register does not lead to it.
   */
  async #isLeft(record: NamedVolume, seen: Nameless, nowMs: number): Promise<boolean> {
    if (listedRetired(this.#context.directory, record.volume) !== null) return true;
    const { isDropped, version } = await this.#retentionOf(record);
    if (isDropped || this.#context.directory.names.dropping(record.name)?.volume === record.volume)
      return true;
    if (seen.version !== null && seen.version !== version) seen.sinceMs = nowMs;
    seen.version = version;
    return nowMs - seen.sinceMs >= this.#orphanAgeMs && !(await isNamed(this.#context, record));
  }

  async #retentionOf(named: NamedVolume): Promise<{ isDropped: boolean; isEmpty: boolean; version: number }> {
    const { registers } = this.#context.directory;
    const { value, version } = (await registers.readVolume('retention', named.volume, placeOf(named)))
      .content;
    return { isDropped: value !== null && decodeRetention(value).dropped, isEmpty: value === null, version };
  }
}
