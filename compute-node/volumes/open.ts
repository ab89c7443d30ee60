/**
 * Opens, closes and backtracks the volumes and points in time on this compute node. A volume is taken over on
 * first use. Each has a log and an SQL engine.
 */
import type { Role } from '../../src/access/roles.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import type { Crc32 } from '../../src/base/crc32.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Clock, Random, Timer, Timers } from '../../src/env/env.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { QuorumSet } from '../../src/quorum/quorum-set.ts';
import { DEFAULT_MODE, requireWritable, type VolumeMode } from '../../src/register/mode.ts';
import { leftBehind } from '../../src/timeline/ancestry.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import { KeyedMutex } from '../cluster/io/keyed-mutex.ts';
import { surveyVolume, type VolumePrimary } from '../cluster/io/primary-survey.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import type { StorageLinks } from '../cluster/io/storage-links.ts';
import type { NewEpoch } from '../cluster/manifests.ts';
import type { EngineConnection } from '../engine/api.ts';
import { epochOnceClosed, type TakeOverVolumeOptions, takeOverVolume } from '../log/take-over/io/run.ts';
import type { ReplicaLog } from '../log/replica/io/replica-log.ts';
import type { TakenOver } from '../log/take-over/taken-over.ts';
import type { AdministeredLog, VolumeLog } from '../log/volume-log.ts';
import { finishRegisterMove } from '../log/write/io/register-mover.ts';
import { openWrittenLog } from '../log/write/io/written-log.ts';
import { Eligibility } from './eligibility.ts';
import type { Engines } from './engines.ts';
import { RestrictedEngine } from './restricted-engine.ts';
import { TakeoverBackoff } from './takeover-backoff.ts';
import { type RecentClone, RecentClones } from './recent-clones.ts';
import { type OnEnded, type OpenedPast, type OpenedVolume, VolumeRegistry } from './registry.ts';

export interface OpenVolumesOptions {
  /** The id of this compute node's incarnation. */
  readonly computeId: string;
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly links: StorageLinks;
  readonly engines: Engines;
  readonly commitTimeoutMs: number;
  /** The limit on open volumes and points in time together. */
  readonly maxOpenVolumes: number;
  /** A volume is closed after this long without statements. If absent, idle volumes stay open. */
  readonly idleCloseMs?: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly crc32: Crc32;
  readonly logger: Logger;
  /** Probes whether another compute node has ended. Absent if there is no probe. */
  readonly hasEnded?: (primary: VolumePrimary) => Promise<boolean>;
  /** Replaces the default takeover. The simulator uses it to force takeovers and inspect their results. */
  readonly takeOver?: (options: TakeOverVolumeOptions) => Promise<TakenOver>;
}

/** A background service that observes every volume that is opened. */
export interface VolumeWatcher {
  /** Called before any MTR is submitted to the log. */
  onOpened?(log: AdministeredLog): void;
  /** Called for a volume that has a mode, before `onMode`. Clients and other watchers get the result. */
  wrap?(opened: OpenedVolume): OpenedVolume;
  /**
   * Called for a volume that has a mode, once the mode is confirmed. Requests for the volume wait for the
   * result, so it must not depend on a change of the mode.
   */
  onMode?(opened: OpenedVolume): void | Promise<void>;
  /** Called when the volume has been opened, with or without a mode, and still before any MTR. */
  onReady?(opened: OpenedVolume): void;
  /** Returns true if the volume must stay open even when idle. */
  needs(name: string): boolean;
}

interface Adoption extends Pick<TakeOverVolumeOptions, 'openAboveLsn'> {
  readonly beforeOpening?: (takenOver: TakenOver) => Promise<void>;
}

const IDLE_POINTS_IN_TIME_INTERVAL_MS = 30_000;
const SURVEY_TIMEOUT_MS = 5_000;

export class OpenVolumes {
  readonly eligibility: Eligibility;
  readonly #options: OpenVolumesOptions;
  readonly #takeoverBackoff: TakeoverBackoff;
  readonly #registry: VolumeRegistry;
  readonly #recentClones = new RecentClones();
  readonly #idleTimers: Timer[];
  readonly #watchers: VolumeWatcher[] = [];
  readonly #reopening = new Set<string>();
  readonly #failoverMutex = new KeyedMutex();
  readonly #modeMutex = new KeyedMutex();
  readonly #handOvers = new Map<string, Promise<unknown>>();

  constructor(options: OpenVolumesOptions) {
    const { maxOpenVolumes, logger, timers } = options;
    this.#options = options;
    this.eligibility = new Eligibility({
      readMode: (volume) => options.directory.settings.readMode(volume),
      primaryElsewhere: (named) => this.primaryElsewhere(named),
    });
    this.#takeoverBackoff = new TakeoverBackoff(options.clock);
    this.#registry = new VolumeRegistry({
      open: (name, onEnded) => this.#open(() => this.#takeOverByName(name), onEnded),
      maxOpenVolumes,
      canReopen: ({ log }) => hasWriteQuorum(log),
      logger,
    });
    this.#idleTimers = [
      timers.every(IDLE_POINTS_IN_TIME_INTERVAL_MS, () => this.#registry.closeIdlePointsInTime()),
    ];
    const { idleCloseMs } = options;
    if (idleCloseMs !== undefined) {
      const lookMs = Math.min(IDLE_POINTS_IN_TIME_INTERVAL_MS, Math.ceil(idleCloseMs / 4));
      this.#idleTimers.push(timers.every(lookMs, () => this.#closeIdle(idleCloseMs)));
    }
  }

  get maxOpenVolumes(): number {
    return this.#options.maxOpenVolumes;
  }

  /**
   * Returns the volume, after taking it over if it is not open here. Rejects with VOLUME_NOT_FOUND,
   * VOLUME_HELD if another node is the primary, Ineligible, or a takeover error such as NO_QUORUM.
   */
  get(name: string): Promise<OpenedVolume> {
    const handOver = this.#handOvers.get(name);
    if (handOver === undefined || this.peek(name) !== null) return this.#registry.get(name);
    // The next primary sends no heartbeats yet, so a takeover would succeed and take the volume back.
    return handOver.then(() => this.#registry.get(name));
  }

  /**
   * Starts a takeover that runs as soon as `primary` releases the volume. Resolves once requests for the
   * volume on this node wait for that takeover.
   */
  async takeFrom(name: string, primary: string): Promise<{ readonly opening: Promise<OpenedVolume> }> {
    // The current primary keeps serving until this node is known to be eligible, and a thread is ready here.
    if (this.eligibility.rule !== null) await this.eligibility.requireStored(await this.lookup(name));
    await this.#options.engines.whenReady();
    return this.#registry.enter(name, (onEnded) =>
      this.#open(async () => this.#takeOver(await this.lookup(name), { awaits: primary }), onEnded),
    );
  }

  /**
   * Runs a planned failover. A backtrack or a change of mode reopens the volume, so neither may overlap it.
   * Once `failOver` has released the volume, this node does not take it over again until `failOver` has ended.
   */
  handOver(name: string, failOver: () => Promise<void>): Promise<void> {
    return this.#failoverMutex.take(name, async () => {
      await this.peek(name)?.catch(() => null);
      const moving = failOver().finally(() => this.#handOvers.delete(name));
      this.#handOvers.set(name, Promise.allSettled([moving]));
      await moving;
    });
  }

  /** Closes the volume on this node, after giving open transactions `drainMs` to finish. */
  async release(name: string, reason: TidemarkError, drainMs: number): Promise<void> {
    const opened = await this.peek(name)?.catch(() => null);
    await opened?.engine.drain(drainMs);
    await this.#registry.end(name, reason);
  }

  /** Registers a watcher. Call it before the first volume is opened. */
  watch(watcher: VolumeWatcher): void {
    this.#watchers.push(watcher);
  }

  /** Opens the volume for `work`, then closes it again unless another caller has requested it. */
  async visit(name: string, work: () => Promise<void>): Promise<void> {
    const opened = await this.get(name);
    await work();
    if (this.#registry.isRequestedOnce(opened) && hasWriteQuorum(opened.log)) await this.#closeUnused(name);
  }

  /** While `work` runs, the volume is not closed as idle or to make room. */
  keepOpen<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#registry.keepOpen(name, work);
  }

  /** Returns the volume if it is open or being opened here, without any network request. */
  peek(name: string): Promise<OpenedVolume> | null {
    return this.#registry.peek(name);
  }

  opened(): readonly OpenedVolume[] {
    return this.#registry.opened();
  }

  /** Returns the names of the volumes that are open or being opened here. */
  names(): readonly string[] {
    return this.#registry.names();
  }

  openPointsInTime(): readonly OpenedPast[] {
    return this.#registry.openPointsInTime();
  }

  /** Looks up a volume by name. Rejects with VOLUME_NOT_FOUND. */
  async lookup(name: string): Promise<NamedVolume> {
    const found = await this.#options.directory.lookup(name);
    if (found !== null) return found;
    throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume '${name}'`, {
      nextStep: `List volumes with 'tidemark volumes', or create it with 'tidemark volumes create ${name}'.`,
    });
  }

  /** Returns the compute node that sends heartbeats for the volume, or null if none does. */
  async findPrimary(name: NamedVolume): Promise<VolumePrimary | null> {
    const { directory, clients, clock, timers } = this.#options;
    const { cluster } = directory;
    const deadlineMs = clock.now().monotonicMs + SURVEY_TIMEOUT_MS;
    return (await surveyVolume({ name, cluster, clients, clock, timers, deadlineMs })).primary;
  }

  /** Returns the volume's primary if that is another compute node, otherwise null. */
  async primaryElsewhere(name: NamedVolume): Promise<VolumePrimary | null> {
    const primary = await this.findPrimary(name);
    return primary?.computeId === this.#options.computeId ? null : primary;
  }

  /** Records a clone created on this node, so that its first opening can take the fast path. */
  noteClone(clone: RecentClone): void {
    this.#recentClones.add(clone, this.#options.clock.now().monotonicMs);
  }

  /**
   * Returns the point in time with this key, and opens it with `makeLog` if necessary. It counts towards the
   * limit on open volumes, and stays open at least until it is released. Rejects with OVERLOADED.
   */
  holdPast(key: string, makeLog: () => VolumeLog, isBrief = false): ReturnType<VolumeRegistry['holdPast']> {
    const open = async (onEnded: OnEnded) => {
      const log = makeLog();
      try {
        return { name: log.name, log, engine: await this.#options.engines.openPast(log, onEnded) };
      } catch (error) {
        await log.close();
        throw error;
      }
    };
    return this.#registry.holdPast(key, open, isBrief);
  }

  /**
   * Opens a read replica. It counts towards the limit on open volumes, and is closed when it has been unused
   * for a while. Rejects with OVERLOADED or with the error of `follow`.
   */
  async openReplica(
    name: string,
    follow: () => Promise<ReplicaLog>,
  ): Promise<{ readonly log: ReplicaLog; readonly connect: (role: Role) => Promise<EngineConnection> }> {
    const { past, release } = await this.#registry.holdPast(replicaKey(name), async (onEnded) => {
      const log = await follow();
      const onReplicaEnd = (reason: Error): void =>
        onEnded(new TidemarkError('DEPOSED', "the feed from the volume's primary ended", { cause: reason }));
      try {
        return { name, log, engine: await this.#options.engines.openReplica(log, onReplicaEnd) };
      } catch (error) {
        await log.close();
        throw error;
      }
    });
    release();
    return { log: past.log as ReplicaLog, connect: (role) => past.engine.connect({ readonly: true, role }) };
  }

  /** Closes the volume on this node. Its connections fail with `reason`. */
  end(name: string, reason: TidemarkError): Promise<void> {
    return this.#registry.end(name, reason);
  }

  /** Closes the points in time whose keys start with `prefix`. */
  endPointsInTime(prefix: string, reason: TidemarkError): Promise<void> {
    return this.#registry.endPointsInTime(prefix, reason);
  }

  /** Runs `work` while no backtrack, change of mode or planned failover of the volume is in progress here. */
  exclusively<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#failoverMutex.take(name, () => this.betweenModeChanges(name, work));
  }

  /**
   * Works like `exclusively`, but also during a planned failover, so `work` must not reopen the volume. The
   * batches that the failover drains may be waiting for an update of the mode.
   */
  betweenModeChanges<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#modeMutex.take(name, work);
  }

  /**
   * Closes the volume and takes it over again, even from another primary. Existing connections fail with
   * `reason`, and new requests wait.
   */
  async reopen({ name, log }: OpenedVolume, reason: TidemarkError): Promise<OpenedVolume> {
    const ownLastEpoch = await epochOnceClosed(this.peek(name));
    const takeOver = async (): Promise<TakenOver> => {
      const named = await this.lookup(name);
      if (named.volume !== log.volume) throw reason;
      return this.#takeOver(named, { ownLastEpoch: ownLastEpoch(), force: true });
    };
    return this.#replace(name, reason, takeOver);
  }

  /**
   * Takes the given volume over, even from another primary, and serves it under `named.name` in place of
   * whatever is open here under that name. Requests for the name wait, also while `beforeOpening` runs.
   */
  adopt(named: NamedVolume, reason: TidemarkError, how: Adoption = {}): Promise<OpenedVolume> {
    const takeOver = async (): Promise<TakenOver> => {
      const takenOver = await this.#takeOver(named, { force: true, openAboveLsn: how.openAboveLsn });
      await how.beforeOpening?.(takenOver);
      return takenOver;
    };
    return this.#replace(named.name, reason, takeOver);
  }

  /** Returns true if the volume is open here with a mode, or is being reopened here to change its mode. */
  isManagedHere(name: string): boolean {
    return (
      this.#reopening.has(name) || this.opened().some((one) => one.name === name && one.mode !== undefined)
    );
  }

  /** Resolves once the next `count` volumes can be opened without waiting for a thread. */
  whenReady(count?: 1 | 2): Promise<void> {
    return this.#options.engines.whenReady(count);
  }

  /**
   * Closes the volume's head run and opens a new run from the target. Existing connections fail with
   * `reason`, and new requests wait. Resolves with the last LSN of the state that was left behind. Rejects
   * with VOLUME_HELD if another compute node took the volume first.
   */
  async rewind(
    named: NamedVolume,
    rewindTo: NonNullable<NewEpoch['rewindTo']>,
    reason: TidemarkError,
  ): Promise<{ readonly leftAtLsn: Lsn }> {
    // Opening the gate may need a change of the mode, so this wait must not be exclusive.
    await (await this.peek(named.name)?.catch(() => null))?.gate?.whenOpen();
    return this.exclusively(named.name, async () => {
      const opened = await this.peek(named.name)?.catch(() => null);
      const mode = opened?.mode ?? DEFAULT_MODE;
      requireWritable(named.name, mode, 'be backtracked');
      if (opened != null && opened.log.volume !== named.volume)
        throw new TidemarkError('DEPOSED', `the name '${named.name}' has moved to another volume`, {
          nextStep: 'Check which volume has the name now before you retry.',
        });
      if (opened?.gate?.isOpen === false)
        throw new TidemarkError(
          'DEPOSED',
          `another region may have become the primary region of '${named.name}'`,
        );
      return this.rewindInAnyMode(named, rewindTo, reason);
    });
  }

  /** Works like `rewind`, for the feature that manages the volume. */
  async rewindInAnyMode(
    named: NamedVolume,
    rewindTo: NonNullable<NewEpoch['rewindTo']>,
    reason: TidemarkError,
  ): Promise<{ readonly leftAtLsn: Lsn }> {
    const ownLastEpoch = await epochOnceClosed(this.peek(named.name));
    let leftAtLsn: Lsn | null = null;
    const takeOver = async (): Promise<TakenOver> => {
      const takenOver = await this.#takeOver(named, { rewindTo, ownLastEpoch: ownLastEpoch() });
      const { runs, volume } = takenOver.manifest;
      leftAtLsn = leftBehind(runs, volume);
      return takenOver;
    };
    await this.#registry.replace(named.name, reason, (onEnded) => this.#open(takeOver, onEnded));
    if (leftAtLsn === null) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
    return { leftAtLsn };
  }

  /**
   * Waits a bounded time for submitted commits to become durable, releases leases, and stops every engine.
   */
  async close(): Promise<void> {
    for (const timer of this.#idleTimers) timer.cancel();
    await this.#registry.close();
  }

  #replace(name: string, reason: TidemarkError, takeOver: () => Promise<TakenOver>): Promise<OpenedVolume> {
    this.#reopening.add(name);
    return this.#registry
      .replace(name, reason, (onEnded) => this.#open(takeOver, onEnded))
      .finally(() => this.#reopening.delete(name));
  }

  #closeIdle(idleCloseMs: number): void {
    const nowMs = this.#options.clock.now().monotonicMs;
    for (const name of this.#registry.idleSince(nowMs - idleCloseMs, nowMs))
      if (!this.#watchers.some((watcher) => watcher.needs(name))) void this.#closeUnused(name);
  }

  #closeUnused(name: string): Promise<void> {
    // DEPOSED lets idle connections continue on whichever node reopens the volume.
    const reason = new TidemarkError('DEPOSED', `volume '${name}' was closed because it was idle`, {
      nextStep: 'Retry the request; the volume reopens automatically.',
    });
    return this.#registry.end(name, reason).catch(() => undefined);
  }

  async #open(takeOver: () => Promise<TakenOver>, onEnded: OnEnded): Promise<OpenedVolume> {
    const opening = takeOver().then((takenOver) => this.#openLog(takenOver));
    this.#takeoverBackoff.watch(opening);
    try {
      let mode: VolumeMode | null = null;
      const engine = await this.#options.engines.open(opening, onEnded, (read) => {
        mode = read;
      });
      const log = await opening;
      const opened = { name: log.name, log, engine };
      const ready = mode === null ? opened : await this.#applyMode(opened, mode);
      for (const watcher of this.#watchers) watcher.onReady?.(ready);
      return ready;
    } catch (error) {
      const log = await opening.catch(() => null);
      await log?.close();
      throw error;
    }
  }

  async #applyMode({ name, log, engine }: OpenedVolume, mode: VolumeMode): Promise<OpenedVolume> {
    try {
      this.eligibility.require(log, mode);
      // A primary that was deposed before it read the mode does not know where the volume ends.
      await log.confirmReadable();
      let opened: OpenedVolume =
        mode.kind === 'writable'
          ? { name, log, engine, mode }
          : {
              name,
              log,
              engine: new RestrictedEngine(engine, log, mode, this.#options.timers),
              mode,
              unrestricted: engine,
            };
      for (const watcher of this.#watchers) opened = watcher.wrap?.(opened) ?? opened;
      await Promise.all(this.#watchers.map((watcher) => watcher.onMode?.(opened)));
      return opened;
    } catch (error) {
      await engine.close();
      throw error;
    }
  }

  #openLog(takenOver: TakenOver): AdministeredLog {
    const { directory, links, clock, timers, random, crc32, commitTimeoutMs, logger } = this.#options;
    const log = openWrittenLog({
      takenOver,
      cluster: () => directory.cluster,
      links,
      clock,
      timers,
      random,
      crc32,
      commitTimeoutMs,
      logger,
    });
    for (const watcher of this.#watchers) watcher.onOpened?.(log);
    void finishRegisterMove(directory, takenOver.name, log.members, logger);
    return log;
  }

  #takeOverByName(name: string): Promise<TakenOver> {
    const find = async (): Promise<NamedVolume> => {
      // The manifest may name nodes that have only just joined.
      const [found] = await Promise.all([this.lookup(name), this.#options.directory.view.refresh()]);
      if (this.eligibility.wasRefused(found.volume)) await this.eligibility.beforeTakeover(found);
      return found;
    };
    const { monotonicMs } = this.#options.clock.now();
    return this.#recentClones.takeOver(name, monotonicMs, find, (named, ownLastEpoch) =>
      this.#takeOver(named, { ownLastEpoch }),
    );
  }

  #takeOver(
    name: NamedVolume,
    how: Partial<
      Pick<TakeOverVolumeOptions, 'rewindTo' | 'ownLastEpoch' | 'awaits' | 'force' | 'openAboveLsn'>
    >,
  ): Promise<TakenOver> {
    const { computeId, directory, clients, random, clock, timers, crc32, logger } = this.#options;
    const { takeOver = takeOverVolume, hasEnded } = this.#options;
    return takeOver({
      ...how,
      name,
      cluster: directory.cluster,
      clients,
      computeId,
      ...(hasEnded === undefined ? {} : { hasEnded }),
      level: directory.level.inForce,
      force: how.force ?? false,
      rivalWaitMs: this.#takeoverBackoff.rivalWaitMs(name.volume),
      random,
      clock,
      timers,
      crc32,
      logger,
    });
  }
}

/** Returns true if every PG has a write quorum of connected nodes that accept records. */
function hasWriteQuorum(log: AdministeredLog): boolean {
  const usable = log.status().nodes.filter(({ connected, refusal }) => connected && refusal === null);
  const nodeIds = new Set(usable.map(({ nodeId }) => nodeId));
  return log.members.pgs.every((pg) => QuorumSet.of(pg).isWriteQuorum((node) => nodeIds.has(node)));
}

/**
 * Returns a replica's registry key. It cannot clash with points in time, whose keys start with a volume id.
 */
function replicaKey(name: string): string {
  return `followed ${name}`;
}
