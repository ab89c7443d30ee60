/** Reads the sizes of databases from their first pages, straight from storage. That opens and wakes no volume. */
import { orElse } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { closingTail, headRun, runById } from '../../../src/timeline/visibility.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { readManifest, readRetention } from '../../cluster/io/volume-registers.ts';
import { isOrigin } from '../../cluster/manifests.ts';
import { databasePages } from '../../engine/database-file/sqlite-header.ts';
import { durableEndOf } from '../../log/read/durable-end.ts';
import { PastLog } from '../../log/read/io/past-log.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import type { ComputeContext } from '../context.ts';
import { survey } from '../history-expiry/survey.ts';
import { withinDeadline } from '../../cluster/io/pause.ts';

export interface MeasuredSize {
  readonly pages: number;
  readonly lsn: number;
}

/** Most clones come from a few templates. */
const MAX_CACHED_POINTS = 64;
/** A read usually takes far less. */
const FIRST_WAIT_MS = 50;
/** A slow read of an open volume usually means a busy cluster, which a check for a drop would only slow further. */
const OPEN_WAIT_MS = 800;

/** Each method returns null if the data is gone, and rejects with NO_QUORUM. */
export class DatabaseSizes {
  readonly #context: ComputeContext;
  readonly #branchPoints = new Map<string, Promise<MeasuredSize | null>>();

  constructor(context: ComputeContext) {
    this.#context = context;
  }

  /** Returns the durable size according to a log of this node, which may have been closed. */
  ofLog(log: AdministeredLog): Promise<MeasuredSize | null> {
    const { manifest, lsn, requiredScls } = durableEndOf(log);
    return this.#read(manifest, { volume: log.volume, run: headRun(manifest.runs).id, lsn }, requiredScls);
  }

  /** Returns the size of a new volume, which is a clone of `parent` or else empty. */
  async ofNew(parent: ReadPoint | null): Promise<MeasuredSize | null> {
    if (parent === null) return { pages: 0, lsn: 0 };
    const key = `${parent.volume} ${parent.run} ${parent.lsn}`;
    const size = this.#branchPoints.get(key) ?? this.#ofPoint(parent);
    if (this.#branchPoints.size >= MAX_CACHED_POINTS) this.#branchPoints.clear();
    this.#branchPoints.set(key, size);
    size.catch(() => this.#branchPoints.delete(key));
    return size;
  }

  /** Returns the size at the newest LSN that the storage nodes know to be durable. */
  async ofNamed(named: NamedVolume): Promise<MeasuredSize | null> {
    const { volume } = named;
    const { volumes } = await survey(this.#context, [volume], Number.POSITIVE_INFINITY);
    const manifest = await readManifest(this.#context.directory.registers, named).catch(nullIfGone);
    if (manifest === null) return null;
    const head = headRun(manifest.runs);
    if (isOrigin(manifest)) return this.ofNew(head.parent);
    const lsn = head.lastLsn ?? (Math.max(head.firstLsn - 1, volumes.get(volume)?.settled ?? 0) as Lsn);
    return this.#read(manifest, { volume, run: head.id, lsn });
  }

  /** Returns the size in bytes, wherever the volume is open, or 0 if its data is gone. */
  async bytesOf(named: NamedVolume): Promise<number> {
    const opened = this.#context.volumes.withId(named.volume);
    const size = await (opened === null ? this.ofNamed(named) : this.ofLog(opened.log));
    return (size?.pages ?? 0) * PAGE_SIZE_BYTES;
  }

  async #ofPoint(point: ReadPoint): Promise<MeasuredSize | null> {
    const opened = this.#context.volumes.withId(point.volume);
    if (opened !== null) return this.#read(opened.log.past.manifest, point);
    const { records, registers } = this.#context.directory;
    const named = await records.read(point.volume);
    return named && this.#read(await readManifest(registers, named), point);
  }

  async #isDropped(volume: VolumeId): Promise<boolean> {
    const { records, registers } = this.#context.directory;
    const named = await records.read(volume);
    return named === null || (await readRetention(registers, named)).dropped;
  }

  async #read(
    manifest: ManifestValue,
    point: ReadPoint,
    requiredScls: readonly Lsn[] = sclsFor(manifest, point),
  ): Promise<MeasuredSize | null> {
    const { links, clock, timers } = this.#context;
    const log = new PastLog({
      ...{ name: point.volume, point, manifest, requiredScls, links, clock, timers },
      readMembers: async () => manifest.pgs,
      onClosed: () => undefined,
    });
    try {
      const reading = log.readPages(point.lsn, [toPageNumber(1)]);
      const isRead = reading.then(() => true);
      // A read of a dropped volume would be retried until its timeout.
      for (let waitMs = FIRST_WAIT_MS; !(await withinDeadline(timers, waitMs, isRead, false)); waitMs *= 4) {
        if (waitMs < OPEN_WAIT_MS && this.#context.volumes.withId(point.volume) !== null) continue;
        if (await this.#isDropped(point.volume)) return null;
      }
      const [first] = await reading;
      const pages = first === undefined || first.data.length === 0 ? 0 : databasePages(first.data);
      return { pages, lsn: point.lsn };
    } catch (error) {
      return nullIfGone(error);
    } finally {
      await log.close();
    }
  }
}

function sclsFor({ runs, pgs }: ManifestValue, point: ReadPoint): Lsn[] {
  const run = runById(runs, point.run);
  return pgs.map(({ pg }) => Math.min(point.lsn, (run && closingTail(run, pg)) ?? point.lsn) as Lsn);
}

const nullIfGone = orElse(null, 'GONE', 'VOLUME_DROPPED');
