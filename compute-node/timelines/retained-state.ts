/**
 * Lists and reads the pages of an open volume at one of its states, for backups and for other regions.
 *
 * Invariants
 * 1. `all` includes pages beyond the database's end, because later commits may depend on them. An import
 *    writes page 1 last, and a database that grows again reuses free pages with their old content.
 * 2. A list of changed pages is trusted only if the earlier state is still retained after the request.
 *    Storage nodes forget changes that only garbage-collected states could see.
 * 3. A reader holds back the GC horizon only while it makes progress, so a stalled one cannot fill a disk.
 */
import { runsAround } from '../../src/backup/states.ts';
import { undoing } from '../../src/base/cleanup.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { type Lsn, NO_LSN, type PageNumber, toPageNumber } from '../../src/log/lsn.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import { commonPoint } from '../../src/timeline/ancestry.ts';
import { isRetained } from '../../src/timeline/retained.ts';
import { closingTail, runById, visiblePath } from '../../src/timeline/visibility.ts';
import { databasePages } from '../engine/database-file/sqlite-header.ts';
import { changedPages } from '../log/read/io/changed-pages.ts';
import { PastLog } from '../log/read/io/past-log.ts';
import type { RequestOptions } from '../log/read/io/segment-request.ts';
import type { AdministeredLog } from '../log/volume-log.ts';
import { READER_EXPIRY_MS } from '../log/write/io/floor-keeper.ts';
import { volumeDropped } from '../log/write/writer-errors.ts';
import type { ComputeContext } from './context.ts';
import { namedOf, readManifest, readRetention } from '../cluster/io/volume-registers.ts';

type Context = Pick<ComputeContext, 'directory' | 'clients' | 'links' | 'clock' | 'timers'>;

/** Reads are small because they share the streams to the storage nodes with clients' reads. */
const PAGES_PER_READ = 64;

/** The pages from 1 to `through`, and some others above them, in ascending order. */
export class PageList {
  readonly length: number;
  readonly #through: number;
  readonly #others: readonly PageNumber[];

  constructor(through: number, others: ReadonlySet<PageNumber>) {
    this.#through = through;
    this.#others = [...others].sort((a, b) => a - b);
    this.length = through + others.size;
  }

  /** Returns up to `count` pages, from the index `first` on. */
  slice(first: number, count: number): PageNumber[] {
    const length = Math.min(count, this.length - first);
    return Array.from(
      { length },
      (_, i) => this.#others[first + i - this.#through] ?? toPageNumber(first + i + 1),
    );
  }
}

export class RetainedState {
  readonly #context: Context;
  readonly #log: AdministeredLog;
  readonly #reader: string;
  readonly #request: RequestOptions;
  readonly #point: ReadPoint;
  readonly #past: PastLog;
  readonly #leave: () => void;

  /** `reader` names the hold on the GC horizon. The caller must close the result. Rejects with GONE. */
  static async open(
    context: Context,
    log: AdministeredLog,
    lsn: Lsn,
    reader: string,
  ): Promise<RetainedState> {
    const state = new RetainedState(context, log, lsn, reader);
    await state.#requireKept(state.#point).catch(undoing(() => state.close()));
    return state;
  }

  private constructor(context: Context, log: AdministeredLog, lsn: Lsn, reader: string) {
    const { clients, links, clock, timers } = context;
    const { name, past: history, members } = log;
    const { manifest } = history;
    this.#context = context;
    this.#log = log;
    this.#reader = reader;
    this.#request = { clients, clusterId: links.clusterId, clock, timers };
    this.#point = pointOf(log, lsn);
    history.holdReadPoint(reader, lsn, READER_EXPIRY_MS);
    this.#past = new PastLog({
      ...{ name, point: this.#point, manifest, links, clock, timers },
      requiredScls: manifest.pgs.map(({ pg }) => history.requiredScl(pg, lsn)),
      readMembers: async () => members.pgs,
      onClosed: () => undefined,
    });
    this.#leave = log.onEnded(() => void this.#past.close());
  }

  async all(): Promise<PageList> {
    const [first] = await this.read([toPageNumber(1)]);
    const through = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
    return new PageList(through, await this.#writtenAbove(this.#point, through as PageNumber));
  }

  /** Returns the pages that may differ from those of the earlier state `from`. Rejects with GONE. */
  async differing(from: { readonly lsn: Lsn }): Promise<PageList> {
    const { volume, runs } = this.#log.past.manifest;
    const point = this.#point;
    const earlier = pointOf(this.#log, from.lsn);
    const pathOf = ({ run, lsn }: ReadPoint) => visiblePath(runs, run, lsn, volume);
    const partedLsn = commonPoint(pathOf(earlier), pathOf(point))?.lsn ?? NO_LSN;
    const pages = await this.#changed(partedLsn, point);
    await this.#requireKept(earlier);
    return new PageList(0, pages);
  }

  /** A page that was never written has no data. */
  async read(pages: readonly PageNumber[]): Promise<readonly PageVersion[]> {
    const { lsn } = this.#point;
    this.#log.past.holdReadPoint(this.#reader, lsn, READER_EXPIRY_MS);
    const versions: PageVersion[] = [];
    for (let at = 0; at < pages.length; at += PAGES_PER_READ)
      versions.push(...(await this.#past.readPages(lsn, pages.slice(at, at + PAGES_PER_READ))));
    return versions;
  }

  close(): Promise<void> {
    this.#leave();
    this.#log.past.holdReadPoint(this.#reader, this.#point.lsn, 0);
    return this.#past.close();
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

  async #requireKept(point: ReadPoint): Promise<void> {
    const retention = await readRetention(this.#context.directory.registers, namedOf(this.#log));
    if (!isRetained(this.#log.past.manifest.runs, retention, point)) throw gone(this.#log, point.lsn);
  }
}

/** Returns the read point of a state that the volume has shown. Throws GONE if it precedes every run. */
export function pointOf(log: AdministeredLog, lsn: Lsn): ReadPoint {
  const { volume, runs } = log.past.manifest;
  const { run } = runsAround(runs, lsn);
  if (run === undefined) throw gone(log, lsn);
  return { volume, run: run.id, lsn };
}

function gone({ name }: AdministeredLog, lsn: Lsn): TidemarkError {
  return new TidemarkError('GONE', `${name}@lsn:${lsn} is no longer retained`);
}
