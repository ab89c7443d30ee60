/**
 * Chooses the base of a merge: the newest state whose changes both sides have, by descent or through an earlier
 * merge in either direction. It also says what the merge must record for the next one.
 *
 * Invariant: if the records leave open which changes a side has, the user must choose the base. The next merge that
 * omits no change settles the question.
 */
import { isTidemarkError, orElse, TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../../src/log/run.ts';
import { namingOf } from '../../../../src/register/deployment.ts';
import { isUndoRecord, type MergeRecord, withoutUndone } from '../../../../src/register/merges.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import { samePoint } from '../../../timelines/pins/pins.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { divergenceOf, namedVolumes, noCommonAncestor } from './divergence.ts';
import { MergedStates, type Path, endsOf, newestOf, sees } from './merged-states.ts';

export type MergedPoint = Pick<MergeRecord, 'source' | 'isPartial'>;

interface KnownRecord extends MergeRecord {
  /** True if the merge went into a volume that has lost the side's name in a deployment. */
  readonly isBeforeSwitch: boolean;
}

interface Side {
  readonly resolved: ResolvedPoint;
  readonly path: Path;
  /** The volumes that it descends from, or that have had its name. */
  readonly volumes: ReadonlySet<VolumeId>;
  /** The other volumes that have had its name. */
  readonly predecessors: ReadonlySet<VolumeId>;
  /** The merges that it has or may have, oldest first. */
  readonly records: readonly KnownRecord[];
  /** The merges that an undo has reverted. */
  readonly undone: readonly MergeRecord[];
  /** The newest merge into each volume whose record was discarded. */
  readonly forgotten: readonly MergeRecord['at'][];
}

/** An earlier merge that cannot simply be continued. `point` is the base that would continue it. */
interface Doubt {
  readonly problem: string;
  readonly point: ReadPoint | null;
  readonly isPartial: boolean;
  /** True if the merge was complete, and only a deployment has taken its commit away. */
  readonly isBeforeSwitch?: boolean;
}

export class EarlierMerges {
  readonly #lineage: Lineage;
  readonly #states: MergedStates;
  readonly #theirs: Side;
  readonly #ours: Side;
  readonly #divergence: ReadPoint | null;
  /** The newest states whose changes both sides certainly have. None of them has the changes of another. */
  #shared: readonly ReadPoint[] = [];

  private constructor(
    lineage: Lineage,
    states: MergedStates,
    [theirs, ours]: readonly [Side, Side],
    divergence: ReadPoint | null,
  ) {
    this.#lineage = lineage;
    this.#states = states;
    this.#theirs = theirs;
    this.#ours = ours;
    this.#divergence = divergence;
  }

  static async read(
    { directory, readMode }: ComputeContext,
    lineage: Lineage,
    theirs: ResolvedPoint,
    ours: ResolvedPoint,
  ): Promise<EarlierMerges> {
    const states = new MergedStates(directory.merges, lineage);
    const [ofTheirs = null, ofOurs = null] = await Promise.all(
      [theirs, ours].map(async ({ point }) => namingOf(await readMode?.(point.volume))),
    );
    const sides = [
      await readSide(states, await lineage.pathOf(theirs), theirs, namedVolumes(ofTheirs)),
      await readSide(states, await lineage.pathOf(ours), ours, namedVolumes(ofOurs)),
    ] as const;
    const earlier = new EarlierMerges(
      lineage,
      states,
      sides,
      await divergenceOf(lineage, theirs, ours, ofOurs),
    );
    await earlier.#findShared();
    return earlier;
  }

  /** Rejects with MERGE_CONFLICT or GONE if the user must choose the base. */
  async base(): Promise<ResolvedPoint> {
    const sides = [this.#theirs.resolved, this.#ours.resolved] as const;
    const divergence = this.#divergence;
    if (divergence === null) throw noCommonAncestor(...sides);
    const [point = divergence, ...others] = this.#shared;
    const pair = `'${sides[0].name}' and '${sides[1].name}'`;
    const [doubt] = this.#doubts();
    if (doubt !== undefined) {
      // After an undo, the newest complete merge is the one that was undone.
      const isUndone = doubt.point !== null && this.#states.has(point, doubt.point);
      const again = `${this.#option(isUndone ? divergence : point)} to merge all changes since that point`;
      throw new TidemarkError('MERGE_CONFLICT', `an earlier merge of ${pair} ${doubt.problem}`, {
        nextStep:
          doubt.point === null
            ? `Pass ${again}, or pass the point in time of their last merge as the base.`
            : `Pass ${this.#option(doubt.point)} to continue after that merge, or ${again}. Add --dry-run to compare.`,
      });
    }
    if (others.length > 0) {
      throw new TidemarkError('MERGE_CONFLICT', `earlier merges have left ${pair} with more than one base`, {
        nextStep: `Pass ${this.#shared.map((one) => this.#option(one)).join(' or ')}. Add --dry-run to compare.`,
      });
    }
    try {
      return (await this.#lineage.asBranchOf(sides, point)) ?? (await this.#lineage.resolve(point));
    } catch (error) {
      const isGone = isTidemarkError(error, 'GONE') || isTidemarkError(error, 'VOLUME_DROPPED');
      if (!isGone || samePoint(point, divergence)) throw error;
      throw new TidemarkError(
        'GONE',
        `the last state that was merged between ${pair} has left the history window`,
        {
          nextStep: `Pass ${this.#option(divergence)} to merge all changes since they diverged. That applies merged changes again, so check it with --dry-run.`,
        },
      );
    }
  }

  /** Returns the states that both sides have through a merge and `base` lacks, as far as they can still be read. */
  async mergedSince(base: ResolvedPoint): Promise<readonly ResolvedPoint[]> {
    await this.#lineage.pathOf(base);
    const beforeSwitch = this.#doubts().flatMap(
      ({ point, isBeforeSwitch }) => (isBeforeSwitch && point) || [],
    );
    const found: ResolvedPoint[] = [];
    for (const point of [...this.#shared, ...beforeSwitch]) {
      if (this.#states.has(base.point, point)) continue;
      const state = await this.#lineage.resolve(point).catch(orElse(null, 'GONE', 'VOLUME_DROPPED'));
      if (state !== null) found.push(state);
    }
    return found;
  }

  /** Returns true if a merge from `base` reverts commits of the target. */
  async isUndo(base: ResolvedPoint): Promise<boolean> {
    const basePath = await this.#lineage.pathOf(base);
    const [[start], ends] = [endsOf(basePath), endsOf(this.#theirs.path)];
    return start !== undefined && sees(this.#ours.path, start) && ends.every((end) => sees(basePath, end));
  }

  /** Returns what a merge from `base` adds to the target. An undo makes the merges that it reverts partial. */
  async mergedPoints(base: ResolvedPoint): Promise<readonly MergedPoint[]> {
    if (this.#divergence === null) return [];
    const [theirs, ours] = [this.#theirs, this.#ours];
    const states = this.#states;
    const basePath = await this.#lineage.pathOf(base);
    const [[start], ends] = [endsOf(basePath), endsOf(theirs.path)];
    const doubts = this.#doubts();
    const complete = doubts.flatMap(({ point, isPartial }) => (point === null || isPartial ? [] : [point]));
    const isPartial =
      start !== undefined && ![...this.#shared, ...complete].some((one) => states.has(one, start));
    const isKnown = ({ source }: MergedPoint): boolean =>
      sees(ours.path, source) ||
      (doubts.length === 0 &&
        ours.records.some(
          (record) =>
            isCertain(record) &&
            record.source.volume === source.volume &&
            states.descends(record.source, source),
        ));
    // The source's own merges are copied, so that no later merge needs the register of a third volume for them.
    const inherited = theirs.records.filter(({ at }) => !sees(ours.path, at));
    const isUndo = await this.isUndo(base);
    const undone = ours.records.filter(({ at }) => isUndo && sees(basePath, at) && !sees(theirs.path, at));
    return [
      ...[
        ...[...ends, ...this.#sourcesOf(inherited)].map((source) => ({ source, isPartial })),
        ...openRecords(inherited).map(({ source }) => ({ source, isPartial: true })),
      ].filter((point) => !isKnown(point)),
      ...undone.map(({ source }) => ({ source, isPartial: true })),
    ];
  }

  /** Returns false for a commit that `base` has through a merge, and for a merge that added no migrated rows to it. */
  mayHaveMigrated(base: ReadPoint, commit: ReadPoint): boolean {
    const states = this.#states;
    const merge = this.mergeAt(commit);
    if ([...this.#ours.undone, ...this.#theirs.undone].some((one) => one === merge)) return false;
    if (merge?.isPending === false && (!merge.hasMigratedRows || states.has(base, merge.source)))
      return false;
    return !states.recordsAt(base).some(({ source }) => states.descends(source, commit));
  }

  /** Returns the record of the merge that made, or may have made, a commit. */
  mergeAt(commit: ReadPoint, afterLsn: number = commit.lsn - 1): MergeRecord | undefined {
    return [this.#ours, this.#theirs]
      .flatMap(({ records, undone }) => [...records, ...undone])
      .find(({ at }) => at.volume === commit.volume && at.lsn > afterLsn && at.lsn <= commit.lsn);
  }

  async #findShared(): Promise<void> {
    const states = this.#states;
    const has = (a: ReadPoint, b: ReadPoint): boolean => states.has(a, b);
    const [ofTheirs = [], ofOurs = []] = [this.#theirs, this.#ours].map(({ path, records }) => [
      ...endsOf(path),
      ...this.#sourcesOf(records),
    ]);
    const pairs = ofTheirs.flatMap((a) =>
      ofOurs.filter((b) => a.volume === b.volume).map((b) => [a, b] as const),
    );
    const isRelated = ({ volume }: ReadPoint): boolean =>
      this.#theirs.volumes.has(volume) || this.#ours.volumes.has(volume);
    const related = pairs.flatMap(([a, b]) => (isRelated(a) ? (states.common(a, b) ?? []) : []));
    let shared = newestOf([...(this.#divergence === null ? [] : [this.#divergence]), ...related], has);
    // Both sides may have merged a third volume. Usually one of them got it from the other, and nothing must be read.
    for (const [a, b] of pairs) {
      if (isRelated(a) || shared.some((point) => has(point, a) || has(point, b))) continue;
      await states.learn(a);
      shared = newestOf([...shared, states.common(a, b) ?? a], has);
    }
    this.#shared = shared;
  }

  /** Returns the newest states of each volume that the complete merges among the records brought. */
  #sourcesOf(records: readonly KnownRecord[]): readonly ReadPoint[] {
    const sources = records.filter(isCertain).map(({ source }) => source);
    return newestOf(sources.reverse(), (a, b) => a.volume === b.volume && this.#states.descends(a, b));
  }

  #doubts(): readonly Doubt[] {
    return [...this.#doubtsOf(this.#ours, this.#theirs), ...this.#doubtsOf(this.#theirs, this.#ours)];
  }

  /** Returns the doubts about merges of `other` into `side`, newest first. */
  #doubtsOf(side: Side, other: Side): readonly Doubt[] {
    const doubts: Doubt[] = [];
    const related = side.records.filter(({ source }) => other.volumes.has(source.volume));
    const isMergedBack = ({ volume, lsn }: MergeRecord['at']): boolean =>
      other.records.some(
        (back) => isCertain(back) && back.source.volume === volume && back.source.lsn >= lsn,
      );
    for (const record of related.toReversed()) {
      const { source, at, isPartial, isPending } = record;
      const isSwitched = other.predecessors.has(source.volume) && !sees(other.path, source);
      const point = isSwitched ? source : this.#states.common(other.resolved.point, source);
      if (point === null || sees(side.path, point)) continue;
      // After an undo, the next merge brings the changes again, unless a later merge hides them.
      if (
        isUndoRecord(record) &&
        !record.isBeforeSwitch &&
        !this.#shared.some((one) => this.#states.has(one, point))
      )
        continue;
      if (isCertain(record) && !isSwitched && !samePoint(point, source)) continue;
      if ((isCertain(record) && !isSwitched) || isMergedBack(at)) break;
      const problem = isPending
        ? 'may or may not have been committed'
        : isPartial
          ? 'was undone, or left out some changes'
          : 'was made before the switch of a deployment';
      doubts.push({ problem, point, isPartial, isBeforeSwitch: !isPending && !isPartial });
    }
    const isUnseen = ({ volume, lsn }: MergeRecord['at']): boolean =>
      !other.path.some((stretch) => stretch.volume === volume && stretch.lastLsn >= lsn);
    const hasRecord = related.some(({ source }) => !sees(side.path, source));
    if (!hasRecord && side.forgotten.some((at) => isUnseen(at) && !isMergedBack(at)))
      doubts.push({
        problem: 'may be older than the merges that are recorded',
        point: null,
        isPartial: false,
      });
    return doubts;
  }

  /** The name of a third volume is left out, because the client may have no role on it. */
  #option({ volume, lsn }: ReadPoint): string {
    const side = [this.#theirs, this.#ours].find(({ resolved }) => resolved.point.volume === volume);
    return `--base ${side?.resolved.name ?? 'ANCESTOR'}@lsn:${lsn}`;
  }
}

async function readSide(
  states: MergedStates,
  path: Path,
  resolved: ResolvedPoint,
  named: ReadonlySet<VolumeId>,
): Promise<Side> {
  const own = resolved.point.volume;
  const volumes = new Set([own, ...path.map(({ volume }) => volume), ...named]);
  const predecessors = new Set([...named].filter((volume) => volume !== own));
  const values = await Promise.all(
    [...volumes].map(async (into) => ({ into, ...(await states.read(into)) })),
  );
  const all = values
    .flatMap(({ into, records }) =>
      records.map((record) => ({ ...record, into, isBeforeSwitch: !sees(path, record.at) })),
    )
    .filter(({ into, isBeforeSwitch }) => !isBeforeSwitch || predecessors.has(into))
    .sort((a, b) => a.at.lsn - b.at.lsn);
  const forgotten = values.flatMap(({ into, forgottenLsn: lsn }) => (lsn > 0 ? [{ volume: into, lsn }] : []));
  const kept = new Set(withoutUndone(all.filter(({ isBeforeSwitch }) => !isBeforeSwitch)));
  const undone = all.filter((record) => !record.isBeforeSwitch && !kept.has(record));
  const records = all.filter((record) => !undone.includes(record));
  return { resolved, path, volumes, predecessors, records, undone, forgotten };
}

function isCertain({ isPending, isPartial, isBeforeSwitch }: KnownRecord): boolean {
  return !isPending && !isPartial && !isBeforeSwitch;
}

/** Returns the newest record of each source volume, if it is not certain. */
function openRecords(records: readonly KnownRecord[]): readonly KnownRecord[] {
  const newest = new Map(records.map((record) => [record.source.volume, record]));
  return [...newest.values()].filter((record) => !isCertain(record));
}
