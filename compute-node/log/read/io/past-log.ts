/**
 * A volume frozen at a past read point, as the SQL engine sees it. The VDL stays at that point, writes are
 * refused, and reads need no confirmation because the data never changes. It reads pages exactly as the
 * writer does. A storage node responds BEHIND if it has not reached the point, and GONE once that history is
 * collected.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../../src/env/env.ts';
import { type Epoch, NO_EPOCH } from '../../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type PageNumber, type VolumeId } from '../../../../src/log/lsn.ts';
import type { PageVersion } from '../../../../src/messages/pages.ts';
import type { ManifestValue, PgConfig } from '../../../../src/register/values.ts';
import type { ReadPoint, Run } from '../../../../src/log/run.ts';
import { runById } from '../../../../src/timeline/visibility.ts';
import { PageReader, type ReadableLog } from './page-reader.ts';
import type { StorageLinks } from '../../../cluster/io/storage-links.ts';
import type { SubmittedMtr, VolumeLog, VolumeLogStatus } from '../../volume-log.ts';
import { readStatus } from '../read-status.ts';
import { ServedSegments } from '../served-segments.ts';

export const READONLY_REASON = 'a past point in time is read-only; clone it to write to it';

/** A read refreshes PG membership that is older than this: nodes can change while the log is open. */
const MEMBERS_AGE_MS = 10_000;

interface PastLogOptions {
  /** The name that clients see: NAME@lsn:N. */
  readonly name: string;
  readonly point: ReadPoint;
  readonly manifest: ManifestValue;
  /** For each PG, the SCL that a segment needs to serve the point. */
  readonly requiredScls: readonly Lsn[];
  /** Reads the current membership of the volume's PGs. */
  readonly readMembers: () => Promise<readonly PgConfig[]>;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Called once, when the log is closed. */
  readonly onClosed: () => void;
}

export class PastLog implements VolumeLog {
  readonly volume: VolumeId;
  readonly name: string;
  readonly epoch: Epoch;
  readonly vdl: Lsn;
  readonly headLsn: Lsn;
  readonly writable = false;
  readonly manifest: ManifestValue;
  readonly #options: PastLogOptions;
  readonly #reader: PageReader;
  readonly #segments: ServedSegments;
  #membersAtMs: number;
  #isClosed = false;

  constructor(options: PastLogOptions) {
    const { point, manifest, links, clock, timers, requiredScls } = options;
    this.#options = options;
    this.volume = point.volume;
    this.manifest = manifest;
    this.name = options.name;
    this.epoch = runById(manifest.runs, point.run)?.epoch ?? NO_EPOCH;
    this.vdl = point.lsn;
    this.headLsn = point.lsn;
    this.#membersAtMs = clock.now().monotonicMs;
    this.#segments = new ServedSegments(manifest.pgs, (pg) => requiredScls[pg] ?? NO_LSN);
    const source: ReadableLog = {
      volume: point.volume,
      vdl: point.lsn,
      manifest: { ...manifest, runs: runsSeenBy(manifest.runs, point) },
      segmentsOf: (pg) => this.#segments.of(pg),
      requiredScl: (pg, at) => Math.min(at, requiredScls[pg] ?? at) as Lsn,
      onServed: (pg, node) => this.#segments.noteServed(pg, node),
    };
    this.#reader = new PageReader({ source, links, clock, timers });
  }

  get obstacle(): null {
    return null;
  }

  async submitLarge(): Promise<SubmittedMtr> {
    return this.submit();
  }

  submit(): SubmittedMtr {
    throw new TidemarkError('UNSUPPORTED', READONLY_REASON);
  }

  whenWritable(): Promise<void> {
    return Promise.reject(new TidemarkError('UNSUPPORTED', READONLY_REASON));
  }

  /** Never waits, because everything at a past read point is durable. */
  whenDurable(): Promise<void> {
    return Promise.resolve();
  }

  /** Never waits, because a change of writer cannot affect a past read point. */
  confirmReadable(): Promise<void> {
    return Promise.resolve();
  }

  readPages(at: Lsn, pages: readonly PageNumber[]): Promise<readonly PageVersion[]> {
    this.#refreshMembers();
    return this.#reader.readPages(at, pages);
  }

  /** Does nothing: open-points-in-time.ts holds back the GC horizon for this read point. */
  reportReadPoint(): void {}

  onVdl(): () => void {
    return () => {};
  }

  onDeposed(): () => void {
    return () => {};
  }

  status(): VolumeLogStatus {
    return readStatus(this, this.#options.manifest.pgs.length);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#reader.stop(
      new TidemarkError('UNAVAILABLE', `${this.name} was closed`, { nextStep: 'Reopen it.' }),
    );
    this.#options.onClosed();
  }

  /** Refreshes in the background, because the cached membership is still correct for most nodes. */
  #refreshMembers(): void {
    const nowMs = this.#options.clock.now().monotonicMs;
    if (this.#isClosed || nowMs - this.#membersAtMs < MEMBERS_AGE_MS) return;
    this.#membersAtMs = nowMs;
    this.#options.readMembers().then(
      (pgs) => this.#segments.setMembers(pgs),
      // A later read retries.
      () => {},
    );
  }
}

/** Returns the point's run and its ancestors, oldest first. Later runs and rewound branches are left out. */
export function runsSeenBy(runs: readonly Run[], { volume, run: id }: ReadPoint): readonly Run[] {
  const seen: Run[] = [];
  for (let run = runById(runs, id); run !== null;) {
    seen.unshift(run);
    const { parent } = run;
    run = parent === null || parent.volume !== volume ? null : runById(runs, parent.run);
  }
  return seen;
}
