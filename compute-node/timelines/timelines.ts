/** Implements Timelines for the volumes that this compute node can reach. Each operation has its own file. */
import type { PageRequest } from '../../src/access/paging.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { SettingsChange } from '../../src/register/settings.ts';
import type { PointInTime } from '../../src/timeline/point-in-time.ts';
import type { AgoFrom } from '../../src/timeline/resolve-point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type {
  Backtracked,
  BacktrackOptions,
  Clone,
  DropOptions,
  HistoryWindow,
  OpenedPointInTime,
  Snapshot,
  Timelines,
  VolumeNode,
  VolumeSettings,
} from './api.ts';
import { Backtracks } from './backtrack.ts';
import { isNamed } from './cleanup.ts';
import { ClockWatch } from './clock-watch.ts';
import { type CloneChoices, type CloneOptions, type CloneSource, cloneAt, cloneVolume } from './clone.ts';
import { changeExpiry, ExpiredClones } from './clone-expiry.ts';
import { ClonePins, type GroupLimits } from './pins/clone-pins.ts';
import { PinSpace } from './pins/pin-space.ts';
import type { ComputeContext } from './context.ts';
import { despiteReset } from './despite-reset.ts';
import { despiteSwitch } from './despite-switch.ts';
import { Drops } from './drops.ts';
import { type Commits, type CommitsOptions, Histories, type Timeline } from './history.ts';
import { HistoryExpiry } from './history-expiry/history-expiry.ts';
import { HistoryWindows } from './history-window.ts';
import { releaseIfAbandoned } from './keepers.ts';
import { LeftoverCopies } from './leftover-copies.ts';
import { type OpenedPoint, OpenPointsInTime } from './open-points-in-time.ts';
import { PointInTimeResolver, type ResolvedPoint } from './point-in-time-resolver.ts';
import type { PointInTimeJson } from './primary-access.ts';
import { RecentPointsInTime } from './recent-points-in-time.ts';
import { type PeriodicTask, TaskScheduler } from './scheduling/scheduler.ts';
import { SettingsOfVolumes } from './settings.ts';
import { Snapshots } from './snapshots.ts';
import { type TreeChoices, type TreePage, volumeTree, volumeTreePage } from './volume-tree.ts';

const SWEEP_INTERVAL_MS = 30_000;

export interface TimelinesTuning {
  /** How long a nameless volume is assumed to be still in creation. */
  readonly orphanAgeMs?: number;
  readonly groupLimits?: GroupLimits;
}

export class TimelinesOnNode implements Timelines {
  readonly scheduler: TaskScheduler;
  readonly pinSpace: PinSpace;
  readonly #context: ComputeContext;
  readonly #resolver: PointInTimeResolver;
  readonly #pointsInTime: OpenPointsInTime;
  readonly #recent: RecentPointsInTime;
  readonly #snapshots: Snapshots;
  readonly #windows: HistoryWindows;
  readonly #histories: Histories;
  readonly #settings: SettingsOfVolumes;
  readonly #clonePins: ClonePins;
  readonly #backtracks: Backtracks;
  readonly #drops: Drops;
  readonly #leftovers: LeftoverCopies;
  /** The volumes that were opened, or whose registers have changed, since the last sweep. */
  readonly #changed: Set<VolumeId>;
  readonly #sweeps: PeriodicTask;
  readonly #clockWatch: ClockWatch;
  readonly #expiredClones: ExpiredClones;
  readonly #expiry: HistoryExpiry;

  constructor(context: ComputeContext, { orphanAgeMs, groupLimits }: TimelinesTuning = {}) {
    this.#context = context;
    this.scheduler = new TaskScheduler(context);
    this.#expiredClones = new ExpiredClones(context);
    this.#clockWatch = new ClockWatch(context, this.scheduler);
    this.#resolver = new PointInTimeResolver(context, (volume) => this.#clockWatch.skewedPeriodsOf(volume));
    this.#pointsInTime = new OpenPointsInTime(context);
    this.#recent = new RecentPointsInTime(context.clock);
    this.#expiry = new HistoryExpiry(context, this.scheduler);
    const onReleased = (named: NamedVolume): void => this.#expiry.checkSoon(named);
    this.#snapshots = new Snapshots(context, this.#resolver, onReleased);
    this.#windows = new HistoryWindows(context, this.#resolver, onReleased);
    this.#histories = new Histories(context, this.#resolver);
    this.#settings = new SettingsOfVolumes(context);
    this.pinSpace = new PinSpace(context);
    this.#clonePins = new ClonePins(context, groupLimits);
    this.#backtracks = new Backtracks(context, this.#resolver);
    this.#drops = new Drops(context, orphanAgeMs, onReleased);
    this.#leftovers = new LeftoverCopies(context, this.#drops);
    this.#changed = context.directory.listing.watch();
    context.volumes.watch({ onReady: ({ log }) => void this.#changed.add(log.volume), needs: () => false });
    this.#sweeps = this.scheduler.every({
      intervalMs: SWEEP_INTERVAL_MS,
      failure: 'could not clean up dropped or expired volumes',
      work: () => this.#sweep(),
    });
  }

  resolve(name: string, pointInTime: PointInTime | null): Promise<ResolvedPoint> {
    return this.#resolver.resolve(name, pointInTime);
  }

  /** Works like `resolve`, and also finds the snapshots from before a reset and the history from before a switch. Those are points of other volumes. */
  resolveKept(name: string, pointInTime: PointInTime | null): Promise<ResolvedPoint> {
    return this.#resolver.resolveKept(name, pointInTime);
  }

  async open(name: string, pointInTime: PointInTime): Promise<OpenedPointInTime> {
    const named = this.#context.directory.listing.names.get(name);
    const recent = named && this.#recent.get(named, pointInTime);
    const isValid = recent !== null && (await this.#hasName(recent.named));
    return this.#pointsInTime.open(isValid ? recent : await this.#resolveAndNote(name, pointInTime));
  }

  /** Opens a point in time that is already resolved. Its release closes it, unless it has other users. */
  openPoint(resolved: ResolvedPoint): Promise<OpenedPoint> {
    return this.#pointsInTime.open(resolved, true);
  }

  clone(source: CloneSource, newName: string, choices?: CloneChoices): Promise<Clone> {
    const attempt = (): Promise<Clone> => cloneVolume(this.#cloneOptions(choices), source, newName);
    // An id that was chosen in advance serves only one attempt.
    const cloning =
      choices?.volume === undefined ? despiteReset(this.#context, source.name, attempt) : attempt();
    return this.#backedUp(newName, cloning);
  }

  /** Clones a point in time that is already resolved. */
  cloneAt(from: ResolvedPoint, newName: string, choices: CloneChoices): Promise<Clone> {
    return cloneAt(this.#cloneOptions(choices), from, newName);
  }

  drop(name: string, options?: DropOptions): Promise<{ readonly name: string }> {
    return this.#drops.drop(name, options);
  }

  /** Drops Tidemark's own copies of dropped volumes without waiting for the sweep, which makes up for a failure. */
  dropLeftoverCopies(): Promise<void> {
    return this.#sweeps.attempt(async () => {
      await this.#leftovers.refresh();
      await this.#leftovers.drop((step) => step());
    });
  }

  /** Stops serving a volume that another compute node has dropped. */
  closeDropped(name: string, volume: VolumeId): Promise<void> {
    return this.#context.volumes.endDropped({ name, volume });
  }

  changeExpiry(name: string, afterMs: number | null): Promise<number | null> {
    const change = (): Promise<number | null> =>
      despiteSwitch(this.#context, name, (named) => changeExpiry(this.#context, named, afterMs));
    return this.#backedUp(name, despiteReset(this.#context, name, change));
  }

  /** Cleans up a volume whose creation failed, including its name if it has one. */
  giveUp(named: NamedVolume): Promise<void> {
    return this.#drops.clearAway(named);
  }

  /** Cleans up the remains of dropped and half-made volumes, and drops the clones that have expired. */
  sweep(): Promise<void> {
    return this.#sweeps.run();
  }

  backtrack(name: string, to: PointInTime, options?: BacktrackOptions): Promise<Backtracked> {
    return this.#backtracks.backtrack(name, to, options);
  }

  createSnapshot(name: string, snapshot: string, pointInTime: PointInTime | null): Promise<Snapshot> {
    const create = (): Promise<Snapshot> => this.#snapshots.create(name, snapshot, pointInTime);
    return this.#backedUp(name, despiteReset(this.#context, name, create));
  }

  dropSnapshot(name: string, snapshot: string): Promise<Snapshot> {
    const drop = (): Promise<Snapshot> => this.#snapshots.drop(name, snapshot);
    return this.#backedUp(name, despiteReset(this.#context, name, drop));
  }

  snapshots(name: string): Promise<readonly Snapshot[]> {
    return despiteReset(this.#context, name, () => this.#snapshots.list(name));
  }

  settings(name: string): Promise<VolumeSettings> {
    return this.#settings.read(name);
  }

  /** A `target` that was looked up earlier must still have its tenant (same-tenant.ts). */
  changeSettings(
    target: string | NamedVolume,
    change: SettingsChange,
    tenant?: VolumeId,
  ): Promise<VolumeSettings> {
    return this.#backedUp(target, this.#settings.change(target, change, tenant));
  }

  /** Reloads the settings after another compute node has changed them. */
  async followSettings(name: string): Promise<void> {
    await this.#settings.followHere(name);
  }

  window(name: string): Promise<HistoryWindow> {
    return this.#windows.read(name);
  }

  timeline(name: string): Promise<Omit<Timeline, 'backups'>> {
    return this.#histories.timeline(name);
  }

  /** Rejects as `resolve` does. */
  commits(name: string, options: CommitsOptions): Promise<Commits> {
    return this.#histories.commits(name, options);
  }

  setWindow(target: string | NamedVolume, windowMs: number): Promise<HistoryWindow> {
    return this.#backedUp(target, this.#windows.set(target, windowMs));
  }

  volumes(): Promise<readonly VolumeNode[]> {
    return volumeTree(this.#context);
  }

  volumePage(request: PageRequest, choices: TreeChoices): Promise<TreePage> {
    return volumeTreePage(this.#context, request, choices);
  }

  async close(): Promise<void> {
    this.scheduler.stop();
    await Promise.all([this.#sweeps.stop(), this.#backtracks.stop()]);
    this.#pointsInTime.close();
  }

  /** Resolves a point for another compute node. The volume must be open here. */
  resolveHeld(name: string, pointInTime: PointInTime | null, agoFrom: AgoFrom): Promise<PointInTimeJson> {
    return this.#resolver.resolveHeld(name, pointInTime, agoFrom);
  }

  async #sweep(): Promise<void> {
    const { listing } = this.#context.directory;
    await this.#drops.sweep();
    if (this.#sweeps.isStopped) return;
    for (const listener of this.#context.listeners)
      listener.onGone?.((volume) => listing.named(volume) === null);
    await this.#sweeps.attempt(listing.refresh);
    this.pinSpace.update();
    for (const volume of this.#changed) {
      this.#changed.delete(volume);
      const opened = this.#context.volumes.withId(volume);
      const retention = opened && listing.retention(volume);
      if (retention !== null) opened?.log.past.noteRetention(retention);
    }
    for (const { named, nowMicros } of await this.#expiredClones.take()) {
      if (this.#sweeps.isStopped) return;
      await this.#sweeps.attempt(() => releaseIfAbandoned(this.#context, named));
      await this.#sweeps.attempt(() => this.#drops.expire(named, nowMicros));
    }
    await this.#leftovers.drop(async (step) =>
      this.#sweeps.isStopped ? undefined : this.#sweeps.attempt(step),
    );
  }

  async #backedUp<T>(target: string | NamedVolume, changing: Promise<T>): Promise<T> {
    const changed = await changing;
    const name = typeof target === 'string' ? target : target.name;
    for (const listener of this.#context.listeners) listener.onChanged?.(name);
    return changed;
  }

  #cloneOptions(choices?: CloneChoices): CloneOptions {
    const giveUp = this.#drops.clearAway.bind(this.#drops);
    return { context: this.#context, resolver: this.#resolver, pins: this.#clonePins, giveUp, ...choices };
  }

  /** The name cannot pass on while this node is its volume's primary. Any other node must look it up. */
  async #hasName(named: NamedVolume): Promise<boolean> {
    const log = this.#context.volumes.stateOf(named.name).volume?.log;
    return (log?.volume === named.volume && log.status().hasReadLease) || isNamed(this.#context, named);
  }

  async #resolveAndNote(name: string, pointInTime: PointInTime): Promise<ResolvedPoint> {
    const resolved = await this.#resolver.resolveKept(name, pointInTime, 'second');
    this.#recent.note(pointInTime, resolved);
    return resolved;
  }
}
