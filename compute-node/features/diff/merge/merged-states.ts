/**
 * Answers which changes a state has: those of the commits that it descends from, and those that recorded merges
 * brought. A record counts only for states that descend from its commit, so a backtrack also undoes the record.
 */
import { ignoring } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../../src/log/run.ts';
import { type MergeRecord, type MergesValue, withoutUndone } from '../../../../src/register/merges.ts';
import { commonPoint } from '../../../../src/timeline/ancestry.ts';
import { isVisible, type VisibleStretch } from '../../../../src/timeline/visibility.ts';
import type { MergeRegisters } from '../../../cluster/io/merge-registers.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';

export type Path = readonly VisibleStretch[];

export class MergedStates {
  readonly #registers: MergeRegisters;
  readonly #lineage: Lineage;
  readonly #values = new Map<VolumeId, MergesValue>();

  constructor(registers: MergeRegisters, lineage: Lineage) {
    this.#registers = registers;
    this.#lineage = lineage;
  }

  /** Reads the merges into a volume, once. */
  async read(volume: VolumeId): Promise<MergesValue> {
    const value = this.#values.get(volume) ?? (await this.#registers.read(volume));
    this.#values.set(volume, value);
    return value;
  }

  /** Reads the ancestry and the merges of a state in a volume that neither side descends from, if it still exists. */
  async learn(point: ReadPoint): Promise<void> {
    await this.#lineage.learn(point.volume).catch(ignoring('VOLUME_DROPPED'));
    for (const { volume } of this.#lineage.pathAt(point)) await this.read(volume);
  }

  /** Returns the complete merges that the state has. */
  recordsAt(point: ReadPoint): readonly MergeRecord[] {
    const path = this.#lineage.pathAt(point);
    const records = [...new Set([point.volume, ...path.map(({ volume }) => volume)])]
      .flatMap((volume) => this.#values.get(volume)?.records ?? [])
      .filter(({ at }) => sees(path, at))
      .sort((a, b) => a.at.lsn - b.at.lsn);
    return withoutUndone(records).filter(({ isPending, isPartial }) => !isPending && !isPartial);
  }

  /** Returns true if the state at `point` has the changes up to `other`. */
  has(point: ReadPoint, other: ReadPoint): boolean {
    return (
      this.descends(point, other) || this.recordsAt(point).some(({ source }) => this.descends(source, other))
    );
  }

  descends(point: ReadPoint, ancestor: ReadPoint): boolean {
    const isSameRun = point.volume === ancestor.volume && point.run === ancestor.run;
    return isSameRun ? point.lsn >= ancestor.lsn : sees(this.#lineage.pathAt(point), ancestor);
  }

  /** Returns the newest state that both descend from, or null if none is known. */
  common(a: ReadPoint, b: ReadPoint): ReadPoint | null {
    if (this.descends(a, b)) return b;
    return this.descends(b, a) ? a : commonPoint(this.#lineage.pathAt(a), this.#lineage.pathAt(b));
  }
}

export function sees(path: Path, { volume, lsn }: MergeRecord['at']): boolean {
  return isVisible(path, volume, lsn);
}

/** Returns the newest commit of each volume on the path, newest first. */
export function endsOf(path: Path): readonly ReadPoint[] {
  return path
    .filter(({ volume }, index) => path[index - 1]?.volume !== volume)
    .map(({ volume, run, lastLsn }) => ({ volume, run, lsn: lastLsn }));
}

/** Leaves out every point that another one covers. Of points that cover each other, the first remains. */
export function newestOf(
  points: readonly ReadPoint[],
  covers: (a: ReadPoint, b: ReadPoint) => boolean,
): readonly ReadPoint[] {
  let kept: readonly ReadPoint[] = [];
  for (const point of points) {
    if (!kept.some((other) => covers(other, point)))
      kept = [...kept.filter((other) => !covers(point, other)), point];
  }
  return kept;
}
