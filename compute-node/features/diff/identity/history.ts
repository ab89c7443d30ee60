/**
 * Finds the commits between two points in time that changed the schema. SQLite raises the schema cookie in page 1
 * with every such commit and with VACUUM, so a bisection finds them without reading the log. The same search finds
 * the commits that changed any other mark of a state.
 */
import { orElse } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { commonPoint, type LsnStretch, seenOnlyBy } from '../../../../src/timeline/ancestry.ts';
import { ANY_TIME } from '../../../../src/timeline/resolve-point-in-time.ts';
import { isRetained } from '../../../../src/timeline/retained.ts';
import { findCommit } from '../../../log/read/io/find-commit.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { pagesAt, pagesBetween } from '../../../timelines/changed-pages/point-pages.ts';
import { type PastPages, schemaCookie } from './stored-schema.ts';

/** One commit that changed the schema, or several commits if the states between them have expired. */
export interface SchemaStep {
  readonly before: PastPages;
  readonly after: PastPages;
  /** Returns a superset of the pages that differ. */
  changedPages(): Promise<ReadonlySet<number>>;
}

export interface SchemaHistory {
  /** The steps in the order in which they were committed. */
  readonly steps: readonly SchemaStep[];
  /**
   * With `backward`, the steps lead from the second point to the first. With `none`, both points changed the
   * schema since they diverged, and the only step is a comparison that no commit made.
   */
  readonly direction: 'forward' | 'backward' | 'none';
}

/** After this many steps, the remaining commits are not told apart. That proves less, but nothing false. */
const MAX_STEPS = 200;

/** Reads a value that certain commits change, and that does not return to an earlier value. */
type MarkReader = (state: PastPages) => Promise<number | string>;

interface State extends PastPages {
  readonly point: ResolvedPoint;
  readonly mark: number | string;
}

export interface MarkedStep extends SchemaStep {
  readonly before: Omit<State, 'mark'>;
  readonly after: Omit<State, 'mark'>;
  /** False if the step may have the changes of several commits. */
  readonly isOneCommit: boolean;
}

export async function readSchemaHistory(
  context: ComputeContext,
  lineage: Lineage,
  from: ResolvedPoint,
  to: ResolvedPoint,
): Promise<SchemaHistory> {
  const search = new StepSearch(context, lineage, schemaCookie);
  const { first, last, common, undone, added } = await search.ends(from, to);
  if (common?.mark === first.mark)
    return { steps: await search.steps(common, last, added.toReversed()), direction: 'forward' };
  if (common?.mark === last.mark)
    return { steps: await search.steps(common, first, undone.toReversed()), direction: 'backward' };
  return { steps: [search.step(first, last)], direction: 'none' };
}

/** Returns the state at which two points diverged, which may be one of them, or null if none is retained. */
export async function readCommonPoint(
  context: ComputeContext,
  lineage: Lineage,
  from: ResolvedPoint,
  to: ResolvedPoint,
): Promise<ResolvedPoint | null> {
  const { common } = await new StepSearch(context, lineage, schemaCookie).ends(from, to);
  return common?.point ?? null;
}

/**
 * Returns the commits that changed the mark on the way to `to`, since the two points diverged. If `to` is an ancestor
 * of `from`, it returns those between them. `isDirect` is true if either point is an ancestor of the other.
 */
export async function readMarkedSteps(
  context: ComputeContext,
  lineage: Lineage,
  from: ResolvedPoint,
  to: ResolvedPoint,
  readMark: MarkReader,
): Promise<{ readonly steps: readonly MarkedStep[]; readonly isDirect: boolean }> {
  const search = new StepSearch(context, lineage, readMark);
  const { first, last, common, undone, added } = await search.ends(from, to);
  if (common === null) return { steps: [search.step(first, last)], isDirect: false };
  if (added.length === 0)
    return { steps: await search.steps(last, first, undone.toReversed()), isDirect: true };
  return { steps: await search.steps(common, last, added.toReversed()), isDirect: undone.length === 0 };
}

interface Ends {
  readonly first: State;
  readonly last: State;
  /** The state at which the two diverged, or null if it is not retained. */
  readonly common: State | null;
  /** The ranges that only `first` sees, and those that only `last` sees, newest first. */
  readonly undone: readonly LsnStretch[];
  readonly added: readonly LsnStretch[];
}

class StepSearch {
  readonly #context: ComputeContext;
  readonly #lineage: Lineage;
  readonly #readMark: MarkReader;
  readonly #steps: MarkedStep[] = [];

  constructor(context: ComputeContext, lineage: Lineage, readMark: MarkReader) {
    this.#context = context;
    this.#lineage = lineage;
    this.#readMark = readMark;
  }

  async ends(from: ResolvedPoint, to: ResolvedPoint): Promise<Ends> {
    const lineage = this.#lineage;
    const [first, last] = await Promise.all([this.stateAt(from), this.stateAt(to)]);
    const [fromPath, toPath] = [await lineage.pathOf(from), await lineage.pathOf(to)];
    const [undone, added] = [seenOnlyBy(fromPath, toPath), seenOnlyBy(toPath, fromPath)];
    const diverged = commonPoint(fromPath, toPath);
    let common: State | null = undone.length === 0 ? first : added.length === 0 ? last : null;
    if (common === null && diverged !== null)
      common = await unlessGone(async () =>
        this.stateAt((await lineage.asBranchOf([from, to], diverged)) ?? (await lineage.resolve(diverged))),
      );
    return { first, last, common, undone, added };
  }

  /** `stretches` lead from `first` to `last`, oldest first. */
  async steps(first: State, last: State, stretches: readonly LsnStretch[]): Promise<readonly MarkedStep[]> {
    let before = first;
    let hasGap = false;
    for (const stretch of stretches) {
      if (before.mark === last.mark) break;
      const { volume, run, throughLsn: lsn } = stretch;
      const end =
        stretch === stretches.at(-1)
          ? last
          : await unlessGone(async () => this.stateAt(await this.#lineage.resolve({ volume, run, lsn })));
      if (end !== null) await this.#bisect(before, end, stretch, hasGap);
      hasGap = end === null;
      before = end ?? before;
    }
    return this.#steps;
  }

  step(before: State, after: State, isOneCommit = false): MarkedStep {
    const changedPages = () => pagesBetween(this.#context, this.#lineage, before.point, after.point);
    return { before, after, changedPages, isOneCommit };
  }

  async stateAt(point: ResolvedPoint): Promise<State> {
    const { readPages } = pagesAt(this.#context, point);
    return { point, readPages, mark: await this.#readMark({ readPages }) };
  }

  /**
   * Adds the steps between two states. The commits between them that can be read are all in `range`. With `followsGap`,
   * expired commits may precede it.
   */
  async #bisect(before: State, after: State, range: LsnStretch, followsGap: boolean): Promise<void> {
    if (before.mark === after.mark) return;
    let { afterLsn } = range;
    let hasGap = followsGap;
    while (range.throughLsn - afterLsn > 1 && this.#steps.length < MAX_STEPS) {
      const half = Math.floor((afterLsn + range.throughLsn) / 2) as Lsn;
      const middle = await unlessGone(() => this.#lastCommit(after.point, { ...range, afterLsn }, half));
      if (middle !== null && middle !== 'none') {
        await this.#bisect(
          before,
          middle,
          { ...range, afterLsn, throughLsn: middle.point.point.lsn },
          hasGap,
        );
        return this.#bisect(middle, after, { ...range, afterLsn: half }, false);
      }
      hasGap ||= middle === null;
      afterLsn = half;
    }
    this.#steps.push(this.step(before, after, !hasGap && range.throughLsn - afterLsn <= 1));
  }

  /** Returns the state after the range's newest commit up to `throughLsn`, if there is one. Null means it has expired. */
  async #lastCommit(end: ResolvedPoint, range: LsnStretch, throughLsn: Lsn): Promise<State | 'none' | null> {
    const { clients, clock, timers, directory } = this.#context;
    const { volume, run, afterLsn } = range;
    const resolved =
      end.point.volume === volume ? end : await this.#lineage.resolve({ volume, run, lsn: throughLsn });
    const { manifest, retention } = resolved;
    if (!isRetained(manifest.runs, retention, { volume, run, lsn: throughLsn })) return null;
    const sclsAt = (lsn: Lsn): Lsn[] =>
      manifest.pgs.map(({ pg }) => Math.min(lsn, this.#lineage.requiredScl(resolved, pg, range)) as Lsn);
    const commit = await findCommit(
      { clients, clock, timers, clusterId: directory.cluster.clusterId },
      manifest,
      { run, throughLsn, throughMicros: ANY_TIME },
      (pg) => sclsAt(throughLsn)[pg] ?? throughLsn,
    );
    if (commit === null || commit.lsn <= afterLsn) return 'none';
    const point = { volume, run, lsn: commit.lsn };
    if (!isRetained(manifest.runs, retention, point)) return null;
    return this.stateAt({ ...resolved, point, requiredScls: sclsAt(commit.lsn) });
  }
}

function unlessGone<T>(read: () => Promise<T>): Promise<T | null> {
  return Promise.try(read).catch(orElse(null, 'GONE', 'VOLUME_DROPPED'));
}
