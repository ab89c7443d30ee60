/**
 * The volumes and points in time that are open on this compute node, as the rest of the node sees them. A volume
 * is taken over on first use. Whatever drains, closes or reopens it afterwards does so in a `transition`.
 */
import type { Role } from '../../src/access/roles.ts';
import { Deposed } from '../../src/base/deposed.ts';
import { isTidemarkError, type TidemarkError } from '../../src/base/errors.ts';
import type { Timer } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { QuorumSet } from '../../src/quorum/quorum-set.ts';
import { deploymentOf } from '../../src/register/deployment.ts';
import { DEFAULT_MODE } from '../../src/register/mode.ts';
import { isOfTenant, tokenRevoked } from '../../src/register/tenant.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { pause } from '../cluster/io/pause.ts';
import { surveyVolume, type VolumePrimary } from '../cluster/io/primary-survey.ts';
import type { EngineConnection } from '../engine/api.ts';
import type { PastLog } from '../log/read/io/past-log.ts';
import { ReplicaLog } from '../log/replica/io/replica-log.ts';
import type { AdministeredLog, LogLoan, VolumeLog } from '../log/volume-log.ts';
import { volumeDropped } from '../log/write/writer-errors.ts';
import type { Destination } from '../peers/messages.ts';
import { Eligibility } from './eligibility.ts';
import { Evictions } from './evictions.ts';
import { type Reopening, SlotGuard } from './guard.ts';
import { VolumeOpener, type VolumeOpenerOptions, type VolumeWatcher } from './opener.ts';
import type { RecentCreation } from './recent-creations.ts';
import {
  closedAsIdle,
  type OnEnded,
  type OpenedPast,
  type OpenedVolume,
  type UseWatcher,
  VolumeRegistry,
} from './registry.ts';
import type { SlotState, Transition } from './transitions.ts';
import { SqliteSwitch } from './sqlite-switch.ts';

export interface OpenVolumesOptions extends VolumeOpenerOptions {
  /** The limit on open volumes and points in time together. */
  readonly maxOpenVolumes: number;
  /** A volume is closed after this long without statements. If absent, idle volumes stay open. */
  readonly idleCloseMs?: number;
}

const IDLE_POINTS_IN_TIME_INTERVAL_MS = 30_000;
const SURVEY_TIMEOUT_MS = 5_000;
const VISITOR_WAIT_MS = 500;
const VISITOR_LOOK_MS = 10;

/** A volume, and the name under which it may be open. */
type VolumeUnderName = Pick<NamedVolume, 'name' | 'volume'>;

export interface VisitEnd {
  readonly closed: boolean;
  /** Present if the volume stays open because it was opened too long ago. */
  readonly openedAgoMs?: number;
}

export class OpenVolumes {
  readonly eligibility: Eligibility;
  readonly #options: OpenVolumesOptions;
  readonly #opener: VolumeOpener;
  readonly #registry: VolumeRegistry;
  readonly #idleTimers: Timer[];
  readonly #sqliteSwitch: SqliteSwitch | undefined;
  readonly #openedAtMs = new WeakMap<VolumeLog, number>();

  constructor(options: OpenVolumesOptions) {
    const { maxOpenVolumes, logger, timers } = options;
    this.#options = options;
    this.eligibility = new Eligibility({
      readMode: (volume) => options.directory.settings.readMode(volume),
      primaryElsewhere: (named) => this.primaryElsewhere(named),
    });
    this.#opener = new VolumeOpener(options, this.eligibility);
    this.#opener.watch({
      onOpened: (log) => void this.#openedAtMs.set(log, options.clock.now().monotonicMs),
      onReady: (opened) => this.#closeIfDisplaced(opened),
      needs: () => false,
    });
    options.directory.listing.names.onChange((name) => this.#closeIfDisplaced(this.stateOf(name).volume));
    this.#registry = new VolumeRegistry({
      open: (name, onEnded) => this.#opener.openByName(name, onEnded),
      maxOpenVolumes,
      canReopen: ({ log }) => hasWriteQuorum(log),
      logger,
    });
    options.engines.watchUse?.((log) => this.#registry.noteUse(log));
    options.engines.reportPressure?.(new Evictions(this.#registry, logger));
    const { switched } = options.engines;
    if (switched !== undefined) {
      const sqliteSwitch = new SqliteSwitch({ engines: switched, registry: this.#registry, timers, logger });
      options.directory.level.onRisen(() => sqliteSwitch.start());
      this.#sqliteSwitch = sqliteSwitch;
    }
    this.#idleTimers = [
      timers.every(IDLE_POINTS_IN_TIME_INTERVAL_MS, () =>
        this.#registry.closeIdlePointsInTime(isSleepingReplica),
      ),
    ];
    const { idleCloseMs } = options;
    if (idleCloseMs !== undefined) {
      const lookMs = Math.min(IDLE_POINTS_IN_TIME_INTERVAL_MS, Math.ceil(idleCloseMs / 4));
      this.#idleTimers.push(timers.every(lookMs, () => this.#closeIdle(idleCloseMs)));
    }
  }

  get counts(): VolumeRegistry['counts'] {
    return this.#registry.counts;
  }

  get maxOpenVolumes(): number {
    return this.#options.maxOpenVolumes;
  }

  /**
   * Returns the volume, after taking it over if it is not open here. Rejects with VOLUME_NOT_FOUND,
   * VOLUME_HELD if another node is the primary, Ineligible, or a takeover error such as NO_QUORUM.
   */
  get(name: string): Promise<OpenedVolume> {
    return this.#registry.get(name);
  }

  /**
   * Takes a closed volume over for maintenance, without an engine and without making room. A request for the volume
   * meanwhile ends the loan. Returns null if the volume is in use here. The log rejects as `get` does.
   */
  borrowLog(name: string): LogLoan | null {
    return this.#registry.lend(name, () => this.#opener.openLogByName(name));
  }

  /** Returns what the volume is doing on this node. */
  stateOf(name: string): SlotState<OpenedVolume> {
    return this.#registry.stateOf(name);
  }

  /**
   * Runs `work` as the transition `by` of the volume, after the transitions that it must wait for
   * (transitions.ts). The volume may have been closed or replaced by then, so `work` checks `guard.current()`.
   */
  transition<T>(name: string, by: Transition, work: (guard: SlotGuard) => Promise<T>): Promise<T> {
    return this.#registry.transition(name, by, (slot, turn) =>
      work(
        new SlotGuard({
          name,
          slot,
          turn,
          registry: this.#registry,
          opener: this.#opener,
          heartbeats: this.#options.links.heartbeats,
          clock: this.#options.clock,
        }),
      ),
    );
  }

  /**
   * Starts a takeover that runs as soon as `primary` releases the volume. Resolves once requests for the
   * volume on this node wait for that takeover.
   */
  async takeFrom(name: string, primary: string): Promise<{ readonly opening: Promise<OpenedVolume> }> {
    // The current primary keeps serving until this node is known to be eligible, and a thread is ready here.
    if (this.eligibility.rule !== null) await this.eligibility.requireStored(await this.lookup(name));
    await this.#options.engines.whenReady();
    const takeOver = async () => this.#opener.takeOver(await this.lookup(name), { awaits: primary });
    return this.#registry.enter(name, (onEnded) => this.#opener.open(takeOver, onEnded));
  }

  /** Registers a watcher. Call it before the first volume is opened. */
  watch(watcher: VolumeWatcher): void {
    this.#opener.watch(watcher);
  }

  watchUse(watcher: UseWatcher): void {
    this.#registry.watchUse(watcher);
  }

  /** Opens the volume for `work`, then closes it again unless another caller has requested it. */
  async visit(name: string, work: () => Promise<void>): Promise<void> {
    const opened = await this.get(name);
    await work();
    if (this.#registry.isRequestedOnce(opened) && hasWriteQuorum(opened.log)) await this.#closeUnused(name);
  }

  /**
   * Closes the volume if it was opened within the last `openedWithinMs` and has no connections, so that a command which
   * visits many volumes neither fills the node nor evicts the busy ones.
   */
  async closeVisited(name: string, openedWithinMs: number): Promise<VisitEnd> {
    const { clock, timers } = this.#options;
    const nowMs = clock.now().monotonicMs;
    // The caller's connections may still be closing.
    for (let waitedMs = 0; waitedMs <= VISITOR_WAIT_MS; waitedMs += VISITOR_LOOK_MS) {
      const opened = this.#registry.closable(name);
      const openedAtMs = opened && this.#openedAtMs.get(opened.log);
      if (openedAtMs == null || this.#opener.isNeeded(name)) break;
      const openedAgoMs = Math.ceil(nowMs - openedAtMs);
      if (openedAgoMs > openedWithinMs) return { closed: false, openedAgoMs };
      if (this.#registry.isUnused(name)) {
        await this.#closeUnused(name);
        return { closed: true };
      }
      await pause(timers, VISITOR_LOOK_MS);
    }
    return { closed: false };
  }

  /** While `work` runs, the volume is not closed as idle or to make room. */
  keepOpen<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#registry.keepOpen(name, work);
  }

  /** Returns true if neither a client's state nor a deployment or another region ties the volume to this node. */
  mayMove(name: string): boolean {
    const opened = this.#registry.closable(name);
    const { kind, manager } = opened?.mode ?? DEFAULT_MODE;
    return opened !== null && kind === 'writable' && manager === null && !opened.engine.hasClientState;
  }

  /** Returns true if this node is doing nothing with the volume, and has not lent its log. */
  isVacant(name: string): boolean {
    return this.#registry.isVacant(name);
  }

  /**
   * Returns the volume if it is open or being opened here, without any network request. It counts as a request for
   * the volume and ends a loan, so background work uses `isVacant` or `stateOf`.
   */
  peek(name: string): Promise<OpenedVolume> | null {
    return this.#registry.peek(name);
  }

  /** Returns the volume once an opening in progress has ended, or null if none or another than `only` is open. */
  async current(name: string, only?: VolumeId): Promise<OpenedVolume | null> {
    const opened = (await this.peek(name)?.catch(() => null)) ?? null;
    return only === undefined || opened?.log.volume === only ? opened : null;
  }

  /** Returns the volume with this id if it is open here. */
  withId(volume: VolumeId): OpenedVolume | null {
    return this.#registry.withId(volume);
  }

  /** Returns true if the volume, a read replica of it or one of its points in time is open here. */
  isRead(volume: VolumeId): boolean {
    return this.#registry.isRead(volume);
  }

  /** There can be thousands, so periodic work uses `watch` or `watchUse` instead. */
  opened(): readonly OpenedVolume[] {
    return this.#registry.opened();
  }

  /** Returns the names of the volumes that are open or being opened here, the most recently used first. */
  names(): readonly string[] {
    return this.#registry.names();
  }

  openPointsInTime(): readonly OpenedPast[] {
    return this.#registry.openPointsInTime();
  }

  /** Looks up a volume by name. Rejects with VOLUME_NOT_FOUND. */
  lookup(name: string): Promise<NamedVolume> {
    return this.#opener.lookup(name);
  }

  /**
   * Checks that an open volume is the one that a request is for, and reads the name only if something disagrees. Rejects
   * with UNAUTHORIZED if the tenant has lost the name, and with DEPOSED if the volume has, which closes it.
   */
  async confirm(
    { name, volume }: VolumeUnderName,
    { volumeId = volume, tenant }: Destination,
  ): Promise<void> {
    const { directory } = this.#options;
    const known = directory.listing.names.get(name);
    if (volumeId === volume && known?.volume === volume && isOfTenant(known, tenant)) return;
    const named = await directory.lookup(name);
    if (!isOfTenant(named, tenant)) throw tokenRevoked(name);
    if (named?.volume !== volume) throw nameHasPassed(name);
  }

  /** Works like `get` and `confirm`, for a client's request. */
  async getFor(name: string, tenant: VolumeId | undefined): Promise<OpenedVolume> {
    // The request may have joined an opening of the name's previous volume.
    const opened = await this.get(name).catch((error: unknown) =>
      isTidemarkError(error, 'VOLUME_DROPPED') ? this.get(name) : Promise.reject(error),
    );
    await this.confirm(opened.log, { tenant });
    return opened;
  }

  /** Closes a volume that has lost its name. A deployment opens volumes between two names, and closes them itself. */
  #closeIfDisplaced(opened: OpenedVolume | null): void {
    if (opened === null || deploymentOf(opened.mode) !== null) return;
    const { name, log } = opened;
    const named = this.#options.directory.listing.names.get(name);
    if (named?.volume === log.volume) return;
    const reason = named?.move ? nameHasPassed(name) : volumeDropped(name);
    // This fails only while the node stops.
    this.end(log, reason).catch(() => undefined);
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

  /** Records a volume created on this node, so that its first opening can take the fast path. */
  noteCreation(creation: RecentCreation): void {
    this.#opener.noteCreation(creation);
  }

  /**
   * Returns the point in time with this key, and opens it with `makeLog` if necessary. It counts towards the
   * limit on open volumes, and stays open at least until it is released. Rejects with OVERLOADED.
   */
  holdPast(key: string, makeLog: () => PastLog, isBrief = false): ReturnType<VolumeRegistry['holdPast']> {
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
    { name, volume }: VolumeUnderName,
    follow: () => Promise<ReplicaLog>,
  ): Promise<{ readonly log: ReplicaLog; readonly connect: (role: Role) => Promise<EngineConnection> }> {
    const { past, release } = await this.#registry.holdPast(`replica ${volume}`, async (onEnded) => {
      const log = await follow();
      const onReplicaEnd = (reason: Error): void =>
        onEnded(new Deposed('feed-ended', "the feed from the volume's primary ended", { cause: reason }));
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

  /** Closes the volume on this node, as a drop if `reason` reports one. Its connections fail with `reason`. */
  end({ name, volume }: VolumeUnderName, reason: TidemarkError): Promise<void> {
    const by = reason.code === 'VOLUME_DROPPED' ? 'drop' : 'close';
    return this.transition(name, by, (guard) => guard.close(reason, volume));
  }

  /** Closes a dropped volume and its points in time, whose keys start with its id. */
  async endDropped(dropped: VolumeUnderName, reason = volumeDropped(dropped.name)): Promise<void> {
    await this.end(dropped, reason);
    await this.#registry.endPointsInTime(`${dropped.volume}@`, reason);
  }

  /**
   * Takes the given volume over, even from another primary, and serves it under `named.name` in place of
   * whatever is open here under that name. Requests for the name wait, also while `beforeOpening` runs.
   */
  adopt(
    named: NamedVolume,
    reason: TidemarkError,
    how: Pick<Reopening, 'openAboveLsn' | 'beforeOpening'> = {},
  ): Promise<OpenedVolume> {
    return this.transition(named.name, 'adopt', (guard) =>
      guard.reopen(reason, { ...how, find: () => named, force: true }),
    );
  }

  /** Resolves once the next `count` volumes can be opened without waiting for a thread. */
  whenReady(count?: 1 | 2): Promise<void> {
    return this.#options.engines.whenReady(count);
  }

  /** Announces that all volumes are about to be closed. */
  beginStop(): void {
    this.#registry.beginStop();
  }

  /**
   * Waits a bounded time for submitted commits to become durable, releases leases, and stops every engine.
   */
  async close(): Promise<void> {
    for (const timer of this.#idleTimers) timer.cancel();
    this.#sqliteSwitch?.close();
    this.#opener.stop();
    await this.#registry.close();
  }

  #closeIdle(idleCloseMs: number): void {
    const nowMs = this.#options.clock.now().monotonicMs;
    for (const name of this.#registry.idleSince(nowMs - idleCloseMs, nowMs))
      if (!this.#opener.isNeeded(name)) void this.#closeUnused(name);
  }

  #closeUnused(name: string): Promise<void> {
    return this.transition(name, 'close', (guard) => guard.close(closedAsIdle(name))).catch(() => undefined);
  }
}

/** DEPOSED makes idle connections and waiting batches continue by the name. */
export function nameHasPassed(name: string): TidemarkError {
  return new Deposed('renamed', `the name '${name}' has just passed to another volume`, {
    nextStep: 'Retry the request.',
  });
}

/** A replica without a cache gains nothing from its feed, which costs both nodes messages. */
function isSleepingReplica({ log, engine }: OpenedPast): boolean {
  return log instanceof ReplicaLog && engine.isAsleep === true;
}

/** Returns true if every PG has a write quorum of connected nodes that accept records. */
function hasWriteQuorum(log: AdministeredLog): boolean {
  const usable = log.status().nodes.filter(({ connected, refusal }) => connected && refusal === null);
  const nodeIds = new Set(usable.map(({ nodeId }) => nodeId));
  return log.members.pgs.every((pg) => QuorumSet.of(pg).isWriteQuorum((node) => nodeIds.has(node)));
}
