/**
 * A volume for storage node tests. It creates the records and manifests of successive writers, and computes
 * every page at every read point by plain replay. It is deliberately slow and simple, because it is the
 * oracle for optimized code.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { encodeBoxcar, recordContext, checksumRecord } from '../../../src/log/codec.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import {
  type Lsn,
  NO_LSN,
  type NodeId,
  type PageNumber,
  type PgIndex,
  type RunId,
  type VolumeId,
  pgOfPage,
  toLsn,
} from '../../../src/log/lsn.ts';
import { applyChange, diffPage } from '../../../src/log/page-diff.ts';
import type { PageChange, RedoRecord } from '../../../src/log/record.ts';
import { encodeRetention } from '../../../src/register/codec.ts';
import { encodeManifest } from '../../../src/register/manifest-codec.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../../src/register/values.ts';
import type { ReadPoint, Run } from '../../../src/log/run.ts';
import { isVisible, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import { TEST_CLUSTER, TEST_NODES } from './storage-cluster.ts';
import type { AppendRequest } from '../../../src/messages/log.ts';
import type { InstallRequest } from '../../../src/messages/take-over.ts';

export interface TestRecord {
  readonly record: RedoRecord;
  readonly pg: PgIndex;
  readonly epoch: Epoch;
  readonly run: RunId;
}

/** The gap between runs. It stands for LAL, and is small so that scripts stay readable. */
export const TEST_LAL = 100;

export class TestVolume {
  readonly volume: VolumeId;
  readonly pgPages: number;
  readonly pgCount: number;
  epoch: Epoch;
  /** Every run that ever existed. `replay` uses these. */
  runs: Run[];
  /** The runs as the manifest lists them, where old ones may be sealed. */
  private listed: readonly Run[];
  readonly log: TestRecord[] = [];
  configVersion = 1;
  members: readonly NodeId[] = TEST_NODES.map((node) => node.nodeId);
  proposed: readonly NodeId[] | null = null;
  private nextLsn = 1;
  private head: RunId = 0 as RunId;

  /** A clone shows its parent at the branch point beneath its own records, and continues from that LSN. */
  private readonly parent: { readonly of: TestVolume; readonly at: ReadPoint } | null = null;

  constructor(
    name = 'vol00000',
    { pgPages = 8, pgCount = 1, cloneOf = null as { of: TestVolume; run: RunId; lsn: Lsn } | null } = {},
  ) {
    if (cloneOf !== null) {
      const { of, run, lsn } = cloneOf;
      this.parent = { of, at: { volume: of.volume, run, lsn } };
      this.nextLsn = lsn + 1;
    }
    this.volume = name as VolumeId;
    this.pgPages = pgPages;
    this.pgCount = pgCount;
    this.epoch = { number: 1, writerId: 'w1' };
    this.runs = [openRun(0, this.epoch, this.nextLsn, this.parent?.at ?? null)];
    this.listed = this.runs;
  }

  get headRun(): RunId {
    return this.head;
  }
  get lastLsn(): Lsn {
    return (this.nextLsn - 1) as Lsn;
  }

  manifest(): ManifestValue {
    return {
      format: REGISTER_FORMAT,
      volume: this.volume,
      epoch: this.epoch,
      pageSizeBytes: PAGE_SIZE_BYTES,
      pgPages: this.pgPages,
      pgs: Array.from({ length: this.pgCount }, (_, pg) => ({
        pg: pg as PgIndex,
        configVersion: this.configVersion,
        members: this.members,
        proposed: this.proposed,
      })),
      inheritedPgs: this.parent === null ? 0 : Math.min(this.pgCount, this.parent.of.pgCount),
      runs: [...this.listed],
    };
  }

  /** Changes the listed runs, as a takeover or a faulty process would. */
  relist(change: (manifest: ManifestValue) => ManifestValue): void {
    this.listed = change(this.manifest()).runs;
  }

  /**
   * Creates one record that changes some bytes of `page`. It is an image if the page is new or `image` is
   * set.
   */
  write(
    page: number,
    fill: number,
    { image = false, offset = (fill * 37) % 4000, length = 1 + (fill % 23), isCpl = true } = {},
  ): TestRecord {
    const pageNumber = page as PageNumber;
    const base = image
      ? null
      : this.replay({ volume: this.volume, run: this.head, lsn: this.lastLsn }, pageNumber);
    const next = base === null ? new Uint8Array(PAGE_SIZE_BYTES).fill(page & 0xff) : new Uint8Array(base);
    for (let at = offset; at < Math.min(offset + length, PAGE_SIZE_BYTES); at += 1) {
      next[at] = ((next[at] as number) + 1 + (fill % 200)) & 0xff;
    }
    const change = diffPage(pageNumber, base, next);
    if (change === null) throw new Error('a write changes something');
    return this.record(change, isCpl);
  }

  erase(page: number): TestRecord {
    return this.record(
      { page: page as PageNumber, kind: 'image', body: new Uint8Array(PAGE_SIZE_BYTES) },
      true,
    );
  }

  private record(change: PageChange, isCpl: boolean): TestRecord {
    const pg = pgOfPage(change.page, this.pgPages);
    const lsn = toLsn(this.nextLsn++);
    const record = checksumRecord(
      {
        ...change,
        lsn,
        prevLsn: this.tail(pg, (lsn - 1) as Lsn),
        isCpl,
        commitTimeMicros: isCpl ? lsn * 10 : 0,
      },
      recordContext(this.volume, pg, this.epoch, nodeCrc32),
      nodeCrc32,
    );
    const made = { record, pg, epoch: this.epoch, run: this.head };
    this.log.push(made);
    return made;
  }

  writeMany(count: number, pages: number): TestRecord[] {
    return Array.from({ length: count }, () => {
      const lsn = this.nextLsn;
      return this.write(1 + ((lsn * 7 + Math.floor(lsn / 3)) % pages), lsn * 3);
    });
  }

  /** Returns the PG's last record at or below `lsn`. */
  tail(pg: PgIndex | number, lsn: Lsn): Lsn {
    return this.log.findLast((made) => made.pg === pg && made.record.lsn <= lsn)?.record.lsn ?? NO_LSN;
  }

  /** Simulates a takeover by a new writer that found `vdl`. Records above it are cut from this log too. */
  takeOver(writerId: string, vdl: Lsn = this.lastLsn, parent: { run: RunId; lsn: Lsn } | null = null): void {
    this.epoch = { number: this.epoch.number + 1, writerId };
    this.branch(vdl, parent);
  }

  /** Takes over as if all records above `before` belonged to an unfinished large commit. */
  abandonSpan(writerId: string, before: { run: RunId; lsn: Lsn }): void {
    this.takeOver(writerId, this.lastLsn, before);
    const marked = (runs: readonly Run[]) =>
      runs.map((run, at) => (at === runs.length - 2 ? { ...run, lastCommitLsn: before.lsn } : run));
    this.runs = marked(this.runs);
    this.listed = marked(this.listed);
  }

  /**
   * Closes the head run at `vdl` and opens the next one from there, or from an older point for a backtrack.
   */
  branch(vdl: Lsn = this.lastLsn, parent: { run: RunId; lsn: Lsn } | null = null): void {
    const closing = this.runs[this.runs.length - 1] as Run;
    while ((this.log[this.log.length - 1]?.record.lsn ?? 0) > vdl) this.log.pop();
    const closed: Run = {
      ...closing,
      lastLsn: Math.max(vdl, closing.firstLsn - 1) as Lsn,
      closingTails: Array.from({ length: this.pgCount }, (_, pg) => this.tail(pg, vdl)),
    };
    const firstLsn = (closed.lastLsn as number) + TEST_LAL + 1;
    const from = parent ?? { run: closing.id, lsn: closed.lastLsn as Lsn };
    const next = openRun(closing.id + 1, this.epoch, firstLsn, { volume: this.volume, ...from });
    this.runs = [...this.runs.slice(0, -1), closed, next];
    // The parent run may have got another id by a merge.
    const listedAs = { ...closed, parent: this.listed[this.listed.length - 1]?.parent ?? null };
    this.listed = [...this.listed.slice(0, -1), listedAs, { ...next, parent: this.asListed(from, closed) }];
    this.head = next.id;
    this.nextLsn = firstLsn;
  }

  private asListed({ run, lsn }: { readonly run: RunId; readonly lsn: Lsn }, closed: Run): ReadPoint {
    const { volume } = this;
    const now = runById([...this.listed.slice(0, -1), closed], run);
    return { volume, run: now?.id ?? run, lsn: Math.min(lsn, now?.lastLsn ?? lsn) as Lsn };
  }

  /** Proposes to replace `leaving` with `newcomer`. */
  propose(leaving: NodeId, newcomer: NodeId): void {
    this.proposed = this.members.map((node) => (node === leaving ? newcomer : node));
    this.configVersion += 1;
  }

  endChange(keep: 'new' | 'old'): void {
    if (keep === 'new') this.members = this.proposed ?? this.members;
    this.proposed = null;
    this.configVersion += 1;
  }

  /** Replays everything visible at the read point. Returns null if the page does not exist there. */
  replay(point: ReadPoint, page: number): Uint8Array | null {
    const path = visiblePath(this.runs, point.run, point.lsn, this.volume);
    let bytes = this.parent === null ? null : this.parent.of.replay(this.parent.at, page);
    for (const { record } of this.log) {
      if (record.page !== page || !isVisible(path, this.volume, record.lsn)) continue;
      bytes = applyChange(bytes, record);
    }
    return bytes;
  }

  boxcar(records: readonly TestRecord[]): Uint8Array {
    const first = records[0];
    if (first === undefined) throw new Error('an empty boxcar');
    return encodeBoxcar(
      {
        volume: this.volume,
        pg: first.pg,
        birthEpoch: first.epoch,
        records: records.map(({ record }) => record),
      },
      nodeCrc32,
    );
  }

  append(
    records: readonly TestRecord[],
    { vdl = NO_LSN, epoch = this.epoch, recovery = false, pg = records[0]?.pg ?? (0 as PgIndex) } = {},
  ): AppendRequest {
    return {
      clusterId: TEST_CLUSTER,
      volume: this.volume,
      pg,
      epoch,
      configVersion: this.configVersion,
      vdl,
      tail: this.tail(pg, vdl),
      boxcar: records.length === 0 ? new Uint8Array(0) : this.boxcar(records),
      recovery,
    };
  }

  install(pg = 0, retention: RetentionValue | null = null, epoch = this.epoch): InstallRequest {
    return {
      clusterId: TEST_CLUSTER,
      volume: this.volume,
      pg: pg as PgIndex,
      epoch,
      manifest: encodeManifest(this.manifest()),
      retention: retention === null ? new Uint8Array(0) : encodeRetention(retention),
    };
  }

  fence(pg = 0, epoch = this.epoch) {
    return {
      clusterId: TEST_CLUSTER,
      volume: this.volume,
      pg: pg as PgIndex,
      epoch,
      configVersion: this.configVersion,
    };
  }

  retention(floor: Lsn | number, pins: RetentionValue['pins'] = []): RetentionValue {
    return {
      format: REGISTER_FORMAT,
      volume: this.volume,
      floor: floor as Lsn,
      windowMs: 1_000,
      dropped: false,
      pins,
    };
  }

  readPages(pages: readonly number[], at: { run?: RunId; lsn: Lsn; requiredScl?: Lsn; pg?: number }) {
    const pg = (at.pg ?? 0) as PgIndex;
    return {
      requestId: 1,
      clusterId: TEST_CLUSTER,
      volume: this.volume,
      pg,
      run: at.run ?? this.head,
      lsn: at.lsn,
      requiredScl: at.requiredScl ?? this.tail(pg, at.lsn),
      pages: pages as readonly PageNumber[],
    };
  }
}

function openRun(id: number, epoch: Epoch, firstLsn: number, parent: Run['parent']): Run {
  return {
    id: id as RunId,
    epoch,
    firstLsn: toLsn(firstLsn),
    lastLsn: null,
    parent,
    closingTails: null,
    openedAtMicros: 0,
    lastCommitTimeMicros: 0,
  };
}
