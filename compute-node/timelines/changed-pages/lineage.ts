/**
 * Traces the ancestry of read points through the parents of clones. It reads the registers, which outlive the
 * name of a dropped parent.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import type { ReadPoint, Run } from '../../../src/log/run.ts';
import type { LsnStretch } from '../../../src/timeline/ancestry.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import {
  closingTail,
  newestVisibleLsn,
  runById,
  type VisibleStretch,
  visiblePathAcross,
} from '../../../src/timeline/visibility.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readManifest, readRetention } from '../../cluster/io/volume-registers.ts';
import { samePoint } from '../pins/pins.ts';
import type { ResolvedPoint } from '../point-in-time-resolver.ts';

export class Lineage {
  readonly #directory: VolumeDirectory;
  /** The cached runs of each volume. Lookups in parents concern only closed runs, so they cannot be stale. */
  readonly #runs = new Map<VolumeId, readonly Run[]>();

  constructor(directory: VolumeDirectory) {
    this.#directory = directory;
  }

  async pathOf({ point, manifest }: ResolvedPoint): Promise<readonly VisibleStretch[]> {
    this.#runs.set(manifest.volume, manifest.runs);
    await this.#learnParents(manifest.runs);
    const path = visiblePathAcross((volume) => this.#runs.get(volume) ?? null, point);
    if (path !== null) return path;
    throw new TidemarkError(
      'CORRUPT',
      `volume '${manifest.volume}' continues from a run that does not exist`,
    );
  }

  /** Returns the point's oldest ancestor, which is its own volume unless that is a clone. */
  async rootOf(point: ResolvedPoint): Promise<VolumeId> {
    await this.pathOf(point);
    for (let { volume } = point.point; ;) {
      const parent = this.#runs.get(volume)?.[0]?.parent?.volume ?? volume;
      if (parent === volume) return volume;
      volume = parent;
    }
  }

  /** Returns the path of a point in a volume whose runs `pathOf` or `learn` has read, or else an empty path. */
  pathAt(point: ReadPoint): readonly VisibleStretch[] {
    return visiblePathAcross((volume) => this.#runs.get(volume) ?? null, point) ?? [];
  }

  /** Returns the SCL that a segment of `pg` needs to cover `stretch`, an LSN range on the point's path. */
  requiredScl({ point, requiredScls }: ResolvedPoint, pg: PgIndex, stretch: LsnStretch): Lsn {
    const isEnd =
      stretch.volume === point.volume && stretch.run === point.run && stretch.throughLsn === point.lsn;
    if (isEnd) return Math.min(stretch.throughLsn, requiredScls[pg] ?? stretch.throughLsn) as Lsn;
    const run = runById(this.#runs.get(stretch.volume) ?? [], stretch.run);
    const tail = run === null ? null : closingTail(run, pg);
    return Math.min(stretch.throughLsn, tail ?? stretch.throughLsn) as Lsn;
  }

  /**
   * Resolves a read point by its volume id. If it is no longer retained, a pinned point with the same state takes its
   * place. Rejects with GONE if there is none, or with VOLUME_DROPPED if its volume was dropped.
   */
  async resolve(wanted: ReadPoint): Promise<ResolvedPoint> {
    const named = await this.#named(wanted.volume);
    const { registers } = this.#directory;
    const [manifest, retention] = await Promise.all([
      readManifest(registers, named),
      readRetention(registers, named),
    ]);
    if (retention.dropped) {
      throw new TidemarkError('VOLUME_DROPPED', 'the common ancestor of the two volumes was dropped', {
        nextStep: 'Their common history can no longer be opened.',
      });
    }
    const point = isRetained(manifest.runs, retention, wanted)
      ? wanted
      : retention.pins.find((pin) => this.#shows(pin.point, wanted))?.point;
    if (point === undefined) throw gone(wanted);
    const run = runById(manifest.runs, point.run);
    const requiredScls = manifest.pgs.map(({ pg }) => {
      const tail = run === null ? null : closingTail(run, pg);
      return Math.min(point.lsn, tail ?? point.lsn) as Lsn;
    });
    return { name: named.name, named, point, manifest, retention, requiredScls, committedAtMicros: null };
  }

  /**
   * Resolves a point of a dropped parent as the start of a clone that branched there: the clone's first run,
   * before its first record. Returns null if the parent still exists or no clone retains that point.
   */
  async asBranchOf(clones: readonly ResolvedPoint[], point: ReadPoint): Promise<ResolvedPoint | null> {
    const named = await this.#named(point.volume).catch(() => null);
    const exists = named !== null && !(await readRetention(this.#directory.registers, named)).dropped;
    if (exists) return null;
    for (const clone of clones) {
      const [first] = clone.manifest.runs;
      const parent = first?.parent;
      if (first === undefined || parent === null || parent === undefined) continue;
      if (!this.#shows(parent, point)) continue;
      const start = {
        volume: clone.manifest.volume,
        run: first.id,
        lsn: (first.firstLsn - 1) as Lsn,
      };
      if (!isRetained(clone.manifest.runs, clone.retention, start)) continue;
      const requiredScls = clone.manifest.pgs.map(() => start.lsn);
      return { ...clone, point: start, requiredScls, committedAtMicros: null };
    }
    return null;
  }

  /** Reads the runs of a volume and of its ancestors. Rejects with VOLUME_DROPPED if nothing of it is left. */
  async learn(volume: VolumeId): Promise<void> {
    if (this.#runs.has(volume)) return;
    const { runs } = await readManifest(this.#directory.registers, await this.#named(volume));
    this.#runs.set(volume, runs);
    await this.#learnParents(runs);
  }

  /** Returns true if `point` shows the state after `commit`. A point after an opening does so with a higher LSN. */
  #shows(point: ReadPoint, commit: ReadPoint): boolean {
    return samePoint(point, commit) || newestVisibleLsn(this.pathAt(point), commit.volume) === commit.lsn;
  }

  async #learnParents(runs: readonly Run[]): Promise<void> {
    for (const { parent } of runs) {
      if (parent !== null) await this.learn(parent.volume);
    }
  }

  async #named(volume: VolumeId): Promise<NamedVolume> {
    const named = await this.#directory.records.read(volume);
    if (named !== null) return named;
    throw new TidemarkError('VOLUME_DROPPED', `volume ${volume} no longer exists`);
  }
}

/** The message omits the volume's name, because it may be a parent on which the client has no role. */
function gone({ lsn }: ReadPoint): TidemarkError {
  return new TidemarkError('GONE', `LSN ${lsn}, where the two volumes diverged, is no longer retained`, {
    nextStep: 'Run `tidemark volumes` to see how much history each volume retains.',
  });
}
