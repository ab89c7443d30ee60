/**
 * Keeps the deleted rows of a clone's source from embedded replicas, which need the very pages of its raw indexes
 * (engine/sql/raw-indexes.ts). Before a sync, an ordinary commit scrubs each index that has not been scrubbed yet.
 *
 * That commit leaves the clone's id in row 0 of the index's table, which SQLite does not use and no client can write.
 * The mark is thus part of the state: a backtrack removes it with the scrub, and a clone of the clone has the wrong one.
 *
 * Invariant: a state of a clone is sent only if its own pages show that every raw index is marked, or empty.
 */
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import { SqlFailure, type SqlValue } from '../../engine/api.ts';
import { cannotScrub, scrubIndex } from '../mask/scrub-indexes.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { RawIndex } from '../../engine/sql/raw-indexes.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import { readCloneOrigin } from '../../timelines/origin.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { sqlSide } from '../diff/engine-side.ts';
import { firstRecords, readCells, readRawIndexes } from '../diff/identity/stored-schema.ts';
import { pagesAt } from '../../timelines/changed-pages/point-pages.ts';
import { queryOne } from '../diff/side.ts';

/** An entry takes about 200 bytes, and spares a sync a few reads. */
const MAX_KNOWN_VOLUMES = 100_000;
/** A scrub is repeated only if a client has created or emptied an index, or rewound the volume, at the same time. */
const MAX_SCRUBS = 3;

interface KnownVolume {
  readonly run: number;
  /** Null unless the volume is a clone. */
  readonly mark: VolumeId | null;
  readonly scrubbedLsn: number | null;
}

export class CloneScrubs {
  readonly #context: ComputeContext;
  readonly #known = new BoundedMap<VolumeId, KnownVolume>(MAX_KNOWN_VOLUMES);
  readonly #mutex = new KeyedMutex();

  constructor(context: ComputeContext) {
    this.#context = context;
  }

  /** Returns `current` if it may be sent, and otherwise a newer state from `resolve` that may. */
  async scrubbed(current: ResolvedPoint, resolve: () => Promise<ResolvedPoint>): Promise<ResolvedPoint> {
    if ((await this.#unscrubbed(current)) === null) return current;
    // Replicas that begin together need only one scrub.
    return this.#mutex.take(current.name, async () => {
      for (let scrubs = 0; ; scrubs += 1) {
        const state = await resolve();
        const found = await this.#unscrubbed(state);
        if (found === null) return state;
        if (scrubs === MAX_SCRUBS) throw keepsChanging(state.name);
        await this.#scrub(state, found.indexes, found.mark);
      }
    });
  }

  async #unscrubbed(
    state: ResolvedPoint,
  ): Promise<{ readonly indexes: readonly RawIndex[]; readonly mark: VolumeId } | null> {
    const { volume, run, lsn } = state.point;
    const known = this.#known.get(volume);
    if (known?.run === run && (known.mark === null || known.scrubbedLsn === lsn)) return null;
    const mark =
      known?.mark ?? (await readCloneOrigin(this.#context.directory, state.manifest))?.clone ?? null;
    const pages = pagesAt(this.#context, state);
    const indexes: RawIndex[] = [];
    for (const index of mark === null ? [] : await readRawIndexes(pages)) {
      const isScrubbed =
        index.kind === 'samples'
          ? (await readCells(pages, index.rootPage)).length === 0
          : isMark((await firstRecords(pages, index.rootPage))[0]?.[1], mark);
      if (!isScrubbed) indexes.push(index);
    }
    if (mark !== null && indexes.length > 0) return { indexes, mark };
    this.#known.set(volume, { run, mark, scrubbedLsn: lsn });
    return null;
  }

  async #scrub({ name, point }: ResolvedPoint, indexes: readonly RawIndex[], mark: VolumeId): Promise<void> {
    const { volumes, logger } = this.#context;
    const { engine, log, mode } = await volumes.get(name);
    if (log.volume !== point.volume) return;
    if (mode?.kind === 'secondary') throw notScrubbedHere(name);
    await using connection = closing(
      await engine.connect({ readonly: false, isInternal: true, isApplier: true }),
    );
    const side = sqlSide(connection);
    try {
      await queryOne(side, 'BEGIN IMMEDIATE');
      for (const index of indexes) {
        const scrub = scrubIndex(index);
        for (let step = scrub.next(); step.done !== true;)
          step = scrub.next(await queryOne(side, step.value));
        if (index.kind !== 'samples')
          await queryOne(side, `REPLACE INTO main.${quoted(index.table)} VALUES (0, ?1)`, [
            Buffer.from(mark),
          ]);
      }
      await queryOne(side, 'COMMIT');
    } catch (error) {
      throw error instanceof SqlFailure ? cannotScrub(error) : error;
    }
    logger.log('info', 'rewrote the indexes of a clone for its embedded replicas', { volume: name });
  }
}

function isMark(value: SqlValue | undefined, mark: VolumeId | null): boolean {
  return value instanceof Uint8Array && Buffer.from(value).toString() === mark;
}

function notScrubbedHere(name: string): TidemarkError {
  return new TidemarkError(
    'WRONG_MODE',
    `the indexes of the clone '${name}' may have its source's deleted rows, and a secondary region cannot rewrite them`,
    { nextStep: 'Sync any embedded replica of it once with the primary region, which does that.' },
  );
}

function keepsChanging(name: string): TidemarkError {
  return new TidemarkError(
    'UNAVAILABLE',
    `the indexes of '${name}' kept changing while they were rewritten`,
    {
      nextStep: 'Sync again later.',
    },
  );
}
