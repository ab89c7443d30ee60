/**
 * Copies an open volume's pages at one state from the storage nodes to the backup: either all pages, or those
 * that differ from an earlier state.
 *
 * Invariants
 * 1. A full copy includes pages beyond the database's end, because later commits may depend on them. An
 *    import writes page 1 last, and a database that grows again reuses free pages with their old content.
 * 2. A list of changed pages is trusted only if the earlier state is still retained after the request.
 *    Storage nodes forget changes that only garbage-collected states could see.
 * 3. A copy holds back the GC horizon only while it makes progress, so a stalled store cannot fill a disk.
 */
import type { Piece, PieceShape, State } from '../../../src/backup/piece.ts';
import { runsAround } from '../../../src/backup/states.ts';
import { StepWriter } from '../../../src/backup/steps.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN, type PageNumber, toPageNumber } from '../../../src/log/lsn.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { commonPoint } from '../../../src/timeline/ancestry.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import { closingTail, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import { databasePages } from '../../engine/database-file/sqlite-header.ts';
import type { RequestOptions } from '../../log/read/io/segment-request.ts';
import { changedPages } from '../../log/read/io/changed-pages.ts';
import { PastLog } from '../../log/read/io/past-log.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import { READER_EXPIRY_MS } from '../../log/write/io/floor-keeper.ts';
import { volumeDropped } from '../../log/write/writer-errors.ts';
import { readManifest, readRetention } from '../../volumes/timelines/volume-registers.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from './context.ts';
import { namedOf } from './volume-facts.ts';

export interface CopyProgress {
  readonly donePages: number;
  readonly totalPages: number;
}

/** The pages from 1 to `through`, and some others. */
interface PageSet {
  readonly through: number;
  readonly others: ReadonlySet<PageNumber>;
}

const READER_NAME = 'backup';
const COPY_ID_CHARS = 12;
/** Reads are small because they share the streams to the storage nodes with clients' reads. */
const PAGES_PER_READ = 64;
const NEVER_WRITTEN = new Uint8Array(PAGE_SIZE_BYTES);

/** Only one copy may run at a time. A copy rejects with GONE if a state is no longer retained. */
export class PageCopies {
  readonly #context: BackupContext;
  readonly #log: AdministeredLog;
  readonly #archive: VolumeArchive;
  readonly #request: RequestOptions;
  #progress: CopyProgress | null = null;

  constructor(context: BackupContext, log: AdministeredLog, archive: VolumeArchive) {
    const { clients, links, clock, timers } = context;
    this.#context = context;
    this.#log = log;
    this.#archive = archive;
    this.#request = { clients, clusterId: links.clusterId, clock, timers };
  }

  get progress(): CopyProgress | null {
    return this.#progress;
  }

  all(kind: 'base' | 'snapshot', at: State): Promise<Piece> {
    return this.#copy({ kind, from: at, to: at }, async (past, point) => {
      const [first] = await past.readPages(point.lsn, [toPageNumber(1)]);
      const through = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
      return { through, others: await this.#writtenAbove(point, through as PageNumber) };
    });
  }

  differing(kind: 'rewind' | 'jump', from: State, to: State): Promise<Piece> {
    return this.#copy({ kind, from, to }, async (_past, point) => {
      const { volume, runs } = this.#log.past.manifest;
      const earlier = this.#pointOf(from);
      const pathOf = ({ run, lsn }: ReadPoint) => visiblePath(runs, run, lsn, volume);
      const partedLsn = commonPoint(pathOf(earlier), pathOf(point))?.lsn ?? NO_LSN;
      const others = await this.#changed(partedLsn, point);
      await this.#requireKept(earlier);
      return { through: 0, others };
    });
  }

  async #copy(
    shape: Pick<PieceShape, 'kind' | 'from' | 'to'>,
    choose: (past: PastLog, point: ReadPoint) => Promise<PageSet>,
  ): Promise<Piece> {
    const { links, clock, timers, random } = this.#context;
    const { name, past: history, members } = this.#log;
    const point = this.#pointOf(shape.to);
    history.holdReadPoint(READER_NAME, point.lsn, READER_EXPIRY_MS);
    const { manifest } = history;
    const past = new PastLog({
      ...{ name, point, manifest, links, clock, timers },
      requiredScls: manifest.pgs.map(({ pg }) => history.requiredScl(pg, point.lsn)),
      readMembers: async () => members.pgs,
      onClosed: () => history.holdReadPoint(READER_NAME, point.lsn, 0),
    });
    const leave = this.#log.onEnded(() => void past.close());
    try {
      await this.#requireKept(point);
      const parts = this.#parts(past, shape.to, await choose(past, point));
      return await this.#archive.putCopy(shape, random.id(COPY_ID_CHARS), parts);
    } finally {
      this.#progress = null;
      leave();
      await past.close();
    }
  }

  *#parts(past: PastLog, state: State, { through, others }: PageSet): Generator<() => Promise<Uint8Array>> {
    const { partPages } = this.#context.limits;
    const rest = [...others].sort((a, b) => a - b);
    const totalPages = through + rest.length;
    for (let donePages = 0; donePages < totalPages; donePages += partPages) {
      this.#progress = { donePages, totalPages };
      this.#log.past.holdReadPoint(READER_NAME, past.vdl, READER_EXPIRY_MS);
      const length = Math.min(partPages, totalPages - donePages);
      const pages = Array.from(
        { length },
        (_, i) => rest[donePages + i - through] ?? toPageNumber(donePages + i + 1),
      );
      yield async () => new StepWriter().add({ ...state, changes: await imagesOf(past, pages) }).bytes;
    }
  }

  /** Returns the pages above `lastPage` that were written in the volume or in those it was cloned from. */
  async #writtenAbove(point: ReadPoint, lastPage: PageNumber): Promise<ReadonlySet<PageNumber>> {
    const { directory } = this.#context;
    const pages = new Set(await this.#changed(NO_LSN, point, lastPage));
    let manifest: ManifestValue = this.#log.past.manifest;
    let { pgs } = manifest;
    for (let parent = manifest.runs[0]?.parent; parent != null; parent = manifest.runs[0]?.parent) {
      const { volume, run, lsn } = parent;
      const named = await directory.records.read(volume);
      if (named === null) throw volumeDropped(this.#log.name);
      pgs = pgs.slice(0, manifest.inheritedPgs);
      manifest = await readManifest(directory.registers, named);
      const branched = runById(manifest.runs, run);
      const inherited = await changedPages(
        this.#request,
        { pgs },
        [{ volume, run, afterLsn: NO_LSN, throughLsn: lsn }],
        (pg) => Math.min(lsn, (branched && closingTail(branched, pg)) ?? lsn) as Lsn,
        lastPage,
      );
      for (const page of inherited) pages.add(page);
    }
    return pages;
  }

  /** Returns the pages changed by records of any run, because pages that a backtrack reverted differ too. */
  #changed(
    afterLsn: Lsn,
    { volume, run, lsn }: ReadPoint,
    abovePage?: PageNumber,
  ): Promise<ReadonlySet<PageNumber>> {
    const { past } = this.#log;
    const stretch = { volume, run, afterLsn, throughLsn: lsn };
    return changedPages(
      this.#request,
      past.manifest,
      [stretch],
      (pg) => past.requiredScl(pg, lsn),
      abovePage,
    );
  }

  #pointOf({ lsn }: State): ReadPoint {
    const { volume, runs } = this.#log.past.manifest;
    const { run } = runsAround(runs, lsn);
    if (run === undefined) throw this.#gone(lsn);
    return { volume, run: run.id, lsn };
  }

  async #requireKept(point: ReadPoint): Promise<void> {
    const retention = await readRetention(this.#context.directory.registers, namedOf(this.#log));
    if (!isRetained(this.#log.past.manifest.runs, retention, point)) throw this.#gone(point.lsn);
  }

  #gone(lsn: Lsn): TidemarkError {
    return new TidemarkError('GONE', `${this.#log.name}@lsn:${lsn} is no longer retained`);
  }
}

async function imagesOf(past: PastLog, pages: readonly PageNumber[]): Promise<readonly PageChange[]> {
  const images: PageChange[] = [];
  for (let at = 0; at < pages.length; at += PAGES_PER_READ) {
    for (const { page, data } of await past.readPages(past.vdl, pages.slice(at, at + PAGES_PER_READ)))
      images.push({ page, kind: 'image', body: data.length === 0 ? NEVER_WRITTEN : data });
  }
  return images;
}
