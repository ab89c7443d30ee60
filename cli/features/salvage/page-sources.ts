/** Finds the disks that have all records of a read point, including those of a clone's ancestors, and reads pages from them. */
import { runsAround } from '../../../src/backup/states.ts';
import { nodeImages } from '../../../src/adapters/snappy.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { formatEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type PageNumber, type PgIndex, type VolumeId } from '../../../src/log/lsn.ts';
import { isSealed, lastStateOf, type ReadPoint, type Run } from '../../../src/log/run.ts';
import type { PageVersion } from '../../../src/messages/pages.ts';
import type { Layer } from '../../../src/messages/salvage.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { headRun, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import { ask } from './disk.ts';
import { historiesOf, type VolumeHistory } from './histories.ts';
import { type ProofOptions, Coverage } from './coverage.ts';
import type { SegmentCopy, Survey, SurveyedDisk } from './survey.ts';

export interface PageSource {
  readonly disk: SurveyedDisk;
  readonly layers: readonly Layer[];
}

/** The disks cannot supply a PG's pages at a read point. This is no fault of the store that receives them. */
export class MissingPages extends TidemarkError {
  readonly pg: number;
  /** True if a disk has collected the history at that point. */
  readonly isGone: boolean;

  constructor(pg: number, message: string, isGone = false) {
    super('DATA_AT_RISK', message);
    this.pg = pg;
    this.isGone = isGone;
  }
}

/** Returns the newest of the volume's own LSNs that the point sees, or NO_LSN. */
export function contentLsnOf(runs: readonly Run[], { volume, run, lsn }: ReadPoint): Lsn {
  return visiblePath(runs, run, lsn, volume).find((stretch) => stretch.volume === volume)?.lastLsn ?? NO_LSN;
}

export class PageSources {
  readonly #survey: Survey;
  readonly #options: ProofOptions;
  readonly #histories = new Map<VolumeId, readonly VolumeHistory[]>();
  readonly #coverages = new Map<VolumeHistory, Promise<Coverage>>();

  constructor(survey: Survey, options: ProofOptions) {
    this.#survey = survey;
    this.#options = options;
  }

  historiesOf(volume: VolumeId): readonly VolumeHistory[] {
    return this.#histories.getOrInsertComputed(volume, () =>
      historiesOf(
        this.#survey.volumes.get(volume)?.copies ?? [],
        this.#survey.register(`manifest/${volume}`, decodeManifest)?.value ?? null,
      ),
    );
  }

  coverageOf(history: VolumeHistory): Promise<Coverage> {
    return this.#coverages.getOrInsertComputed(history, () => Coverage.prove(history, this.#options));
  }

  /**
   * Returns the histories that have the point of a pin. A pin does not name its run's epoch, so this throws MissingPages if
   * it could mean two different states.
   */
  historiesAt({ volume, run: id, lsn }: ReadPoint): readonly VolumeHistory[] {
    const epochs = new Set<string>();
    const having = this.historiesOf(volume).filter(({ manifest }) => {
      const run = runById(manifest.runs, id);
      if (run === null || lsn < run.firstLsn - 1) return false;
      if (isSealed(run)) return true;
      if (lsn > (lastStateOf(run) ?? lsn)) return false;
      epochs.add(formatEpoch(run.epoch));
      return true;
    });
    if (epochs.size <= 1) return having;
    throw new MissingPages(0, `the disks have two histories of volume ${volume}, which differ at lsn:${lsn}`);
  }

  async at(history: VolumeHistory, point: ReadPoint, pg: number): Promise<PageSource[]> {
    const { runs, inheritedPgs } = history.manifest;
    const coverage = await this.coverageOf(history);
    const contentLsn = contentLsnOf(runs, point);
    const branch = pg < inheritedPgs ? (runs[0]?.parent ?? null) : null;
    const inherited: PageSource[] = [];
    if (branch !== null)
      for (const parent of this.historiesAt(branch)) inherited.push(...(await this.at(parent, branch, pg)));
    const sources: PageSource[] = [];
    for (const copy of coverage.copiesOf(pg)) {
      if (coverage.of(copy) < contentLsn) continue;
      const { disk, scl } = copy;
      const own = { ...pointKnownTo(copy, runs, point), requiredScl: Math.min(scl, contentLsn) as Lsn };
      const below = inherited.find(
        (other) => other.disk === disk && other.layers[0]?.volume === branch?.volume,
      );
      if (branch === null || below !== undefined)
        sources.push({ disk, layers: [own, ...(below?.layers ?? [])] });
    }
    // A clone has no segments until it is opened, and needs none until it is written.
    return contentLsn === NO_LSN ? [...sources, ...inherited] : sources;
  }
}

/** A segment that has missed the newest runs, and lacks none of their records, has the same pages at an earlier point. */
function pointKnownTo(copy: SegmentCopy, runs: readonly Run[], point: ReadPoint): ReadPoint {
  let { run, lsn } = point;
  while (run > headRun(copy.manifest.runs).id) {
    const parent = runById(runs, run)?.parent;
    if (parent?.volume !== point.volume) break;
    run = parent.run;
    lsn = Math.min(lsn, parent.lsn) as Lsn;
  }
  return { volume: point.volume, run: runsAround(copy.manifest.runs, lsn).run?.id ?? run, lsn };
}

/** Reads each page from the first source that has it intact, and moves failing sources back. Rejects with MissingPages. */
export async function readFrom(
  sources: PageSource[],
  pg: number,
  pages: readonly PageNumber[],
): Promise<readonly PageVersion[]> {
  const failures: TidemarkError[] = [];
  for (const source of [...sources]) {
    try {
      const reply = await ask(source.disk, { read: { pg: pg as PgIndex, layers: source.layers, pages } });
      return reply.pages.map((version) => ({ ...version, data: nodeImages.unpack(version.data) }));
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      failures.push(error);
      sources.push(...sources.splice(sources.indexOf(source), 1));
    }
  }
  if (pages.length === 1) {
    const why = failures.map(({ message }) => message).join('; ');
    const isGone = failures.some(({ code }) => code === 'GONE');
    throw new MissingPages(pg, `no disk can supply page ${pages[0]} (${why})`, isGone);
  }
  const half = pages.length >>> 1;
  const first = await readFrom(sources, pg, pages.slice(0, half));
  return [...first, ...(await readFrom(sources, pg, pages.slice(half)))];
}
