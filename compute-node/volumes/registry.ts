/**
 * The registry of what this compute node has open: volumes, each with a log client and an SQL engine, and
 * read-only points in time, each with its own engine. A volume is opened on first use, which wins a new
 * epoch. An entry stays open until it is idle and its room is needed, its epoch ends, or the process stops.
 * Each has a slot (slot.ts), which holds its state.
 *
 * Invariants
 * 1. The number of entries is bounded, because each takes memory even while it sleeps. To make room,
 *    one without connections is closed, or else one whose connections are all idle and have no state. The volume
 *    with the most points in time gives way first, and loses one that is in use if nothing else can be closed.
 * 2. A volume is not closed as idle, or to make room, while it could not be opened again: reads need three
 *    storage nodes, but a takeover needs four.
 * 3. No request opens a volume during its planned failover. The next primary sends no heartbeats yet, so the
 *    takeover would succeed and take the volume back.
 */
import { Deposed } from '../../src/base/deposed.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { holderOf, Shares } from '../../src/base/fair-shares.ts';
import type { Lsn, VolumeId } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import { ByVolume } from '../cluster/by-volume.ts';
import type { Engine } from '../engine/api.ts';
import type { AdministeredLog, LogLoan, VolumeLog } from '../log/volume-log.ts';
import { CLOSED, type OpenInSlot, VolumeSlot, type SlotEntry, type SlotTurn } from './slot.ts';
import type { SlotState, Transition } from './transitions.ts';
import { UseOrder } from './use-order.ts';

/** To make room, an entry without connections is preferred among this many of the least recently used. */
const EVICTION_CANDIDATES = 64;
/** A comparison needs this many points in time at once, so no volume loses them while they are in use. */
const COMPARED_POINTS = 2;
/** A node that stops releases the leases of this many volumes. More would take longer than the leases last. */
const MAX_LAST_RELEASES = 1_024;

/** A volume opened at one past read point. */
export interface OpenedPast {
  readonly name: string;
  readonly log: VolumeLog;
  readonly engine: Engine;
}

export interface OpenedVolume extends OpenedPast {
  readonly log: AdministeredLog;
  /** The confirmed mode, which only modes.ts changes. Absent if the volume has never had one. */
  mode?: VolumeMode;
  /** If the mode restricts `engine`, the engine behind it, for the feature that manages the volume. */
  readonly unrestricted?: Engine;
  /** Present if another region can take this volume's place. */
  readonly gate?: Gate;
}

/** While a gate is closed, another region may have newer data, so writes and strong reads wait. */
export interface Gate {
  readonly isOpen: boolean;
  /** Rejects with UNAVAILABLE if the gate stays closed, and with DEPOSED if the volume is closed first. */
  whenOpen(signal?: AbortSignal): Promise<void>;
  /** Rejects with GLOBAL_NOT_READY if a backtrack to `lsn` could close the gate for good. */
  checkBacktrack?(lsn: Lsn): Promise<void>;
}

/** Called when the engine has failed or the writer's epoch has ended. */
export type OnEnded = (reason: Error) => void;

/** Lets periodic work follow the entries that are in use, so that it need not visit the idle ones. */
export interface UseWatcher {
  /** Called when an entry has opened, and whenever it starts a batch or gains or loses a connection. */
  onUse(opened: OpenedPast): void;
  onClosing(opened: OpenedPast): void;
}

interface VolumeRegistryOptions {
  /**
   * Takes the volume over and starts its engine. Rejects with errors such as VOLUME_NOT_FOUND, VOLUME_HELD,
   * NO_QUORUM and DATA_AT_RISK. It must call `onEnded` when the engine fails or the epoch ends.
   */
  readonly open: (name: string, onEnded: OnEnded) => Promise<OpenedVolume>;
  readonly maxOpenVolumes: number;
  /** Returns true if the volume could be reopened (invariant 2). The default is always true. */
  readonly canReopen?: (volume: OpenedVolume) => boolean;
  readonly logger: Logger;
}

type Slots<T extends OpenedPast> = Map<string, VolumeSlot<T>>;

export class VolumeRegistry {
  readonly #options: VolumeRegistryOptions;
  readonly #volumes: Slots<OpenedVolume> = new Map();
  readonly #pointsInTime: Slots<OpenedPast> = new Map();
  /** The slots that have an entry. */
  readonly #order = new UseOrder<VolumeSlot<OpenedPast>>();
  /** The slots that have finished opening, by their logs. */
  readonly #byLog = new Map<VolumeLog, VolumeSlot<OpenedPast>>();
  /** The open points in time, by the volume's id in their keys. */
  readonly #pastShares = new Shares<VolumeSlot<OpenedPast>>();
  readonly #byId = new ByVolume<VolumeLog>();
  readonly #watchers: UseWatcher[] = [];
  readonly #counts = { volumes: 0, pointsInTime: 0 };
  #releasesLeft = Number.POSITIVE_INFINITY;
  #isClosed = false;

  constructor(options: VolumeRegistryOptions) {
    this.#options = options;
  }

  /** The numbers of entries that have finished opening. Read replicas count as points in time. */
  get counts(): { readonly volumes: number; readonly pointsInTime: number } {
    return this.#counts;
  }

  /** Returns the volume, and opens it first if necessary. */
  get(name: string): Promise<OpenedVolume> {
    const slot = this.#volumes.get(name);
    return slot?.entry == null ? this.#getClosed(name) : this.#noteRequest(slot, slot.entry).opening;
  }

  watchUse(watcher: UseWatcher): void {
    this.#watchers.push(watcher);
  }

  /** Records a use of the engine of this log. */
  noteUse(log: VolumeLog): void {
    const slot = this.#byLog.get(log);
    const opened = slot?.opened;
    if (slot === undefined || opened == null) return;
    this.#order.use(slot);
    for (const watcher of this.#watchers) watcher.onUse(opened);
  }

  /**
   * Registers an opening by `open` unless the volume has one, and resolves once other callers would share it.
   */
  enter(name: string, open: OpenInSlot<OpenedVolume>): Promise<{ readonly opening: Promise<OpenedVolume> }> {
    return this.#use(this.#volumes, name, 0, open);
  }

  stateOf(name: string): SlotState<OpenedVolume> {
    return this.#volumes.get(name)?.state ?? CLOSED;
  }

  /** Runs `work` as the transition `by` of the volume, which need not be open. */
  transition<T>(
    name: string,
    by: Transition,
    work: (slot: VolumeSlot<OpenedVolume>, turn: SlotTurn) => Promise<T>,
  ): Promise<T> {
    const slot = this.#slotOf(this.#volumes, name);
    return slot.transition(by, (turn) => work(slot, turn));
  }

  /**
   * Returns the point in time with this key, and opens it with `open` if necessary. It stays open at least
   * until it is released. If all its uses are brief, it is closed then, which frees its page cache.
   */
  async holdPast(
    key: string,
    open: OpenInSlot<OpenedPast>,
    isBrief = false,
  ): Promise<{ readonly past: OpenedPast; readonly release: () => void }> {
    const entry = await this.#use(this.#pointsInTime, key, 1, open);
    entry.isBrief &&= isBrief;
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      entry.holds -= 1;
      const slot = this.#pointsInTime.get(key);
      if (entry.isBrief && slot?.entry === entry && isUnused(entry)) void slot.closeNow();
    };
    try {
      return { past: await entry.opening, release };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** While `work` runs, the volume is not closed as idle or to make room. This does not open it. */
  keepOpen<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#slotOf(this.#volumes, name).keep(work);
  }

  /** Returns the volume if it is open, in no transition, and could be closed and opened again. */
  closable(name: string): OpenedVolume | null {
    const slot = this.#volumes.get(name);
    return slot?.state.kind === 'open' && this.#mayClose(slot) ? slot.opened : null;
  }

  /** Opens only the log of a volume. Returns null if this node is doing anything with the volume. */
  lend(name: string, open: () => Promise<AdministeredLog>): LogLoan | null {
    this.#requireRunning();
    return this.isVacant(name) ? this.#slotOf(this.#volumes, name).lend(open) : null;
  }

  isVacant(name: string): boolean {
    return !this.#volumes.has(name);
  }

  /** The volume, if it is open or being opened. */
  peek(name: string): Promise<OpenedVolume> | null {
    const slot = this.#volumes.get(name);
    // The caller may be serving another node, which cannot take the volume over while the log sends heartbeats.
    slot?.endLoan();
    const entry = slot?.entry;
    if (entry == null) return null;
    entry.timesRequested += 1;
    return entry.opening;
  }

  /** Returns true if the volume is unused and only the caller that opened it has requested it. */
  isRequestedOnce(opened: OpenedVolume): boolean {
    const entry = this.#volumes.get(opened.name)?.entry;
    return entry?.state.volume === opened && entry.timesRequested === 1 && isUnused(entry);
  }

  /** Returns true if the volume is open, and has neither connections nor transfers. */
  isUnused(name: string): boolean {
    const entry = this.#volumes.get(name)?.entry;
    return entry != null && isUnused(entry);
  }

  /** Returns the volumes that have finished opening. */
  opened(): readonly OpenedVolume[] {
    return fullyOpen(this.#volumes);
  }

  /** Returns the names of the volumes that are open or being opened, the most recently used first. */
  names(): readonly string[] {
    return [...this.#order.newestFirst()].flatMap((slot) => this.#asVolume(slot)?.key ?? []);
  }

  /** Returns the volume with this id if it has finished opening. */
  withId(volume: VolumeId): OpenedVolume | null {
    const slots = this.#byId.of(volume).flatMap((log) => this.#byLog.get(log) ?? []);
    return slots.flatMap((slot) => this.#asVolume(slot)?.opened ?? [])[0] ?? null;
  }

  /** Returns true if the volume, a read replica of it or one of its points in time has finished opening. */
  isRead(volume: VolumeId): boolean {
    return this.#byId.of(volume).length > 0;
  }

  /** Returns the points in time that have finished opening. */
  openPointsInTime(): readonly OpenedPast[] {
    return fullyOpen(this.#pointsInTime);
  }

  /** Returns the volumes that are safe to close and have run no statement since `sinceMs`. */
  idleSince(sinceMs: number, nowMs: number): readonly string[] {
    const idle: string[] = [];
    for (const { key, slot, entry } of occupied(this.#volumes)) {
      const { opened } = slot;
      const { activity } = entry;
      if (opened === null) continue;
      const { statements } = opened.engine.status();
      if (activity === null || activity.statements !== statements || !opened.engine.isAtRest) {
        entry.activity = { statements, atMs: nowMs };
      } else if (activity.atMs <= sinceMs && this.#mayClose(slot)) {
        idle.push(key);
      }
    }
    return idle;
  }

  /**
   * Closes the points in time that were already idle at the previous call. Called periodically. Idle connections keep
   * one open unless `isDispensable` returns true.
   */
  closeIdlePointsInTime(isDispensable = (_past: OpenedPast): boolean => false): void {
    for (const { slot, entry } of occupied(this.#pointsInTime)) {
      const { opened } = slot;
      const isEvicted = opened !== null && isDispensable(opened) && isAtRest(entry);
      const isIdle = isEvicted || isUnused(entry);
      if (isIdle && entry.wasIdle) void slot.closeNow(isEvicted ? closedAsIdle(opened.name) : undefined);
      else entry.wasIdle = isIdle;
    }
  }

  /** Closes the points in time whose keys start with `prefix`. Their connections fail with `reason`. */
  async endPointsInTime(prefix: string, reason: TidemarkError): Promise<void> {
    const matching = occupied(this.#pointsInTime).filter(({ key }) => key.startsWith(prefix));
    await Promise.all(
      matching.map(async ({ slot, entry }) => {
        await entry.opening.catch(() => undefined);
        await slot.closeNow(reason);
      }),
    );
  }

  /** Closes an entry although it is in use. Returns false for a volume that is not `closable`. */
  evict(opened: OpenedPast, reason: TidemarkError): boolean {
    const slot = this.#byLog.get(opened.log);
    if (slot === undefined || (this.#asVolume(slot) !== null && this.closable(slot.key) === null))
      return false;
    void slot.closeNow(reason);
    return true;
  }

  /** Announces that all volumes are about to be closed. */
  beginStop(): void {
    this.#releasesLeft = Math.min(this.#releasesLeft, MAX_LAST_RELEASES);
  }

  /**
   * Waits a bounded time for submitted commits to become durable, releases leases, and stops every engine.
   */
  close(): Promise<void> {
    this.#isClosed = true;
    this.beginStop();
    return VolumeSlot.closeAll([...this.#pointsInTime.values(), ...this.#volumes.values()]);
  }

  async #getClosed(name: string): Promise<OpenedVolume> {
    const failover = this.#volumes.get(name)?.whenOver('failover');
    if (failover != null) return failover.then(() => this.get(name));
    return (await this.enter(name, (onEnded) => this.#options.open(name, onEnded))).opening;
  }

  async #use<T extends OpenedPast>(
    slots: Slots<T>,
    key: string,
    holds: number,
    open: OpenInSlot<T>,
  ): Promise<SlotEntry<T>> {
    if (slots.get(key)?.entry == null) await this.#makeRoom(holderOf(key));
    this.#requireRunning();
    const slot = this.#slotOf(slots, key);
    const entry = slot.enter(open);
    entry.holds += holds;
    return this.#noteRequest(slot, entry);
  }

  #noteRequest<T extends OpenedPast>(slot: VolumeSlot<T>, entry: SlotEntry<T>): SlotEntry<T> {
    this.#order.use(slot);
    entry.timesRequested += 1;
    entry.wasIdle = false;
    // The caller is about to use it.
    entry.activity = null;
    return entry;
  }

  /** The caller must use the slot before it awaits anything, because a vacant slot is removed. */
  #slotOf<T extends OpenedPast>(slots: Slots<T>, key: string): VolumeSlot<T> {
    const slot: VolumeSlot<T> =
      slots.get(key) ??
      new VolumeSlot<T>(key, {
        onEntered: () => this.#order.use(slot),
        onOpened: () => this.#onOpened(slot),
        onLeaving: () => this.#onLeaving(slot),
        mayKeepLeases: () => this.#asVolume(slot) !== null && --this.#releasesLeft < 0,
        requireRunning: () => this.#requireRunning(),
        onEnded: (reason) => this.#logEnd(key, reason),
        onCloseFailed: (error) =>
          this.#options.logger.log('error', 'closing a volume failed', { volume: key, error }),
        onVacant: () => slots.delete(key),
      });
    slots.set(key, slot);
    return slot;
  }

  #asVolume(slot: VolumeSlot<OpenedPast>): VolumeSlot<OpenedVolume> | null {
    const volume = this.#volumes.get(slot.key);
    return volume === slot ? volume : null;
  }

  #onOpened(slot: VolumeSlot<OpenedPast>): void {
    const { log } = slot.opened as OpenedPast;
    this.#byLog.set(log, slot);
    this.#byId.add(log);
    if (slot.key.includes('@')) this.#pastShares.set(slot, holderOf(slot.key));
    this.#counts[this.#asVolume(slot) === null ? 'pointsInTime' : 'volumes'] += 1;
    this.noteUse(log);
  }

  #onLeaving(slot: VolumeSlot<OpenedPast>): void {
    const { opened } = slot;
    this.#order.delete(slot);
    if (opened === null) return;
    for (const watcher of this.#watchers) watcher.onClosing(opened);
    this.#byLog.delete(opened.log);
    this.#byId.delete(opened.log);
    this.#pastShares.delete(slot);
    this.#counts[this.#asVolume(slot) === null ? 'pointsInTime' : 'volumes'] -= 1;
  }

  #requireRunning(): void {
    if (this.#isClosed) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
  }

  async #makeRoom(holder: string): Promise<void> {
    while (this.#order.size >= this.#options.maxOpenVolumes) {
      const most = [...(this.#pastShares.largest()?.items.keys() ?? [])];
      const spare = most.length > 1 ? most.find(({ entry }) => entry !== null && isAtRest(entry)) : undefined;
      const closing =
        spare?.closeNow(evicted()) ??
        this.#evict() ??
        this.#pastShares
          .victimsFor(holder, COMPARED_POINTS)
          .at(-1)
          ?.closeNow(heldTheMost('open volumes (--max-open-volumes)'));
      if (closing === undefined) {
        const pointsInTime = occupied(this.#pointsInTime).length;
        throw new TidemarkError(
          'OVERLOADED',
          `${this.#order.size - pointsInTime} volumes and ${pointsInTime} points in time are open and in use on this compute node`,
          {
            nextStep: 'Close connections to unused volumes, or raise --max-open-volumes.',
          },
        );
      }
      await closing;
    }
  }

  /** Closes an entry as invariant 1 says. Returns undefined if all are in use. */
  #evict(): Promise<void> | undefined {
    const inUse: VolumeSlot<OpenedPast>[] = [];
    let unused: VolumeSlot<OpenedPast> | undefined;
    let resting: VolumeSlot<OpenedPast> | undefined;
    let seen = 0;
    for (const slot of this.#order.oldestFirst()) {
      if (unused !== undefined || (++seen > EVICTION_CANDIDATES && resting !== undefined)) break;
      const entry = slot.entry as SlotEntry<OpenedPast>;
      const volume = this.#asVolume(slot);
      const hasNoUser = isUnused(entry);
      if (!hasNoUser && resting !== undefined) continue;
      if (!(hasNoUser || isAtRest(entry)) || (volume !== null && !this.#mayClose(volume))) inUse.push(slot);
      else if (hasNoUser) unused = slot;
      else resting = slot;
    }
    // The next search must not begin with these again.
    for (const slot of inUse) this.#order.use(slot);
    return unused?.closeNow() ?? resting?.closeNow(evicted());
  }

  #mayClose({ opened, isKept }: VolumeSlot<OpenedVolume>): boolean {
    return opened !== null && !isKept && (this.#options.canReopen?.(opened) ?? true);
  }

  #logEnd(key: string, reason: Error): void {
    const isDeposed = isTidemarkError(reason, 'DEPOSED') || isTidemarkError(reason, 'VOLUME_DROPPED');
    const log = (level: 'info' | 'warn' | 'error', what: string): void =>
      this.#options.logger.log(level, `${what}; the volume reopens on its next use`, {
        volume: key,
        error: reason,
      });
    if (!isDeposed) log('error', 'the SQL engine of a volume has stopped');
    // A read replica ends whenever its primary closes the volume, which is routine.
    else if (this.#pointsInTime.has(key)) log('info', 'a read replica or a point in time has closed');
    else log('warn', 'this compute node is no longer the primary of a volume');
  }
}

interface Occupied<T extends OpenedPast> {
  readonly key: string;
  readonly slot: VolumeSlot<T>;
  readonly entry: SlotEntry<T>;
}

/** Returns the slots whose volume or point in time is open or being opened. */
function occupied<T extends OpenedPast>(slots: Slots<T>): readonly Occupied<T>[] {
  return [...slots].flatMap(([key, slot]) => (slot.entry === null ? [] : [{ key, slot, entry: slot.entry }]));
}

function fullyOpen<T extends OpenedPast>(slots: Slots<T>): readonly T[] {
  return [...slots.values()].flatMap(({ opened }) => (opened === null ? [] : [opened]));
}

function isUnused({ state, holds }: SlotEntry<OpenedPast>): boolean {
  if (state.kind !== 'open' || holds > 0) return false;
  const { connections, transfers } = state.volume.engine.status();
  return connections === 0 && transfers === 0;
}

function isAtRest({ state, holds }: SlotEntry<OpenedPast>): boolean {
  return state.kind === 'open' && holds === 0 && state.volume.engine.isAtRest;
}

/** DEPOSED lets idle connections continue on whichever node reopens the volume. */
export function closedAsIdle(name: string): TidemarkError {
  return new Deposed('idle', `volume '${name}' was closed because it was idle`, {
    nextStep: 'Retry the request; the volume reopens automatically.',
  });
}

/** DEPOSED makes an idle connection reopen the volume with its next statement. */
function evicted(): TidemarkError {
  return new Deposed(
    'evicted',
    'the volume was closed so that another could be opened (--max-open-volumes)',
    {
      nextStep: 'Retry the request; the volume reopens automatically.',
    },
  );
}

export function heldTheMost(resource: string): TidemarkError {
  return new Deposed('evicted', `this compute node ran out of ${resource}, and this volume held the most`, {
    nextStep: 'Retry the request; the volume reopens automatically.',
  });
}
