/**
 * The reference model. It keeps every record that any writer submitted (with the resulting page), every
 * committed manifest and every reported VDL, and immediately compares what the cluster reports with them.
 *
 * It checks that no LSN is allocated twice; that VDL never decreases, across all writers; that acknowledged
 * records are on four disks of their PG and in no cut; and that a page that any node serves for (run, LSN)
 * equals the replay of the visible records.
 */
import { Buffer } from 'node:buffer';
import { nodeImages } from '../../../src/adapters/snappy.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Epoch, compareEpochs, formatEpoch, sameEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type PageNumber, pgOfPage, type VolumeId } from '../../../src/log/lsn.ts';
import type { HistoryRecord } from '../../../src/log/history-records.ts';
import { applyChange } from '../../../src/log/page-diff.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { PageVersion, ReadPagesReply, ReadPagesRequest } from '../../../src/messages/pages.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { isSealed, type ReadPoint, type Run } from '../../../src/log/run.ts';
import { headRun, runById, runOf, visiblePathAcross } from '../../../src/timeline/visibility.ts';
import type { AdministeredLog, VolumeLog, SubmittedMtr } from '../../../compute-node/log/volume-log.ts';
import type { TakenOver } from '../../../compute-node/log/take-over/taken-over.ts';
import { compareManifests } from '../../../storage-node/core/segment/manifests.ts';
import { readPointAt } from '../../../compute-node/log/read-point.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import type { World } from '../world/world.ts';
import { everyRun } from '../../support/storage/every-run.ts';
import type { Durability } from './durability.ts';
import { type BulkLoadedPages, BulkLoadedVolumes } from './bulk-loaded-volumes.ts';

interface KnownRecord {
  readonly lsn: Lsn;
  readonly page: PageNumber;
  readonly epoch: Epoch;
  readonly isCpl: boolean;
  /** A large MTR gets its timestamp only as its last record is submitted. */
  commitTimeMicros: number;
  /** The page after the record was applied. */
  readonly image: Uint8Array;
}

interface KnownVolume {
  readonly records: Map<Lsn, KnownRecord>;
  /** Each page's records in submission order, which is LSN order. */
  readonly byPage: Map<PageNumber, KnownRecord[]>;
  /**
   * Every run that was ever committed, with its end. Runs that the product merges must show the same data.
   */
  runs: readonly Run[];
  manifest: ManifestValue | null;
  highestSent: Lsn;
  /** The highest VDL that any writer reported. */
  vdl: Lsn;
  /** The timestamp of the newest commit that was reported durable. */
  commitTimeMicros: number;
}

export class Oracle {
  readonly #world: World;
  readonly #durability: Durability;
  readonly #volumes = new Map<VolumeId, KnownVolume>();
  readonly filled: BulkLoadedVolumes;
  readsChecked = 0;

  constructor(world: World, durability: Durability) {
    this.#world = world;
    this.#durability = durability;
    this.filled = new BulkLoadedVolumes(world, (pages) => this.#onBulkLoaded(pages));
    durability.onPages = (node, ops, extents) => this.filled.onStoreSynced(node, ops, extents);
  }

  vdlOf(volume: VolumeId): Lsn {
    return this.#of(volume).vdl;
  }

  commitTimeOf(volume: VolumeId): number {
    return this.#of(volume).commitTimeMicros;
  }

  manifestOf(volume: VolumeId): ManifestValue | null {
    return this.#of(volume).manifest;
  }

  /** True if the record is in a run of its own epoch, which means that it was not cut. */
  exists(volume: VolumeId, lsn: Lsn): boolean {
    const known = this.#of(volume);
    const epoch = known.records.get(lsn)?.epoch;
    const run = runOf(known.runs, lsn);
    return epoch !== undefined && run !== null && sameEpoch(run.epoch, epoch);
  }

  get volumes(): readonly VolumeId[] {
    return [...this.#volumes.keys()];
  }

  /** Returns every run that the volume ever had. */
  runsOf(volume: VolumeId): readonly Run[] {
    return this.#of(volume).runs;
  }

  /** Converts an LSN to a read point in the run that contains it, or that begins right after it. */
  pointAt(volume: VolumeId, lsn: Lsn): ReadPoint {
    const { runs } = this.#of(volume);
    const run = runOf(runs, lsn) ?? runs.find(({ firstLsn }) => firstLsn === lsn + 1);
    if (run === undefined) throw new Error(`LSN ${lsn} of ${volume} names no read point`);
    return { volume, run: run.id, lsn };
  }

  /** Returns the volume's own newest uncut commit within the bounds, or NO_LSN if there is none. */
  newestCommit(
    volume: VolumeId,
    bounds: { readonly fromLsn?: Lsn; readonly throughLsn: Lsn; readonly throughMicros?: number },
  ): Lsn {
    const { records, runs } = this.#of(volume);
    const { fromLsn = NO_LSN, throughLsn, throughMicros = Number.POSITIVE_INFINITY } = bounds;
    let newest = NO_LSN;
    for (const record of records.values()) {
      const { lsn, isCpl, commitTimeMicros } = record;
      const isWithin = lsn >= fromLsn && lsn <= throughLsn && commitTimeMicros <= throughMicros;
      if (isCpl && isWithin && lsn > newest && exists(runs, record)) newest = lsn;
    }
    return newest;
  }

  /** Returns the pages that were ever written in the volume or in its ancestors. */
  pagesOf(volume: VolumeId): readonly PageNumber[] {
    return [...new Set(this.#lineOf(volume).flatMap((known) => [...known.byPage.keys()]))];
  }

  /** Returns the PG's last uncut record at or below `lsn`, which a segment needs to serve a read there. */
  tailOf(volume: VolumeId, pg: number, lsn: Lsn): Lsn {
    const known = this.#of(volume);
    const { manifest } = known;
    let tail = NO_LSN;
    for (const [page, records] of manifest === null ? [] : known.byPage) {
      if (manifest === null || pgOfPage(page, manifest.pgPages) !== pg) continue;
      const last = records.findLast((record) => record.lsn <= lsn && exists(known.runs, record));
      if (last !== undefined) tail = Math.max(tail, last.lsn) as Lsn;
    }
    return tail;
  }

  /** Yields the expected version of every page that was ever written, at the newest VDL. */
  *pagesAtVdl(volume: VolumeId): Generator<PageVersion> {
    const known = this.#of(volume);
    if (known.manifest === null) return;
    const point = readPointAt(known.manifest, known.vdl);
    if (point === null) return;
    for (const page of this.pagesOf(volume)) yield this.expected({ volume, ...point }, page);
  }

  /** Called when the manifest register chooses a value. Its runs then define which records exist. */
  onManifestChosen(manifest: ManifestValue): void {
    const known = this.#of(manifest.volume);
    if (known.manifest !== null && compareManifests(manifest, known.manifest) <= 0) return;
    const name = `the manifest of epoch ${formatEpoch(manifest.epoch)}`;
    const head = headRun(manifest.runs);
    // This is the empty initial run of a volume that is no clone. The first takeover opens that same run.
    if (manifest.runs.every((run) => run.lastLsn === 0 && run.parent === null)) return;
    const isNewRun = known.runs.every((run) => run.id !== head.id);
    if (isNewRun && known.highestSent !== NO_LSN && head.firstLsn <= known.highestSent)
      this.#violate(
        'lsn-reuse',
        `${name} opens a run at ${head.firstLsn}; LSN ${known.highestSent} was already allocated`,
      );
    for (const old of known.runs) {
      const now = runById(manifest.runs, old.id);
      if (now === null) this.#violate('runs', `${name} forgets run ${old.id}`);
      // A clone's initial run is exempt, because its first writer opens that same run.
      else if (old.openedAtMicros > 0 && old.lastLsn !== null && !endsThere(now, old))
        this.#violate('runs', `${name} has run ${old.id} end at ${now.lastLsn} rather than ${old.lastLsn}`);
    }
    const start = head.parent?.volume === manifest.volume ? known.records.get(head.parent.lsn) : undefined;
    if (start?.isCpl === false && exists(manifest.runs, start))
      this.#violate('torn', `${name} continues from LSN ${start.lsn}, in the middle of an MTR`);
    if (known.records.has(known.vdl) && runOf(manifest.runs, known.vdl) === null)
      this.#violate('lost', `${name} cuts VDL ${known.vdl}, which had been reported`);
    if (known.manifest === null && known.vdl === BULK_LOADED_LSN) this.filled.onManifestChosen(manifest);
    known.manifest = manifest;
    known.runs = everyRun(known.runs, manifest);
  }

  /** Records all pages of a bulk load as if one MTR had written them. */
  #onBulkLoaded({ volume, epoch, committedAtMicros, pages }: BulkLoadedPages): void {
    const known = this.#of(volume);
    const lsn = BULK_LOADED_LSN;
    known.vdl = lsn;
    known.highestSent = lsn;
    for (const [page, image] of pages) {
      const record = { lsn, page, epoch, isCpl: true, commitTimeMicros: committedAtMicros, image };
      known.records.set(lsn, record);
      known.byPage.set(page, [record]);
    }
  }

  onTakenOver({ manifest, epoch, vdl, closedAtLsn, lastCommitTimeMicros, installed }: TakenOver): void {
    const known = this.#of(manifest.volume);
    const name = `the takeover of epoch ${formatEpoch(epoch)}`;
    if (known.manifest === null || compareEpochs(epoch, known.manifest.epoch) > 0) {
      this.#violate('manifest', `${name} opens with a manifest that was not committed`);
      return;
    }
    if (compareEpochs(epoch, known.manifest.epoch) < 0) return;
    if (vdl !== headRun(manifest.runs).firstLsn - 1) this.#violate('vdl', `${name} starts with VDL ${vdl}`);
    if (known.records.has(known.vdl) && closedAtLsn < known.vdl)
      this.#violate(
        'lost',
        `${name} closed the run before it at ${closedAtLsn}; VDL ${known.vdl} had been reported`,
      );
    if (lastCommitTimeMicros < known.commitTimeMicros)
      this.#violate(
        'commit-time',
        `${name} continues from a commit timestamp older than one that was reported`,
      );
    for (const { pg, members } of manifest.pgs) {
      const nodes = new Set(installed.filter((each) => each.pg === pg).map(({ nodeId }) => nodeId));
      if (members.filter((node) => nodes.has(node)).length < 4)
        this.#violate('install', `${name} opens with ${nodes.size} installs of PG ${pg}`);
    }
    for (let lsn = manifest.runs.at(-2)?.lastLsn ?? closedAtLsn; ; lsn = (lsn - 1) as Lsn) {
      const below = known.records.get(lsn);
      if (below === undefined || lsn <= known.vdl) break;
      this.#checkOnDisks(manifest.volume, known, below);
    }
    known.vdl = Math.max(known.vdl, vdl) as Lsn;
  }

  /** Called when a writer submits an MTR. `frames` are the resulting pages. */
  onSubmitted(
    { volume, epoch }: VolumeLog,
    { firstLsn, commitTimeMicros }: SubmittedMtr,
    changes: readonly PageChange[],
    frames: readonly Uint8Array[],
  ): void {
    const known = this.#of(volume);
    const before = known.records.get((firstLsn - 1) as Lsn);
    if (before !== undefined && sameEpoch(before.epoch, epoch) && before.commitTimeMicros >= commitTimeMicros)
      this.#violate('commit-time', `the MTR at ${firstLsn} is stamped no later than the one before it`);
    for (const [index, { page }] of changes.entries()) {
      const lsn = (firstLsn + index) as Lsn;
      const image = (frames[index] as Uint8Array).slice();
      const isCpl = index === changes.length - 1;
      this.#add(known, { lsn, page, epoch, isCpl, commitTimeMicros, image });
    }
  }

  /** Called before the record with the given number, counted from 1, of a large MTR is submitted. */
  onSpanRecord(
    log: AdministeredLog,
    afterLsn: Lsn,
    number: number,
    isCpl: boolean,
    change: PageChange,
  ): void {
    const { volume, epoch } = log;
    const known = this.#of(volume);
    const image = this.#applied(log, afterLsn, change);
    const lsn = (afterLsn + number) as Lsn;
    this.#add(known, { lsn, page: change.page, epoch, isCpl, commitTimeMicros: 0, image });
  }

  onSpanSubmitted({ volume }: VolumeLog, { cpl, commitTimeMicros }: SubmittedMtr): void {
    const record = this.#of(volume).records.get(cpl);
    if (record?.isCpl === true) record.commitTimeMicros = commitTimeMicros;
    else this.#violate('vdl', `a span ends at LSN ${cpl}, before its MTR does`);
  }

  #add(known: KnownVolume, record: KnownRecord): void {
    const { lsn, page } = record;
    if (known.records.has(lsn)) this.#violate('lsn-reuse', `LSN ${lsn} was allocated twice`);
    known.records.set(lsn, record);
    const ofPage = known.byPage.get(page);
    if (ofPage === undefined) known.byPage.set(page, [record]);
    else ofPage.push(record);
    known.highestSent = Math.max(known.highestSent, lsn) as Lsn;
  }

  /** Returns the page that results from a change to the log's state at `lsn`. */
  #applied(log: AdministeredLog, lsn: Lsn, change: PageChange): Uint8Array {
    const { data } = this.expected(
      { volume: log.volume, run: headRun(log.past.manifest.runs).id, lsn },
      change.page,
    );
    return applyChange(data.length === 0 ? new Uint8Array(PAGE_SIZE_BYTES) : data, change).slice();
  }

  /** Called when a secondary region submits an MTR of the primary region. */
  onCopied(log: AdministeredLog, submitted: SubmittedMtr, changes: readonly PageChange[]): void {
    if ((changes.at(-1) as Partial<HistoryRecord>).isCpl === false)
      this.#violate('copy', `the MTR at ${submitted.firstLsn} ends inside a commit of the primary region`);
    const frames = changes.map((change) => this.#applied(log, (submitted.firstLsn - 1) as Lsn, change));
    this.onSubmitted(log, submitted, changes, frames);
  }

  /** Called when a writer reports that everything up to `vdl` is durable. */
  onVdl(volume: VolumeId, epoch: Epoch, vdl: Lsn): void {
    const known = this.#of(volume);
    const record = known.records.get(vdl);
    if (record === undefined || !record.isCpl || !sameEpoch(record.epoch, epoch))
      this.#violate('vdl', `VDL ${vdl} of epoch ${formatEpoch(epoch)} is not the end of an MTR of it`);
    if (record !== undefined)
      known.commitTimeMicros = Math.max(known.commitTimeMicros, record.commitTimeMicros);
    if (runOf(known.runs, vdl) === null)
      this.#violate('lost', `VDL ${vdl} is in no run: it was cut before it was reported`);
    for (let lsn = vdl; ; lsn = (lsn - 1) as Lsn) {
      const below = known.records.get(lsn);
      if (below === undefined || lsn <= known.vdl || !sameEpoch(below.epoch, epoch)) break;
      this.#checkOnDisks(volume, known, below);
    }
    known.vdl = Math.max(known.vdl, vdl) as Lsn;
  }

  /**
   * Called when a read replica advances from `before` to `vdl`. `peek` returns the cached version of a page
   * that any reader would now get.
   */
  onFollowed(volume: VolumeId, before: Lsn, vdl: Lsn, peek: (page: PageNumber) => PageVersion | null): void {
    const known = this.#of(volume);
    if (vdl > known.vdl)
      this.#violate('followed', `a read replica shows ${volume} at LSN ${vdl}; VDL is ${known.vdl}`);
    if (known.records.get(vdl)?.isCpl === false)
      this.#violate('followed', `a read replica shows ${volume} at LSN ${vdl}, in the middle of an MTR`);
    for (let lsn = vdl; lsn > before; lsn = (lsn - 1) as Lsn) {
      const record = known.records.get(lsn);
      const version = record === undefined ? null : peek(record.page);
      if (version !== null)
        this.onCached(this.pointAt(volume, vdl), version, 'another thread of a read replica');
    }
  }

  /** Called when a read replica has served a page from its cache. */
  onCached(point: ReadPoint, version: PageVersion, who: string): void {
    const { lsn, data } = this.expected(point, version.page);
    // A page that was never written reads as zeros.
    this.onShown(point, lsn === NO_LSN && version.lsn === NO_LSN ? { ...version, data } : version, who);
  }

  /** Called when a compute node receives a page for a read at `at`. */
  onRead({ volume, epoch }: VolumeLog, at: Lsn, version: PageVersion): void {
    const known = this.#of(volume);
    const { manifest } = known;
    // A deposed writer may still read its own past. Those pages were checked on the node that served them.
    if (manifest === null || !sameEpoch(manifest.epoch, epoch)) return;
    const point = readPointAt(manifest, at);
    if (point !== null) this.onShown({ volume, ...point }, version, 'a compute node');
  }

  onServed(node: string, request: ReadPagesRequest, reply: ReadPagesReply): void {
    if (reply.refusal !== null) return;
    for (const version of reply.pages) this.onShown(request, version, node);
  }

  /** Checks a page that was served at a read point. */
  onShown(point: ReadPoint, version: PageVersion, who: string): void {
    this.readsChecked += 1;
    const expected = this.expected(point, version.page);
    if (expected.lsn === version.lsn && Buffer.compare(expected.data, nodeImages.unpack(version.data)) === 0)
      return;
    this.#violate(
      'wrong-read',
      `${who}: page ${version.page} of ${point.volume} at run ${point.run}, LSN ${point.lsn} is version ${version.lsn}` +
        `${version.lsn === expected.lsn ? ' with other bytes' : ''}; it should be ${expected.lsn}`,
    );
  }

  /** Finds the page's newest visible version, first in the volume's own runs and then in its ancestors'. */
  expected(point: ReadPoint, page: PageNumber): PageVersion {
    const path = visiblePathAcross((volume) => this.#of(volume).runs, point) ?? [];
    for (const { volume, firstLsn, lastLsn } of path) {
      const { byPage, runs } = this.#of(volume);
      const record = byPage
        .get(page)
        ?.findLast(
          (candidate) => candidate.lsn >= firstLsn && candidate.lsn <= lastLsn && exists(runs, candidate),
        );
      if (record !== undefined) return { page, lsn: record.lsn, data: record.image };
    }
    return { page, lsn: NO_LSN, data: new Uint8Array(0) };
  }

  /** Returns the volume and its ancestors. */
  #lineOf(volume: VolumeId): KnownVolume[] {
    const known = this.#of(volume);
    const parent = known.runs[0]?.parent ?? null;
    return parent === null || parent.volume === volume ? [known] : [known, ...this.#lineOf(parent.volume)];
  }

  #checkOnDisks(volume: VolumeId, { manifest }: KnownVolume, { lsn, page }: KnownRecord): void {
    if (manifest === null) return;
    const pg = pgOfPage(page, manifest.pgPages);
    const config = manifest.pgs[pg];
    if (config === undefined) {
      this.#violate(
        'manifest',
        `record ${lsn} of PG ${pg} is reported durable; no committed manifest names that PG`,
      );
      return;
    }
    const { members } = config;
    const count = this.#durability.count(volume, pg, lsn, members);
    if (count < WRITE_QUORUM)
      this.#violate(
        'acked-too-early',
        `record ${lsn} is reported durable, and is on ${count} disks of ${members.join(' ')}`,
      );
  }

  #of(volume: VolumeId): KnownVolume {
    let known = this.#volumes.get(volume);
    if (known === undefined) {
      known = {
        records: new Map(),
        byPage: new Map(),
        runs: [],
        manifest: null,
        highestSent: NO_LSN,
        vdl: NO_LSN,
        commitTimeMicros: 0,
      };
      this.#volumes.set(volume, known);
    }
    return known;
  }

  #violate(rule: string, message: string): void {
    this.#world.violate(rule, message);
  }
}

function exists(runs: readonly Run[], record: KnownRecord): boolean {
  const run = runOf(runs, record.lsn);
  return run !== null && sameEpoch(run.epoch, record.epoch);
}

/**
 * True if `old` still ends where it did. If it was merged, the sealed run only has to contain its records.
 */
function endsThere(now: Run, old: Run): boolean {
  if (!isSealed(now)) return now.lastLsn === old.lastLsn;
  const isEmpty = old.lastLsn !== null && old.lastLsn < old.firstLsn;
  return isEmpty || (now.firstLsn <= old.firstLsn && (now.lastLsn ?? NO_LSN) >= (old.lastLsn ?? NO_LSN));
}
