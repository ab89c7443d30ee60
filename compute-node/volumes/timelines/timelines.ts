/** Implements Timelines for the volumes that this compute node can reach. Each operation has its own file. */
import type { Moment } from '../../../src/timeline/point-in-time.ts';
import type { AgoFrom } from '../../../src/timeline/resolve-point-in-time.ts';
import type {
  Backtracked,
  Clone,
  HistoryWindow,
  OpenedMoment,
  Snapshot,
  Timelines,
  VolumeNode,
  VolumeSettings,
} from './api.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import type { SettingsChange } from '../../cluster/io/volume-settings.ts';
import { Backtracks } from './backtrack.ts';
import { ClockWatch } from './clock-watch.ts';
import { type CloneSource, cloneVolume } from './clone.ts';
import type { TimelineContext } from './context.ts';
import { Drops } from './drops.ts';
import { type Commits, type CommitsWish, Histories, type Timeline } from './history.ts';
import { HistoryExpiry } from './history-expiry.ts';
import { HistoryWindows } from './history-window.ts';
import type { ToldMoment } from './primary-access.ts';
import { MomentResolver, type ResolvedPoint } from './point-in-time-resolver.ts';
import { type OpenedPoint, OpenedPasts } from './open-points-in-time.ts';
import { RecentMoments } from './recent-points-in-time.ts';
import { SettingsOfVolumes } from './settings.ts';
import { Snapshots } from './snapshots.ts';
import { volumeTree } from './volume-tree.ts';

export class TimelinesOnNode implements Timelines {
  readonly #context: TimelineContext;
  readonly #resolver: MomentResolver;
  readonly #pasts: OpenedPasts;
  readonly #recent: RecentMoments;
  readonly #snapshots: Snapshots;
  readonly #windows: HistoryWindows;
  readonly #histories: Histories;
  readonly #settings: SettingsOfVolumes;
  readonly #backtracks: Backtracks;
  readonly #drops: Drops;
  readonly #clockWatch: ClockWatch;
  readonly #expiry: HistoryExpiry;

  /** `orphanAgeMs` is how long a nameless volume is assumed to be still in creation. */
  constructor(context: TimelineContext, { orphanAgeMs }: { readonly orphanAgeMs?: number } = {}) {
    this.#context = context;
    this.#clockWatch = new ClockWatch(context);
    this.#resolver = new MomentResolver(context, (volume) => this.#clockWatch.spansOf(volume));
    this.#pasts = new OpenedPasts(context);
    this.#recent = new RecentMoments(context.clock);
    this.#expiry = new HistoryExpiry(context);
    const onReleased = (named: NamedVolume): void => this.#expiry.checkSoon(named);
    this.#snapshots = new Snapshots(context, this.#resolver, onReleased);
    this.#windows = new HistoryWindows(context, this.#resolver, onReleased);
    this.#histories = new Histories(context, this.#resolver);
    this.#settings = new SettingsOfVolumes(context);
    this.#backtracks = new Backtracks(context, this.#resolver);
    this.#drops = new Drops(context, orphanAgeMs, onReleased);
    this.#drops.start();
  }

  resolve(name: string, moment: Moment | null): Promise<ResolvedPoint> {
    return this.#resolver.resolve(name, moment);
  }

  async open(name: string, moment: Moment): Promise<OpenedMoment> {
    return this.#pasts.open(this.#recent.get(name, moment) ?? (await this.#resolveAndNote(name, moment)));
  }

  /** Opens a point in time that is already resolved. */
  openPoint(resolved: ResolvedPoint): Promise<OpenedPoint> {
    return this.#pasts.open(resolved);
  }

  clone(source: CloneSource, newName: string): Promise<Clone> {
    const giveUp = this.#drops.clearAway.bind(this.#drops);
    const cloning = cloneVolume(
      { context: this.#context, resolver: this.#resolver, giveUp },
      source,
      newName,
    );
    return this.#backedUp(newName, cloning);
  }

  drop(name: string, options?: { readonly force?: boolean }): Promise<{ readonly name: string }> {
    this.#recent.forget(name);
    // A point that was resolved during the drop may have been cached again.
    return this.#drops.drop(name, options).finally(() => this.#recent.forget(name));
  }

  /** Cleans up a volume whose creation failed, including its name if it has one. */
  giveUp(named: NamedVolume): Promise<void> {
    return this.#drops.clearAway(named);
  }

  /** Finds dropped and half-made volumes, and cleans up their remains. */
  sweep(): Promise<void> {
    return this.#drops.sweep();
  }

  backtrack(name: string, to: Moment): Promise<Backtracked> {
    return this.#backtracks.backtrack(name, to);
  }

  createSnapshot(name: string, snapshot: string, moment: Moment | null): Promise<Snapshot> {
    return this.#backedUp(name, this.#snapshots.create(name, snapshot, moment));
  }

  dropSnapshot(name: string, snapshot: string): Promise<Snapshot> {
    return this.#backedUp(name, this.#snapshots.drop(name, snapshot));
  }

  snapshots(name: string): Promise<readonly Snapshot[]> {
    return this.#snapshots.list(name);
  }

  settings(name: string): Promise<VolumeSettings> {
    return this.#settings.read(name);
  }

  changeSettings(name: string, change: SettingsChange): Promise<VolumeSettings> {
    return this.#backedUp(name, this.#settings.change(name, change));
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
  commits(name: string, wish: CommitsWish): Promise<Commits> {
    return this.#histories.commits(name, wish);
  }

  setWindow(name: string, windowMs: number): Promise<HistoryWindow> {
    return this.#windows.set(name, windowMs);
  }

  volumes(): Promise<readonly VolumeNode[]> {
    return volumeTree(this.#context);
  }

  async close(): Promise<void> {
    this.#expiry.stop();
    this.#clockWatch.stop();
    await Promise.all([this.#drops.stop(), this.#backtracks.stop()]);
    this.#pasts.close();
  }

  /** Resolves a point for another compute node. The volume must be open here. */
  resolveHeld(name: string, moment: Moment | null, agoFrom: AgoFrom): Promise<ToldMoment> {
    return this.#resolver.resolveHeld(name, moment, agoFrom);
  }

  async #backedUp<T>(name: string, changing: Promise<T>): Promise<T> {
    const changed = await changing;
    this.#context.backups?.onChanged(name);
    return changed;
  }

  async #resolveAndNote(name: string, moment: Moment): Promise<ResolvedPoint> {
    const resolved = await this.#resolver.resolve(name, moment, 'second');
    this.#recent.note(moment, resolved);
    return resolved;
  }
}
