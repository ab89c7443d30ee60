/**
 * Opens points in time read-only. Each has a log client at a fixed read point and an SQL engine. It is kept
 * in the volume registry and shared by all callers that name the same point.
 *
 * While this node is the writer, an open point holds back the GC horizon for HOLD_MS after each use. After
 * that, or if another node is the writer, its history may be collected, and a read that needs it fails with
 * GONE. If this node starts a new epoch, the hold is renewed before the new writer first raises the horizon
 * (floor-keeper.ts).
 */
import type { Timer } from '../../src/env/env.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { decodeManifest } from '../../src/register/manifest-codec.ts';
import { placeOf } from '../../src/register/place.ts';
import type { ManifestValue, PgConfig } from '../../src/register/values.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { MIN_PAUSE_MS } from '../log/write/io/floor-keeper.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { readPointAt } from '../log/read-point.ts';
import type { OpenedPointInTime } from './api.ts';
import type { ComputeContext } from './context.ts';
import type { ResolvedPoint } from './point-in-time-resolver.ts';
import { PastLog, runsSeenBy } from '../log/read/io/past-log.ts';

/** How long each use of a point in time protects its history from collection. */
const HOLD_MS = 15 * 60_000;
/**
 * Holds are renewed this often, because with a short window a new writer raises the horizon after one pause.
 */
const REPORT_INTERVAL_MS = MIN_PAUSE_MS / 2;

/** An open point in time with its log, for callers that read pages directly. */
export interface OpenedPoint extends OpenedPointInTime {
  readonly log: VolumeLog;
}

/** The hold that an open point in time places on its volume's writer. */
interface PastReader extends Pick<NamedVolume, 'name' | 'volume'> {
  readonly lsn: Lsn;
  readonly untilMs: number;
}

export class OpenPointsInTime {
  readonly #context: ComputeContext;
  readonly #readers = new Map<string, PastReader>();
  readonly #timer: Timer;

  constructor(context: ComputeContext) {
    this.#context = context;
    this.#timer = context.timers.every(REPORT_INTERVAL_MS, () => this.#notifyAll());
  }

  close(): void {
    this.#timer.cancel();
  }

  async open(resolved: ResolvedPoint, isBrief = false): Promise<OpenedPoint> {
    const { name, point, committedAtMicros, manifest } = resolved;
    const key = sharedKey(manifest, point);
    const { lsn } = seenAs(manifest, point);
    const reader = { name, volume: manifest.volume, lsn, untilMs: this.#nowMs() + HOLD_MS };
    await this.#hold(key, reader);
    const { past, release } = await this.#context.volumes.holdPast(
      key,
      () => this.#makeLog(resolved, key),
      isBrief,
    );
    // A previous log with this key may have closed meanwhile and removed the hold.
    if (this.#readers.get(key) !== reader) await this.#hold(key, reader);
    return { name, point, committedAtMicros, engine: past.engine, log: past.log, release };
  }

  #makeLog({ name, named, point, manifest, requiredScls }: ResolvedPoint, key: string): PastLog {
    const { clock, links, timers } = this.#context;
    return new PastLog({
      name: `${name}@lsn:${point.lsn}`,
      point,
      manifest,
      requiredScls,
      links,
      clock,
      timers,
      readMembers: () => this.#members(named),
      onClosed: () => void this.#forget(key),
    });
  }

  #hold(key: string, reader: PastReader): Promise<void> {
    this.#readers.set(key, reader);
    return this.#notify(key);
  }

  /** Reports the hold to the volume's writer, if that is on this node. An expired hold has no effect. */
  async #notify(key: string): Promise<void> {
    const reader = this.#readers.get(key);
    if (reader === undefined) return;
    const { name, volume, lsn, untilMs } = reader;
    const opened = await this.#context.volumes.current(name, volume);
    opened?.log.past.holdReadPoint(key, lsn, untilMs - this.#nowMs());
  }

  #notifyAll(): void {
    for (const [key, { untilMs }] of [...this.#readers]) {
      void this.#notify(key);
      if (untilMs <= this.#nowMs()) this.#readers.delete(key);
    }
  }

  async #forget(key: string): Promise<void> {
    const reader = this.#readers.get(key);
    if (reader === undefined) return;
    const ended = { ...reader, untilMs: 0 };
    this.#readers.set(key, ended);
    await this.#notify(key);
    // The point may have been reopened meanwhile.
    if (this.#readers.get(key) === ended) this.#readers.delete(key);
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }

  async #members(named: NamedVolume): Promise<readonly PgConfig[]> {
    const { registers, records } = this.#context.directory;
    // The registers may have moved so often since the opening that their first nodes are gone.
    const place = placeOf((await records.read(named.volume)) ?? named);
    const { content } = await registers.readVolume('manifest', named.volume, place);
    return content.value === null ? [] : decodeManifest(content.value).pgs;
  }
}

/** Returns a key that two read points share only if they send the same requests and see the same bytes. */
function sharedKey(manifest: ManifestValue, point: ReadPoint): string {
  const { run, lsn } = seenAs(manifest, point);
  return `${manifest.volume}@${run}:${lsn}`;
}

/** Returns the read point in the form that is sent to storage nodes (past-log.ts). */
function seenAs({ volume, runs }: ManifestValue, point: ReadPoint): Pick<ReadPoint, 'run' | 'lsn'> {
  return readPointAt({ volume, runs: runsSeenBy(runs, point) }, point.lsn) ?? point;
}
