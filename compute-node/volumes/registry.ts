/**
 * The registry of what this compute node has open: volumes, each with a log client and an SQL engine, and
 * read-only points in time, each with its own engine. A volume is opened on first use, which wins a new
 * epoch. An entry stays open until it is idle and its slot is needed, its epoch ends, or the process stops.
 *
 * Invariants
 * 1. At most one opening per volume or point in time is in progress. Concurrent callers wait for it.
 * 2. A volume whose epoch has ended or whose engine has failed is removed immediately. The next use reopens
 *    it from the durable state.
 * 3. An engine is closed before its log client, so that nothing is submitted to a closed log.
 * 4. The number of entries is bounded, because each holds an engine worker and a page cache. To make room,
 *    one without connections is closed, or else one whose connections are all idle and have no state.
 * 5. A volume is not closed as idle, or to make room, while it could not be opened again: reads need three
 *    storage nodes, but a takeover needs four.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { Engine } from '../engine/api.ts';
import type { AdministeredLog, VolumeLog } from '../log/volume-log.ts';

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

interface VolumeRegistryOptions {
  /**
   * Takes the volume over and starts its engine. Rejects with errors such as VOLUME_NOT_FOUND, VOLUME_HELD,
   * NO_QUORUM and DATA_AT_RISK. It must call `onEnded` when the engine fails or the epoch ends.
   */
  readonly open: (name: string, onEnded: OnEnded) => Promise<OpenedVolume>;
  /** Each open volume holds an engine worker and a page cache. */
  readonly maxOpenVolumes: number;
  /** Returns true if the volume could be reopened (invariant 5). The default is always true. */
  readonly canReopen?: (volume: OpenedVolume) => boolean;
  readonly logger: Logger;
}

interface OpenEntry<T extends OpenedPast> {
  readonly opening: Promise<T>;
  opened: T | null;
  lastUsed: number;
  timesRequested: number;
  /** The number of uses that do not show up as connections. */
  holds: number;
  /** True if every use of this point in time has been brief, so that none needs it after its release. */
  isBrief: boolean;
  /** True if the last idle check found the entry unused. */
  wasIdle: boolean;
  /** The statement count and time at the last idle check that found activity. */
  activity: { readonly statements: number; readonly atMs: number } | null;
}

type Entries<T extends OpenedPast> = Map<string, OpenEntry<T>>;

export class VolumeRegistry {
  readonly #options: VolumeRegistryOptions;
  readonly #volumes: Entries<OpenedVolume> = new Map();
  readonly #pointsInTime: Entries<OpenedPast> = new Map();
  /** The closes in progress. Reopening an entry waits until its close has finished. */
  readonly #closing = new Map<string, Promise<void>>();
  /** Volumes that an operation is going to write to, with the number of such operations. */
  readonly #kept = new Map<string, number>();
  #uses = 0;
  #isClosed = false;

  constructor(options: VolumeRegistryOptions) {
    this.#options = options;
  }

  /** Returns the volume, and opens it first if necessary. */
  async get(name: string): Promise<OpenedVolume> {
    return (await this.enter(name, (onEnded) => this.#options.open(name, onEnded))).opening;
  }

  /**
   * Registers an opening by `open` unless the volume has one, and resolves once other callers would share it.
   */
  enter(
    name: string,
    open: (onEnded: OnEnded) => Promise<OpenedVolume>,
  ): Promise<{ readonly opening: Promise<OpenedVolume> }> {
    return this.#use(this.#volumes, name, 0, open);
  }

  /**
   * Returns the point in time with this key, and opens it with `open` if necessary. It stays open at least
   * until it is released. If all its uses are brief, it is closed then, which frees its thread for the next one.
   */
  async holdPast(
    key: string,
    open: (onEnded: OnEnded) => Promise<OpenedPast>,
    isBrief = false,
  ): Promise<{ readonly past: OpenedPast; readonly release: () => void }> {
    const entry = await this.#use(this.#pointsInTime, key, 1, open);
    entry.isBrief &&= isBrief;
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      entry.holds -= 1;
      if (entry.isBrief && this.#pointsInTime.get(key) === entry && isUnused(entry))
        this.#startClosing(this.#pointsInTime, key, entry);
    };
    try {
      return { past: await entry.opening, release };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** While `work` runs, the volume is not closed as idle or to make room. This does not open it. */
  async keepOpen<T>(name: string, work: () => Promise<T>): Promise<T> {
    this.#kept.set(name, (this.#kept.get(name) ?? 0) + 1);
    try {
      return await work();
    } finally {
      const left = (this.#kept.get(name) ?? 1) - 1;
      if (left === 0) this.#kept.delete(name);
      else this.#kept.set(name, left);
    }
  }

  /** The volume, if it is open or being opened. */
  peek(name: string): Promise<OpenedVolume> | null {
    const entry = this.#volumes.get(name);
    if (entry === undefined) return null;
    entry.timesRequested += 1;
    return entry.opening;
  }

  /** Returns true if the volume is unused and only the caller that opened it has requested it. */
  isRequestedOnce(opened: OpenedVolume): boolean {
    const entry = this.#volumes.get(opened.name);
    return entry?.opened === opened && entry.timesRequested === 1 && isUnused(entry);
  }

  /**
   * Closes the volume even if it is in use, and replaces it with the result of `open`. New requests wait for
   * the replacement. An opening in progress is completed first.
   */
  async replace(
    name: string,
    reason: TidemarkError,
    open: (onEnded: OnEnded) => Promise<OpenedVolume>,
  ): Promise<OpenedVolume> {
    let entry: OpenEntry<OpenedVolume> | null = null;
    await this.end(name, reason, () => {
      entry = this.#enter(this.#volumes, name, open);
    });
    return (entry as OpenEntry<OpenedVolume> | null)?.opening ?? this.get(name);
  }

  /** Closes the volume even if it is in use. `then` runs before any other caller can reopen it. */
  async end(name: string, reason: TidemarkError, then: () => void = () => undefined): Promise<void> {
    for (let entry = this.#volumes.get(name); entry?.opened === null; entry = this.#volumes.get(name))
      await entry.opening.catch(() => undefined);
    if (this.#isClosed) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
    const entry = this.#volumes.get(name);
    if (entry !== undefined) this.#startClosing(this.#volumes, name, entry, reason);
    const closing = this.#closing.get(name);
    then();
    await closing;
  }

  /** Returns the volumes that have finished opening. */
  opened(): readonly OpenedVolume[] {
    return fullyOpen(this.#volumes);
  }

  /** Returns the names of the volumes that are open or being opened. */
  names(): readonly string[] {
    return [...this.#volumes.keys()];
  }

  /** Returns the points in time that have finished opening. */
  openPointsInTime(): readonly OpenedPast[] {
    return fullyOpen(this.#pointsInTime);
  }

  /** Returns the volumes that are safe to close and have run no statement since `sinceMs`. */
  idleSince(sinceMs: number, nowMs: number): readonly string[] {
    const idle: string[] = [];
    for (const [name, entry] of this.#volumes) {
      const { opened, activity } = entry;
      if (opened === null) continue;
      const { statements } = opened.engine.status();
      if (activity === null || activity.statements !== statements || !opened.engine.isAtRest) {
        entry.activity = { statements, atMs: nowMs };
      } else if (activity.atMs <= sinceMs && this.#mayClose(opened)) {
        idle.push(name);
      }
    }
    return idle;
  }

  /** Closes the points in time that were already idle at the previous call. Called periodically. */
  closeIdlePointsInTime(): void {
    for (const [key, entry] of [...this.#pointsInTime]) {
      const isIdle = isUnused(entry);
      if (isIdle && entry.wasIdle) this.#startClosing(this.#pointsInTime, key, entry);
      else entry.wasIdle = isIdle;
    }
  }

  /** Closes the points in time whose keys start with `prefix`. Their connections fail with `reason`. */
  async endPointsInTime(prefix: string, reason: TidemarkError): Promise<void> {
    const entries = [...this.#pointsInTime].filter(([key]) => key.startsWith(prefix));
    await Promise.all(
      entries.map(async ([key, entry]) => {
        await entry.opening.catch(() => undefined);
        this.#startClosing(this.#pointsInTime, key, entry, reason);
        await this.#closing.get(key);
      }),
    );
  }

  /**
   * Waits a bounded time for submitted commits to become durable, releases leases, and stops every engine.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    const entries = [...this.#pointsInTime.values(), ...this.#volumes.values()];
    this.#pointsInTime.clear();
    this.#volumes.clear();
    const results = await Promise.allSettled(entries.map(({ opening }) => opening));
    await Promise.allSettled([
      ...results.map((result) => (result.status === 'fulfilled' ? shut(result.value) : null)),
      ...this.#closing.values(),
    ]);
  }

  async #use<T extends OpenedPast>(
    entries: Entries<T>,
    key: string,
    holds: number,
    open: (onEnded: OnEnded) => Promise<T>,
  ): Promise<OpenEntry<T>> {
    if (this.#isClosed) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
    if (!entries.has(key)) await this.#makeRoom();
    let entry = entries.get(key);
    if (entry === undefined) entry = this.#enter(entries, key, open);
    entry.lastUsed = ++this.#uses;
    entry.timesRequested += 1;
    entry.wasIdle = false;
    // The caller is about to use it.
    entry.activity = null;
    entry.holds += holds;
    return entry;
  }

  #enter<T extends OpenedPast>(
    entries: Entries<T>,
    key: string,
    open: (onEnded: OnEnded) => Promise<T>,
  ): OpenEntry<T> {
    let ended: Error | null = null;
    const onEnded = (reason: Error): void => {
      ended = reason;
      if (entry.opened !== null) this.#onEnded(entries, key, entry, reason);
    };
    const opening = (async () => {
      await this.#closing.get(key);
      return open(onEnded);
    })();
    const entry: OpenEntry<T> = {
      opening,
      opened: null,
      lastUsed: 0,
      timesRequested: 0,
      holds: 0,
      isBrief: true,
      wasIdle: false,
      activity: null,
    };
    entries.set(key, entry);
    opening.then(
      (opened) => {
        entry.opened = opened;
        if (ended !== null) this.#onEnded(entries, key, entry, ended);
      },
      () => forget(entries, key, entry),
    );
    return entry;
  }

  async #makeRoom(): Promise<void> {
    while (this.#volumes.size + this.#pointsInTime.size >= this.#options.maxOpenVolumes) {
      const closing = this.#evict(isUnused) ?? this.#evict(isAtRest, evicted);
      if (closing === null) {
        throw new TidemarkError(
          'OVERLOADED',
          `${this.#volumes.size} volumes and ${this.#pointsInTime.size} points in time are open and in use on this compute node`,
          {
            nextStep: 'Close connections to unused volumes, or raise --max-open-volumes.',
          },
        );
      }
      await closing;
    }
  }

  /** Closes the least recently used entry that satisfies `isIdle`. Returns null if there is none. */
  #evict(
    isIdle: (entry: OpenEntry<OpenedPast>) => boolean,
    reason?: () => TidemarkError,
  ): Promise<void> | null {
    const volume = longestIdle(this.#volumes, (entry) => isIdle(entry) && this.#mayClose(entry.opened));
    const past = longestIdle(this.#pointsInTime, isIdle);
    const isPast = past !== null && past.entry.lastUsed < (volume?.entry.lastUsed ?? Number.MAX_VALUE);
    const chosen = isPast ? past : volume;
    if (chosen === null) return null;
    this.#startClosing<OpenedPast>(
      isPast ? this.#pointsInTime : this.#volumes,
      chosen.key,
      chosen.entry,
      reason?.(),
    );
    return this.#closing.get(chosen.key) ?? Promise.resolve();
  }

  #mayClose(volume: OpenedVolume | null): boolean {
    return volume !== null && !this.#kept.has(volume.name) && (this.#options.canReopen?.(volume) ?? true);
  }

  #onEnded<T extends OpenedPast>(entries: Entries<T>, key: string, entry: OpenEntry<T>, reason: Error): void {
    if (entries.get(key) !== entry) return;
    const isDeposed = isTidemarkError(reason, 'DEPOSED') || isTidemarkError(reason, 'VOLUME_DROPPED');
    const log = (level: 'info' | 'warn' | 'error', what: string): void =>
      this.#options.logger.log(level, `${what}; the volume reopens on its next use`, {
        volume: key,
        error: reason,
      });
    if (!isDeposed) log('error', 'the SQL engine of a volume crashed');
    // A read replica ends whenever its primary closes the volume, which is routine.
    else if (this.#pointsInTime.has(key)) log('info', 'a read replica or a point in time has closed');
    else log('warn', 'this compute node is no longer the primary of a volume');
    this.#startClosing(entries, key, entry);
  }

  /** Removes the entry immediately, even if it is in use, and closes it in the background. */
  #startClosing<T extends OpenedPast>(
    entries: Entries<T>,
    key: string,
    entry: OpenEntry<T>,
    reason?: TidemarkError,
  ): void {
    forget(entries, key, entry);
    const { opened } = entry;
    if (opened === null) return;
    const closing = shut(opened, reason)
      .catch((error: unknown) =>
        this.#options.logger.log('error', 'closing a volume failed', { volume: key, error }),
      )
      .finally(() => this.#closing.delete(key));
    this.#closing.set(key, closing);
  }
}

function fullyOpen<T extends OpenedPast>(entries: Entries<T>): readonly T[] {
  return [...entries.values()].flatMap(({ opened }) => (opened === null ? [] : [opened]));
}

function isUnused({ opened, holds }: OpenEntry<OpenedPast>): boolean {
  if (opened === null || holds > 0) return false;
  const { connections, transfers } = opened.engine.status();
  return connections === 0 && transfers === 0;
}

function isAtRest({ opened, holds }: OpenEntry<OpenedPast>): boolean {
  return opened !== null && holds === 0 && opened.engine.isAtRest;
}

/** DEPOSED makes an idle connection reopen the volume with its next statement. */
function evicted(): TidemarkError {
  return new TidemarkError(
    'DEPOSED',
    'the volume was closed so that another could be opened (--max-open-volumes)',
    {
      nextStep: 'Retry the request; the volume reopens automatically.',
    },
  );
}

function longestIdle<T extends OpenedPast>(
  entries: Entries<T>,
  isIdle: (entry: OpenEntry<T>) => boolean,
): { readonly key: string; readonly entry: OpenEntry<T> } | null {
  let idle: { readonly key: string; readonly entry: OpenEntry<T> } | null = null;
  for (const [key, entry] of entries) {
    if (entry.lastUsed < (idle?.entry.lastUsed ?? Number.MAX_VALUE) && isIdle(entry)) idle = { key, entry };
  }
  return idle;
}

function forget<T extends OpenedPast>(entries: Entries<T>, key: string, entry: OpenEntry<T>): void {
  if (entries.get(key) === entry) entries.delete(key);
}

async function shut(opened: OpenedPast, reason?: TidemarkError): Promise<void> {
  await opened.engine.close(reason);
  await opened.log.close();
}
