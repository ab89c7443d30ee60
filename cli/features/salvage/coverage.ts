/**
 * Proves each segment's *coverage*: the LSN up to which it has every record of its PG. That is at least its SCL. It is more if
 * the PG is known to have no record between the two, which a volume with several PGs needs, because a commit's records
 * may lie in any of them.
 *
 * A takeover concludes that a record does not exist if three intact segments lack it. A salvage cannot, because those three
 * may be images from before the record was written. It needs one of the four kinds of evidence below.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import { closingTail, headRun } from '../../../src/timeline/visibility.ts';
import { ask } from './disk.ts';
import type { VolumeHistory } from './histories.ts';
import type { SegmentCopy, SurveyedDisk } from './survey.ts';

/** The PG has no record above `tail` and up to `lsn`. */
interface Silence {
  readonly tail: number;
  readonly lsn: number;
}

export interface ProofOptions {
  /** True if the operator has declared that no disk is an older image. */
  readonly haveStoppedTogether: boolean;
  readonly onProgress: (doneRecords: number, totalRecords: number) => void;
}

export class Coverage {
  readonly #history: VolumeHistory;
  /** Both lists are by PG. The segments with the highest SCL come first. */
  readonly #copies: SegmentCopy[][];
  readonly #silences: Silence[][];

  static async prove(history: VolumeHistory, options: ProofOptions): Promise<Coverage> {
    const coverage = new Coverage(history);
    for (const config of history.manifest.pgs) {
      coverage.#learnFromVdls(config.pg);
      coverage.#learnFromClosedRuns(config.pg);
      coverage.#learnFromQuorum(config, options.haveStoppedTogether);
    }
    await coverage.#learnFromDensity(options);
    return coverage;
  }

  private constructor(history: VolumeHistory) {
    this.#history = history;
    this.#copies = history.manifest.pgs.map(() => []);
    this.#silences = history.manifest.pgs.map(() => []);
    for (const copy of history.copies.toSorted((a, b) => b.scl - a.scl)) this.#copies[copy.pg]?.push(copy);
  }

  of({ pg, scl }: SegmentCopy): number {
    const known = (this.#silences[pg] ?? []).filter(({ tail }) => tail <= scl);
    return Math.max(scl, ...known.map(({ lsn }) => lsn));
  }

  /** Returns the PG's segments, those with the highest SCL first. */
  copiesOf(pg: number): readonly SegmentCopy[] {
    return this.#copies[pg] ?? [];
  }

  #learn(pg: PgIndex, silence: Silence): void {
    this.#silences[pg]?.push(silence);
  }

  /** A writer sends the PG's tail with each VDL. */
  #learnFromVdls(pg: PgIndex): void {
    for (const { tail, vdl } of this.copiesOf(pg)) this.#learn(pg, { tail, lsn: vdl });
  }

  #learnFromClosedRuns(pg: PgIndex): void {
    const { runs } = this.#history.manifest;
    for (const [at, run] of runs.entries()) {
      const tail = closingTail(run, pg);
      const next = runs[at + 1];
      if (tail !== null)
        this.#learn(pg, { tail, lsn: next === undefined ? (run.lastLsn ?? 0) : next.firstLsn - 1 });
    }
  }

  /**
   * A disk that knows a VDL, from any PG, is no older than the records up to it. Four disks had each of those records by
   * then, so one of three such disks has it.
   */
  #learnFromQuorum(config: PgConfig, haveStoppedTogether: boolean): void {
    const { copies, durableLsn } = this.#history;
    const intact = this.copiesOf(config.pg).filter(({ isIntact }) => isIntact);
    const knownBy = (disk: SurveyedDisk): number =>
      haveStoppedTogether
        ? durableLsn
        : copies.reduce((lsn, copy) => (copy.disk === disk ? Math.max(lsn, copy.vdl) : lsn), 0);
    const lsnOf = (nodeId: NodeId): number =>
      Math.max(0, ...intact.filter(({ disk }) => disk.nodeId === nodeId).map(({ disk }) => knownBy(disk)));
    const lsn = QuorumSet.of(config).reachedByReadQuorum(lsnOf);
    this.#learn(config.pg, { tail: intact[0]?.scl ?? NO_LSN, lsn });
  }

  /** A writer allocates a run's LSNs without gaps. As long as each next LSN is in some segment, no PG lacks one. */
  async #learnFromDensity({ onProgress }: ProofOptions): Promise<void> {
    const beforeHead = headRun(this.#history.manifest.runs).firstLsn - 1;
    const best = this.#copies.flatMap(([copy]) =>
      copy !== undefined && this.of(copy) >= beforeHead ? copy : [],
    );
    if (best.length < 2) return;
    const fromLsn = Math.min(...best.map((copy) => this.of(copy)));
    const endLsn = Math.max(...best.map(({ scl }) => scl));
    const listedThrough = new Map<SegmentCopy, number>();
    const listed = new Set<number>();
    let lsn = fromLsn;
    try {
      while (lsn < endLsn) {
        onProgress(lsn - fromLsn, endLsn - fromLsn);
        for (const copy of best) {
          if (copy.scl <= lsn || (listedThrough.get(copy) ?? 0) > lsn) continue;
          const range = { volume: copy.volume, pg: copy.pg, afterLsn: lsn as Lsn, throughLsn: copy.scl };
          const reply = await ask(copy.disk, { lsns: range });
          for (const each of reply.lsns) listed.add(each);
          listedThrough.set(copy, reply.throughLsn);
        }
        if (!listed.has(lsn + 1)) break;
        while (listed.delete(lsn + 1)) lsn += 1;
      }
    } catch (error) {
      // What was listed until then still counts.
      if (!isTidemarkError(error)) throw error;
    }
    for (const { pg, scl } of best) this.#learn(pg, { tail: scl, lsn });
  }
}
