/**
 * The log of a read replica, as the SQL engine sees it. It advances with the primary's feed and accepts no
 * writes. It reads pages from the storage nodes exactly as the primary does.
 *
 * Invariants
 * 1. It shows a recent VDL of the primary: whole MTRs, in order, all of them durable.
 * 2. Page caches learn of a change before the visible VDL covers it, so that a page fetched earlier is never
 *    mistaken for the new version.
 * 3. It ends when the feed ends: its data is still correct, but its staleness is unknown.
 */
import { assert } from '../../../../src/base/assert.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Clock, Timer, Timers } from '../../../../src/env/env.ts';
import type { Epoch } from '../../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type PageNumber, type PgIndex, type VolumeId } from '../../../../src/log/lsn.ts';
import type { PageVersion } from '../../../../src/messages/pages.ts';
import type { ManifestValue } from '../../../../src/register/values.ts';
import type { StorageLinks } from '../../../cluster/io/storage-links.ts';
import { followChanges, type PagesChanged } from '../../pages-changed.ts';
import { readPointAt } from '../../read-point.ts';
import { PageReader } from '../../read/io/page-reader.ts';
import { readStatus } from '../../read/read-status.ts';
import { ServedSegments } from '../../read/served-segments.ts';
import type { RemoteChanges, SubmittedMtr, VolumeLog, VolumeLogStatus } from '../../volume-log.ts';

/** A replica reports its read point more often than the primary expires it (floor-keeper.ts). */
const REPORT_READ_POINT_MS = 5_000;

/** The state that a read replica starts from. */
export interface ReplicaStart {
  readonly manifest: ManifestValue;
  readonly vdl: Lsn;
  /** For each PG, the SCL that a segment needs to serve reads at `vdl`. */
  readonly requiredScls: readonly Lsn[];
}

interface ReplicaLogOptions {
  readonly name: string;
  readonly start: ReplicaStart;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Reports the lowest read point to the primary, which keeps the history from there on. */
  readonly reportReadPoint: (lsn: Lsn) => void;
  /** Called once, when the log is closed. */
  readonly onClosed: () => void;
}

interface Waiter {
  readonly lsn: Lsn;
  readonly settle: (isReached: boolean) => void;
}

export class ReplicaLog implements VolumeLog, RemoteChanges {
  readonly volume: VolumeId;
  readonly name: string;
  readonly epoch: Epoch;
  readonly writable = false;
  readonly #options: ReplicaLogOptions;
  readonly #reader: PageReader;
  readonly #segments: ServedSegments;
  readonly #requiredScls: Lsn[];
  readonly #reporting: Timer;
  readonly #changeListeners = new Set<(changed: PagesChanged) => void>();
  readonly #vdlListeners = new Set<(vdl: Lsn) => void>();
  readonly #endListeners = new Set<(reason: Error) => void>();
  readonly #waiters = new Set<Waiter>();
  #manifest: ManifestValue;
  #vdl: Lsn;
  #lowest: Lsn;
  #ended: TidemarkError | null = null;
  #isClosed = false;

  constructor(options: ReplicaLogOptions) {
    const { name, start, links, clock, timers } = options;
    const { manifest, vdl, requiredScls } = start;
    this.#options = options;
    this.volume = manifest.volume;
    this.name = name;
    this.epoch = manifest.epoch;
    this.#manifest = manifest;
    this.#vdl = vdl;
    this.#lowest = vdl;
    this.#requiredScls = [...requiredScls];
    this.#segments = new ServedSegments(manifest.pgs, (pg) => this.#requiredScls[pg] ?? NO_LSN);
    const self = this;
    this.#reader = new PageReader({
      source: {
        volume: this.volume,
        get vdl() {
          return self.#vdl;
        },
        get manifest() {
          return self.#manifest;
        },
        segmentsOf: (pg) => this.#segments.of(pg),
        requiredScl: (pg, at) => this.#requiredScl(pg, at),
        onServed: (pg, node) => this.#segments.noteServed(pg, node),
      },
      links,
      clock,
      timers,
    });
    this.#reporting = timers.every(REPORT_READ_POINT_MS, () => this.#reportReadPoint());
  }

  get vdl(): Lsn {
    return this.#vdl;
  }

  /** The state that the replica shows at present. */
  get state(): ReplicaStart {
    return { manifest: this.#manifest, vdl: this.#vdl, requiredScls: [...this.#requiredScls] };
  }

  /** Equals the VDL, because a replica sees only durable commits. */
  get headLsn(): Lsn {
    return this.#vdl;
  }

  get obstacle(): null {
    return null;
  }

  /** Applies an update from the primary and advances the VDL past it. */
  take(changed: PagesChanged): void {
    if (this.#ended !== null) return;
    const { firstLsn } = changed;
    assert(
      firstLsn === this.#vdl + 1,
      `the feed update starts at LSN ${firstLsn}, but the replica is at ${this.#vdl}`,
    );
    for (const listener of this.#changeListeners) listener(changed);
    this.#vdl = followChanges(changed, this.#manifest.pgPages, this.#requiredScls);
    for (const waiter of [...this.#waiters]) if (waiter.lsn <= this.#vdl) waiter.settle(true);
    for (const listener of this.#vdlListeners) listener(this.#vdl);
  }

  /** Adopts a new manifest after a membership change or after the volume has grown. */
  setManifest(manifest: ManifestValue): void {
    this.#manifest = manifest;
    this.#segments.setMembers(manifest.pgs);
  }

  /** Ends the log because the primary's feed has stopped. */
  end(reason: TidemarkError): void {
    if (this.#ended !== null) return;
    this.#ended = reason;
    this.#reporting.cancel();
    this.#reader.stop(reason);
    for (const waiter of [...this.#waiters]) waiter.settle(false);
    for (const listener of [...this.#endListeners]) listener(reason);
  }

  /** Waits for the VDL to reach `lsn`. Returns false after `timeoutMs`, or if the log ends first. */
  reaches(lsn: Lsn, timeoutMs: number): Promise<boolean> {
    if (this.#ended !== null) return Promise.resolve(false);
    if (lsn <= this.#vdl) return Promise.resolve(true);
    return new Promise((resolve) => {
      const timer = this.#options.timers.after(timeoutMs, () => waiter.settle(false));
      const waiter: Waiter = {
        lsn,
        settle: (isReached) => {
          timer.cancel();
          this.#waiters.delete(waiter);
          resolve(isReached);
        },
      };
      this.#waiters.add(waiter);
    });
  }

  submit(): SubmittedMtr {
    throw this.#writtenElsewhere();
  }

  submitLarge(): Promise<SubmittedMtr> {
    return Promise.reject(this.#writtenElsewhere());
  }

  whenWritable(): Promise<void> {
    return Promise.reject(this.#writtenElsewhere());
  }

  /** Never waits, because everything that a replica can read is durable. */
  whenDurable(): Promise<void> {
    return this.#ended === null ? Promise.resolve() : Promise.reject(this.#ended);
  }

  /** Never waits: a caller that needs the newest data has already asked the primary for its LSN. */
  confirmReadable(): Promise<void> {
    return this.whenDurable();
  }

  readPages(at: Lsn, pages: readonly PageNumber[]): Promise<readonly PageVersion[]> {
    return this.#reader.readPages(at, pages);
  }

  reportReadPoint(lowest: Lsn): void {
    this.#lowest = readPointAt(this.#manifest, lowest)?.lsn ?? NO_LSN;
  }

  onChanges(listener: (changed: PagesChanged) => void): () => void {
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  onVdl(listener: (vdl: Lsn) => void): () => void {
    this.#vdlListeners.add(listener);
    return () => this.#vdlListeners.delete(listener);
  }

  onDeposed(listener: (reason: Error) => void): () => void {
    const reason = this.#ended;
    if (reason !== null) queueMicrotask(() => listener(reason));
    else this.#endListeners.add(listener);
    return () => this.#endListeners.delete(listener);
  }

  status(): VolumeLogStatus {
    return readStatus(this, this.#manifest.pgs.length);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.end(new TidemarkError('UNAVAILABLE', `the read replica of volume '${this.name}' is closed`));
    this.#options.onClosed();
  }

  #requiredScl(pg: PgIndex, at: Lsn): Lsn {
    return Math.min(at, this.#requiredScls[pg] ?? at) as Lsn;
  }

  #reportReadPoint(): void {
    this.#options.reportReadPoint(this.#lowest);
  }

  #writtenElsewhere(): TidemarkError {
    return new TidemarkError('UNSUPPORTED', `the primary of volume '${this.name}' is another compute node`);
  }
}
