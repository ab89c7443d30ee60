/**
 * Finds the states of one history that the disks prove to be whole.
 *
 * Invariants
 * 1. A state is at the last record of a commit, or at the opening of a run. Neither an SCL nor a VDL counts as one, because
 *    both can lie inside a commit.
 * 2. A volume's own state lies on the path of its newest run, so it has nothing that was cut or rewound.
 * 3. Every PG that the database extends into has a segment that covers the state.
 */
import { isOrigin } from '../../../compute-node/cluster/manifests.ts';
import { databasePages } from '../../../compute-node/engine/database-file/sqlite-header.ts';
import type { State } from '../../../src/backup/piece.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, NO_LSN, type NodeId, type PageNumber } from '../../../src/log/lsn.ts';
import { lastStateOf, type ReadPoint, type Run } from '../../../src/log/run.ts';
import { isInside } from '../../../src/log/span.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import {
  headRun,
  isVisible,
  runById,
  type VisibleStretch,
  visiblePath,
} from '../../../src/timeline/visibility.ts';
import { ask } from './disk.ts';
import type { VolumeHistory } from './histories.ts';
import { contentLsnOf, MissingPages, type PageSource, type PageSources, readFrom } from './page-sources.ts';
import type { Coverage } from './coverage.ts';
import type { SurveyedDisk } from './survey.ts';

interface Candidate {
  readonly point: ReadPoint;
  /** The time from which the volume showed the state, or 0 if that is unknown. */
  readonly micros: number;
}

export interface WholeState extends Candidate {
  readonly pageCount: number;
  /** For each PG that the database extends into, the disks that have it. */
  readonly sources: readonly PageSource[][];
}

const END = Number.MAX_SAFE_INTEGER as Lsn;

export class WholeStates {
  /** Why the newest state that was tried is not whole. */
  obstacle: MissingPages | null = null;
  readonly #history: VolumeHistory;
  readonly #sources: PageSources;
  readonly #coverage: Coverage;
  readonly #head: Run;
  /** What the newest run sees of the volume itself, newest first. */
  readonly #path: readonly VisibleStretch[];
  #hasMetDamage = false;

  constructor(history: VolumeHistory, sources: PageSources, coverage: Coverage) {
    const { volume, runs } = history.manifest;
    this.#history = history;
    this.#sources = sources;
    this.#coverage = coverage;
    this.#head = headRun(runs);
    const path = visiblePath(runs, this.#head.id, lastStateOf(this.#head) ?? END, volume);
    this.#path = path.filter((stretch) => stretch.volume === volume);
  }

  /**
   * Calls `copy` with the newest whole state, and with older ones for as long as it rejects with MissingPages. Returns the
   * state that was copied, or null.
   */
  async copyNewest(
    { pins, floor }: Pick<RetentionValue, 'pins' | 'floor'>,
    copy: (state: WholeState) => Promise<void>,
  ): Promise<WholeState | null> {
    const pinned = pins
      .map(({ point }) => point)
      .filter((point) => isVisible(this.#path, point.volume, this.#contentLsn(point)))
      .sort((a, b) => a.lsn - b.lsn);
    for (let bound = END as number; ;) {
      const newest = await this.#newest(bound);
      const found = newest !== null && !this.#isFalselyEmpty(newest) ? newest : null;
      // The search passes over the history that has expired, of which pins keep single states.
      const state = (await this.#takePinned(pinned, found, floor)) ?? found;
      if (state === null) return null;
      const missing = await unlessMissing(copy(state));
      if (!(missing instanceof MissingPages)) return state;
      this.#hasMetDamage = true;
      this.obstacle ??= missing;
      if (state !== found) continue;
      // A segment that is further behind may have the pages that are damaged on the others.
      const covered = this.#coverage.copiesOf(missing.pg).map((each) => this.#coverage.of(each));
      bound = covered.find((lsn) => lsn < this.#contentLsn(state.point)) ?? -1;
    }
  }

  /** Removes the points that are later than `other` from the end of the list, until one of them is whole. */
  async #takePinned(points: ReadPoint[], other: WholeState | null, floor: Lsn): Promise<WholeState | null> {
    for (let point = points.at(-1); point !== undefined; point = points.at(-1)) {
      if (other !== null && this.#contentLsn(point) <= this.#contentLsn(other.point)) break;
      points.pop();
      const state = await unlessMissing(this.pinned(point, floor));
      if (state !== null && !(state instanceof MissingPages)) return state;
    }
    return null;
  }

  /**
   * Returns the state at a pin, or null if only another history has it. Below `floor`, the lists of commits have been
   * collected. Rejects with MissingPages.
   */
  async pinned(point: ReadPoint, floor: Lsn): Promise<WholeState | null> {
    const having = this.#sources.historiesAt(point);
    if (having.length > 0 && !having.includes(this.#history)) return null;
    const run = runById(this.#history.manifest.runs, point.run);
    if (run === null || having.length === 0) throw new MissingPages(0, 'the disks are older than it');
    const state = await this.#check({ point, micros: 0 });
    if (point.lsn < run.firstLsn) return { ...state, micros: run.openedAtMicros };
    const commit = await this.#newestCommit(run.firstLsn - 1, point.lsn);
    if (commit?.lsn === point.lsn) return { ...state, micros: commit.micros };
    if (point.lsn < floor || point.lsn >= (lastStateOf(run) ?? END)) return state;
    throw new MissingPages(0, `no commit on these disks ends at lsn:${point.lsn}`);
  }

  /**
   * Returns true if every commit that was acknowledged while the disks were in use is in the state. Four members had each
   * such commit, so one of three intact ones has it. Those three must also have all that any disk knows to be durable, which
   * older images do not.
   */
  isComplete(state: WholeState, disks: readonly SurveyedDisk[]): boolean {
    const { manifest, durableLsn } = this.#history;
    if (this.#hasMetDamage || this.#isBehind(state)) return false;
    return manifest.pgs.every((config) => {
      const intact = isOrigin(manifest)
        ? disks.filter(({ hasAllRegisters, clusterId }) => hasAllRegisters && clusterId !== '')
        : this.#coverage
            .copiesOf(config.pg)
            .filter((copy) => copy.isIntact && this.#coverage.of(copy) >= durableLsn)
            .map(({ disk }) => disk);
      return QuorumSet.of(config).isReadQuorum((node: NodeId) =>
        intact.some(({ nodeId }) => nodeId === node),
      );
    });
  }

  #isBehind({ point }: Candidate): boolean {
    const { manifest, durableLsn } = this.#history;
    return point.lsn < (isInside(manifest.span, durableLsn) ? manifest.span.afterLsn : durableLsn);
  }

  /** Every volume was once empty. That state recovers nothing of one that has been written since. */
  #isFalselyEmpty(state: WholeState): boolean {
    const { manifest, copies } = this.#history;
    const isUnknown = copies.length === 0 && !isOrigin(manifest);
    return state.pageCount === 0 && (isUnknown || this.#isBehind(state));
  }

  /** Searches by bisection, because a state from before the database grew into a PG does not need that PG. */
  async #newest(throughLsn: number): Promise<WholeState | null> {
    let best: WholeState | null = null;
    for (
      let low = 0, high = throughLsn, bound = high;
      low <= high;
      bound = low + Math.floor((high - low) / 2)
    ) {
      const candidate = await this.#candidate(bound);
      const checked = await unlessMissing(this.#check(candidate));
      if (checked instanceof MissingPages) this.obstacle ??= checked;
      else best = checked;
      if (checked instanceof MissingPages && !checked.isGone) high = this.#contentLsn(candidate.point) - 1;
      else low = bound + 1;
    }
    return best;
  }

  /** Returns the newest state that has no record above `bound`. */
  async #candidate(bound: number): Promise<Candidate> {
    for (const { run, firstLsn, lastLsn, volume } of this.#path) {
      if (firstLsn > bound) continue;
      if (lastLsn !== END && lastLsn <= bound)
        return this.#reopened({
          point: { volume, run, lsn: lastLsn },
          micros: this.#head.lastCommitTimeMicros,
        });
      const commit = await this.#newestCommit(firstLsn - 1, bound);
      if (commit !== null)
        return this.#reopened({ point: { volume, run, lsn: commit.lsn }, micros: commit.micros });
    }
    return this.#reopened(openingIn(this.#history, this.#history.manifest.runs[0] as Run));
  }

  /** Returns the latest opening that shows the same pages, if there is one. It stays retained for longer. */
  #reopened(candidate: Candidate): Candidate {
    const { volume, runs } = this.#history.manifest;
    const contentLsn = this.#contentLsn(candidate.point);
    for (let run: Run | null = this.#head; run !== null && run.firstLsn > contentLsn;) {
      const opening = openingIn(this.#history, run);
      if (this.#contentLsn(opening.point) === contentLsn) return opening;
      run = run.parent?.volume === volume ? runById(runs, run.parent.run) : null;
    }
    return candidate;
  }

  /** A commit is listed in the PG of its last record. */
  async #newestCommit(afterLsn: number, bound: number): Promise<State | null> {
    let newest: State | null = null;
    for (const { pg } of this.#history.manifest.pgs) {
      for (const { disk, volume, scl } of this.#coverage.copiesOf(pg)) {
        const throughLsn = Math.min(scl, bound) as Lsn;
        if (throughLsn <= (newest?.lsn ?? afterLsn)) break;
        try {
          const { commit } = await ask(disk, {
            commit: { volume, pg, afterLsn: afterLsn as Lsn, throughLsn },
          });
          if (commit !== null && commit.lsn > (newest?.lsn ?? NO_LSN))
            newest = { lsn: commit.lsn, micros: commit.commitTimeMicros };
          break;
        } catch (error) {
          if (!isTidemarkError(error)) throw error;
          const hasEqual =
            this.#coverage.copiesOf(pg).findLast((other) => other.scl >= throughLsn)?.disk !== disk;
          this.#hasMetDamage ||= !hasEqual;
        }
      }
    }
    return newest;
  }

  /** Rejects with MissingPages unless the state is whole. */
  async #check(candidate: Candidate): Promise<WholeState> {
    const { point } = candidate;
    const { runs, pgPages } = this.#history.manifest;
    if (this.#contentLsn(point) === NO_LSN && runs[0]?.parent === null)
      return { ...candidate, pageCount: 0, sources: [] };
    const sourcesOf = async (pg: number): Promise<PageSource[]> => {
      const sources = await this.#sources.at(this.#history, point, pg);
      if (sources.length > 0) return sources;
      const ancestors = runs[0]?.parent === null ? '' : ', with those of the volumes that it was cloned from';
      throw new MissingPages(
        pg,
        `no disk is proven to have all records of PG ${pg} up to lsn:${point.lsn}${ancestors}`,
      );
    };
    const sources = [await sourcesOf(0)];
    const [first] = await readFrom(sources[0] as PageSource[], 0, [1 as PageNumber]);
    const pageCount = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
    for (let pg = 1; pg * pgPages < pageCount; pg += 1) sources.push(await sourcesOf(pg));
    return { ...candidate, pageCount, sources };
  }

  #contentLsn(point: ReadPoint): Lsn {
    return contentLsnOf(this.#history.manifest.runs, point);
  }
}

/** A clone that was never opened has the time of its branch point. */
function openingIn({ manifest }: VolumeHistory, run: Run): Candidate {
  const point = { volume: manifest.volume, run: run.id, lsn: (run.firstLsn - 1) as Lsn };
  return { point, micros: run.openedAtMicros || run.lastCommitTimeMicros };
}

export function unlessMissing<Result>(work: Promise<Result>): Promise<Result | MissingPages> {
  return work.catch((error: unknown) => {
    if (error instanceof MissingPages) return error;
    throw error;
  });
}
