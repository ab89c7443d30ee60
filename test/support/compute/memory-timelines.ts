/**
 * Volumes and their history as plain lists, for tests of the layers above timelines. Names, snapshots and
 * errors follow the interface (compute-node/timelines/api.ts), but the volumes have no contents. LSN
 * N was committed N seconds after the Unix epoch, and nothing below `floor` is retained.
 */
import type {
  Backtracked,
  Clone,
  HistoryWindow,
  OpenedPointInTime,
  ResolvedPointInTime,
  Snapshot,
  Timelines,
  VolumeNode,
  VolumeSettings,
} from '../../../compute-node/timelines/api.ts';
import type { StatementContext } from '../../../compute-node/timelines/sql/results.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { toLsn, toRunId, type VolumeId } from '../../../src/log/lsn.ts';
import { formatPointInTime, type PointInTime } from '../../../src/timeline/point-in-time.ts';

const SECOND = 1_000_000;

interface Held {
  readonly volume: VolumeId;
  readonly parent: ResolvedPointInTime | null;
  readonly snapshots: Map<string, number>;
  head: number;
}

export class MemoryTimelines implements Timelines {
  readonly #concurrent = new Set<string>();
  readonly #volumes = new Map<string, Held>();
  /** The calls that were made, in order. */
  readonly calls: string[] = [];
  readonly inUse = new Set<string>();
  floor = 10;
  windowMs = 3_600_000;
  /** Volumes that enforce no foreign keys. */
  readonly keyless = new Set<string>();
  #made = 0;
  readonly catalog: StatementContext['catalog'] = {
    create: async (name) => ({ name, volume: this.#create(name, null).volume }),
    purpose: async (name) => (this.#volumes.has(name) ? 'user' : null),
  };

  constructor(names: readonly string[] = ['main'], head = 100) {
    for (const name of names) this.#add(name, null, head);
  }

  async resolve(name: string, pointInTime: PointInTime | null): Promise<ResolvedPointInTime> {
    const held = this.#held(name);
    const lsn = this.#lsnOf(name, held, pointInTime);
    const point = { volume: held.volume, run: toRunId(0), lsn: toLsn(lsn) };
    return { name, point, committedAtMicros: lsn * SECOND };
  }

  async open(): Promise<OpenedPointInTime> {
    throw new TidemarkError('UNSUPPORTED', 'nothing is in these volumes');
  }

  async clone(
    source: { readonly name: string; readonly pointInTime: PointInTime | null },
    newName: string,
  ): Promise<Clone> {
    this.calls.push(`clone ${textOf(source.name, source.pointInTime)} ${newName}`);
    const from = await this.resolve(source.name, source.pointInTime);
    return { name: newName, volume: this.#create(newName, from).volume, from };
  }

  async changeExpiry(): Promise<number | null> {
    throw new TidemarkError('UNSUPPORTED', 'these volumes do not expire');
  }

  async dropLeftoverCopies(): Promise<void> {}

  async drop(name: string, options: { readonly force?: boolean } = {}): Promise<{ readonly name: string }> {
    this.calls.push(`drop ${name}${options.force === true ? ' force' : ''}`);
    this.#held(name);
    if (this.inUse.has(name) && options.force !== true)
      throw new TidemarkError('IN_USE', `volume '${name}' is open`, { nextStep: 'Close its sessions.' });
    this.#volumes.delete(name);
    return { name };
  }

  async backtrack(name: string, to: PointInTime): Promise<Backtracked> {
    this.calls.push(`backtrack ${textOf(name, to)}`);
    const resolved = await this.resolve(name, to);
    const held = this.#held(name);
    const undo = `lsn:${held.head}`;
    held.head = resolved.point.lsn;
    return { name, to: resolved, undo };
  }

  async createSnapshot(name: string, snapshot: string, pointInTime: PointInTime | null): Promise<Snapshot> {
    this.calls.push(`snapshot ${textOf(name, pointInTime)} ${snapshot}`);
    const { point } = await this.resolve(name, pointInTime);
    checkName(snapshot);
    const { snapshots } = this.#held(name);
    if (snapshots.has(snapshot))
      throw new TidemarkError('SNAPSHOT_EXISTS', `'${name}' already has a snapshot '${snapshot}'`);
    snapshots.set(snapshot, point.lsn);
    return snapshotOf(name, snapshot, point.lsn);
  }

  async dropSnapshot(name: string, snapshot: string): Promise<Snapshot> {
    this.calls.push(`drop snapshot ${name} ${snapshot}`);
    const { snapshots } = this.#held(name);
    const lsn = snapshots.get(snapshot);
    if (lsn === undefined) throw noSnapshot(name, snapshot);
    snapshots.delete(snapshot);
    return snapshotOf(name, snapshot, lsn);
  }

  async snapshots(name: string): Promise<readonly Snapshot[]> {
    return [...this.#held(name).snapshots].map(([snapshot, lsn]) => snapshotOf(name, snapshot, lsn));
  }

  async window(name: string): Promise<HistoryWindow> {
    const { head } = this.#held(name);
    return {
      windowMs: this.windowMs,
      floorLsn: toLsn(this.floor),
      oldestMicros: this.floor * SECOND,
      newestLsn: toLsn(head),
      newestMicros: head * SECOND,
    };
  }

  async setWindow(name: string, windowMs: number): Promise<HistoryWindow> {
    this.calls.push(`window ${name} ${windowMs}`);
    if (windowMs > 72 * 3_600_000) throw new TidemarkError('BAD_REQUEST', 'a window is 72 h at most');
    this.windowMs = windowMs;
    return this.window(name);
  }

  async settings(name: string): Promise<VolumeSettings> {
    this.#held(name);
    return {
      name,
      foreignKeys: !this.keyless.has(name),
      concurrentTransactions: this.#concurrent.has(name),
      maxBytes: null,
    };
  }

  async changeSettings(name: string, change: Partial<Omit<VolumeSettings, 'name'>>): Promise<VolumeSettings> {
    this.calls.push(`settings ${name} ${JSON.stringify(change)}`);
    this.#held(name);
    if (change.foreignKeys === false) this.keyless.add(name);
    else if (change.foreignKeys === true) this.keyless.delete(name);
    if (change.concurrentTransactions === true) this.#concurrent.add(name);
    else if (change.concurrentTransactions === false) this.#concurrent.delete(name);
    return this.settings(name);
  }

  async volumes(): Promise<readonly VolumeNode[]> {
    const nameOf = new Map([...this.#volumes].map(([name, { volume }]) => [volume, name]));
    return [...this.#volumes].map(([name, { volume, parent, snapshots }]) => ({
      name,
      volume,
      parent: parent === null ? null : { ...parent.point, name: nameOf.get(parent.point.volume) ?? null },
      ownBytes: 4_096,
      sharedBytes: parent === null ? 0 : 8_192,
      windowMs: this.windowMs,
      snapshots: snapshots.size,
      foreignKeys: !this.keyless.has(name),
      concurrentTransactions: this.#concurrent.has(name),
    }));
  }

  #create(name: string, parent: ResolvedPointInTime | null): Held {
    checkName(name);
    if (this.#volumes.has(name))
      throw new TidemarkError('VOLUME_EXISTS', `there is a volume '${name}' already`);
    return this.#add(name, parent, parent?.point.lsn ?? 0);
  }

  #add(name: string, parent: ResolvedPointInTime | null, head: number): Held {
    this.#made += 1;
    const volume = `volume${this.#made}` as VolumeId;
    const held: Held = { volume, parent, snapshots: new Map(), head };
    this.#volumes.set(name, held);
    return held;
  }

  #held(name: string): Held {
    const held = this.#volumes.get(name);
    if (held === undefined) throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume '${name}'`);
    return held;
  }

  #lsnOf(name: string, { head, snapshots }: Held, pointInTime: PointInTime | null): number {
    if (pointInTime === null) return head;
    if (pointInTime.kind === 'snapshot') {
      const lsn = snapshots.get(pointInTime.name);
      if (lsn === undefined) throw noSnapshot(name, pointInTime.name);
      return lsn;
    }
    const lsn =
      pointInTime.kind === 'lsn'
        ? pointInTime.lsn
        : pointInTime.kind === 'ago'
          ? head - Math.round(pointInTime.micros / SECOND)
          : Math.floor(pointInTime.micros / SECOND);
    if (lsn > 1_000) throw new TidemarkError('IN_FUTURE', 'the requested time is in the future');
    if (lsn < this.floor)
      throw new TidemarkError('GONE', `history begins at LSN ${this.floor}`, {
        nextStep: 'Name a later one.',
      });
    return lsn;
  }
}

function textOf(name: string, pointInTime: PointInTime | null): string {
  return pointInTime === null ? name : `${name}@${formatPointInTime(pointInTime)}`;
}

function snapshotOf(volume: string, name: string, lsn: number): Snapshot {
  return { name, volume, lsn: toLsn(lsn), committedAtMicros: lsn * SECOND };
}

function noSnapshot(name: string, snapshot: string): TidemarkError {
  return new TidemarkError('SNAPSHOT_NOT_FOUND', `'${name}' has no snapshot '${snapshot}'`);
}

function checkName(name: string): void {
  if (!VOLUME_NAME_PATTERN.test(name)) throw new TidemarkError('BAD_NAME', `'${name}' cannot be a name`);
}
