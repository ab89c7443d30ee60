/**
 * Volumes and moments of them, open on this compute node: taken over when somebody asks for one, each with
 * its log and an SQL engine; closed; and taken back in place.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import type { Crc32 } from '../../src/base/crc32.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Clock, Random, Timer, Timers } from '../../src/env/env.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { QuorumSet } from '../../src/quorum/quorum-set.ts';
import { leftBehind } from '../../src/timeline/ancestry.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import { surveyVolume, type VolumeHolder } from '../cluster/io/holder.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import type { StorageLinks } from '../cluster/io/storage-links.ts';
import type { NewTerm } from '../cluster/manifests.ts';
import type { EngineConnection } from '../engine/api.ts';
import { epochOnceClosed, type TakeOverVolumeOptions, takeOverVolume } from '../log/take-over/io/run.ts';
import type { FollowedLog } from '../log/follow/io/followed-log.ts';
import type { TakenOver } from '../log/take-over/taken-over.ts';
import type { AdministeredLog, VolumeLog } from '../log/volume-log.ts';
import { finishRegisterMove } from '../log/write/io/register-mover.ts';
import { openWrittenLog } from '../log/write/io/written-log.ts';
import type { Engines } from './engines.ts';
import { LostTerms } from './lost-terms.ts';
import { type RecentClone, RecentClones } from './recent-clones.ts';
import { type OnEnded, type OpenedPast, type OpenedVolume, VolumeRegistry } from './registry.ts';

export interface OpenVolumesOptions {
  /** Of this compute node, stable over restarts. */
  readonly computeId: string;
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly links: StorageLinks;
  readonly engines: Engines;
  readonly commitTimeoutMs: number;
  /** Volumes and moments together. */
  readonly maxOpenVolumes: number;
  /** A volume in which nothing has run for so long is closed until somebody needs it. Absent: never. */
  readonly idleCloseMs?: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly crc32: Crc32;
  readonly logger: Logger;
  /** Of another compute node; absent: that cannot be told. */
  readonly hasEnded?: (holder: VolumeHolder) => Promise<boolean>;
  /** Absent: as always. The simulation takes volumes by force, too, and looks at what it got. */
  readonly takeOver?: (options: TakeOverVolumeOptions) => Promise<TakenOver>;
}

/** Who works beside the clients of every volume that is opened. */
export interface VolumeWatcher {
  /** Before anything is handed to the log. */
  onOpened(log: AdministeredLog): void;
  /** It is to stay open, however idle. */
  needs(name: string): boolean;
}

const IDLE_PASTS_INTERVAL_MS = 30_000;
const SURVEY_TIMEOUT_MS = 5_000;

export class OpenVolumes {
  readonly #options: OpenVolumesOptions;
  readonly #lostTerms: LostTerms;
  readonly #registry: VolumeRegistry;
  readonly #recentClones = new RecentClones();
  readonly #idleTimers: Timer[];
  #watcher: VolumeWatcher | null = null;

  constructor(options: OpenVolumesOptions) {
    const { maxOpenVolumes, logger, timers } = options;
    this.#options = options;
    this.#lostTerms = new LostTerms(options.clock);
    this.#registry = new VolumeRegistry({
      open: (name, onEnded) => this.#open(() => this.#takeOverByName(name), onEnded),
      maxOpenVolumes,
      canReopen: ({ log }) => hasWriteQuorum(log),
      logger,
    });
    this.#idleTimers = [timers.every(IDLE_PASTS_INTERVAL_MS, () => this.#registry.closeIdlePasts())];
    const { idleCloseMs } = options;
    if (idleCloseMs !== undefined) {
      const lookMs = Math.min(IDLE_PASTS_INTERVAL_MS, Math.ceil(idleCloseMs / 4));
      this.#idleTimers.push(timers.every(lookMs, () => this.#closeIdle(idleCloseMs)));
    }
  }

  /**
   * The volume, taken over first when it is not open here. Rejects VOLUME_NOT_FOUND, VOLUME_HELD when another
   * compute node has it, NO_QUORUM …
   */
  get(name: string): Promise<OpenedVolume> {
    return this.#registry.get(name);
  }

  /**
   * The volume is to be here as soon as its holder has let it go; resolves once whoever asks for it here waits
   * for that.
   */
  async takeFrom(name: string, holder: string): Promise<{ readonly opening: Promise<OpenedVolume> }> {
    // Until then its holder goes on serving it.
    await this.#options.engines.whenReady();
    return this.#registry.enter(name, (onEnded) =>
      this.#open(async () => this.#takeOver(await this.lookup(name), { awaits: holder }), onEnded),
    );
  }

  /** Not open here any more when this resolves. `drainMs`: for open transactions to end by themselves. */
  async release(name: string, reason: TidemarkError, drainMs: number): Promise<void> {
    const opened = await this.peek(name)?.catch(() => null);
    await opened?.engine.drain(drainMs);
    await this.#registry.end(name, reason);
  }

  /** Before the first one is opened. */
  watch(watcher: VolumeWatcher): void {
    this.#watcher = watcher;
  }

  /** For work that needs a holder. The volume is closed again unless somebody else has come for it. */
  async visit(name: string, work: () => Promise<void>): Promise<void> {
    const opened = await this.get(name);
    await work();
    if (this.#registry.isAskedForOnce(opened) && hasWriteQuorum(opened.log)) await this.#closeUnused(name);
  }

  /** While `work` runs, the volume is not closed as idle or to make room. */
  keepOpen<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#registry.keepOpen(name, work);
  }

  /** Open, or being opened: without asking anyone. */
  peek(name: string): Promise<OpenedVolume> | null {
    return this.#registry.peek(name);
  }

  opened(): readonly OpenedVolume[] {
    return this.#registry.opened();
  }

  openedPasts(): readonly OpenedPast[] {
    return this.#registry.openedPasts();
  }

  /** Rejects VOLUME_NOT_FOUND. */
  async lookup(name: string): Promise<NamedVolume> {
    const found = await this.#options.directory.lookup(name);
    if (found !== null) return found;
    throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume '${name}'`, {
      nextStep: `List volumes with 'tidemark volumes', or make it with 'tidemark volumes create ${name}'.`,
    });
  }

  /** Who heartbeats for it. */
  async holder(name: NamedVolume): Promise<VolumeHolder | null> {
    const { directory, clients, clock, timers } = this.#options;
    const { cluster } = directory;
    const deadlineMs = clock.now().monotonicMs + SURVEY_TIMEOUT_MS;
    return (await surveyVolume({ name, cluster, clients, clock, timers, deadlineMs })).holder;
  }

  /** Another compute node that has it. */
  async holderElsewhere(name: NamedVolume): Promise<VolumeHolder | null> {
    const holder = await this.holder(name);
    return holder?.computeId === this.#options.computeId ? null : holder;
  }

  /** A clone was made here: its first opening is to be a quick one. */
  noteClone(clone: RecentClone): void {
    this.#recentClones.add(clone, this.#options.clock.now().monotonicMs);
  }

  /**
   * The moment under that key, read through `makeLog` when it is not open yet; counted with the volumes, and
   * kept open at least until it is released. Rejects OVERLOADED.
   */
  holdPast(key: string, makeLog: () => VolumeLog): ReturnType<VolumeRegistry['holdPast']> {
    return this.#registry.holdPast(key, async (onEnded) => {
      const log = makeLog();
      try {
        return { name: log.name, log, engine: await this.#options.engines.openPast(log, onEnded) };
      } catch (error) {
        await log.close();
        throw error;
      }
    });
  }

  /**
   * A volume of another compute node, read here; counted with the others, and closed when nobody has read it
   * for a while. Rejects OVERLOADED, and what `follow` does.
   */
  async openFollowed(
    name: string,
    follow: () => Promise<FollowedLog>,
  ): Promise<{ readonly log: FollowedLog; readonly connect: () => Promise<EngineConnection> }> {
    const { past, release } = await this.#registry.holdPast(followerKey(name), async (onEnded) => {
      const log = await follow();
      const onFollowedEnd = (reason: Error): void =>
        onEnded(new TidemarkError('DEPOSED', 'its holder says no more of it', { cause: reason }));
      try {
        return { name, log, engine: await this.#options.engines.openFollowed(log, onFollowedEnd) };
      } catch (error) {
        await log.close();
        throw error;
      }
    });
    release();
    return { log: past.log as FollowedLog, connect: () => past.engine.connect({ readonly: true }) };
  }

  /** The volume is not open here any more when this resolves; who uses it is told the reason. */
  end(name: string, reason: TidemarkError): Promise<void> {
    return this.#registry.end(name, reason);
  }

  /** Nor are the moments whose key begins so. */
  endPasts(prefix: string, reason: TidemarkError): Promise<void> {
    return this.#registry.endPasts(prefix, reason);
  }

  /**
   * Closes the volume's head run and opens one that goes on from the target; whoever uses the volume is told
   * the reason, whoever asks for it meanwhile waits. Resolves with the end of what the volume showed before.
   * Rejects VOLUME_HELD when another compute node was faster.
   */
  async rewind(
    named: NamedVolume,
    rewindTo: NonNullable<NewTerm['rewindTo']>,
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

  /** Hardens what was handed over (bounded), gives leases back, stops every engine. */
  async close(): Promise<void> {
    for (const timer of this.#idleTimers) timer.cancel();
    await this.#registry.close();
  }

  #closeIdle(idleCloseMs: number): void {
    const nowMs = this.#options.clock.now().monotonicMs;
    for (const name of this.#registry.idleSince(nowMs - idleCloseMs, nowMs))
      if (this.#watcher?.needs(name) !== true) void this.#closeUnused(name);
  }

  #closeUnused(name: string): Promise<void> {
    // Connections that rest go on with the volume when it is open again, wherever.
    const reason = new TidemarkError(
      'DEPOSED',
      `volume '${name}' was closed: nobody had used it for a while`,
      {
        nextStep: 'Send it again: it is opened when it is used.',
      },
    );
    return this.#registry.end(name, reason).catch(() => undefined);
  }

  async #open(takeOver: () => Promise<TakenOver>, onEnded: OnEnded): Promise<OpenedVolume> {
    const opening = takeOver().then((takenOver) => this.#openLog(takenOver));
    this.#lostTerms.watch(opening);
    try {
      const engine = await this.#options.engines.open(opening, onEnded);
      const log = await opening;
      return { name: log.name, log, engine };
    } catch (error) {
      const log = await opening.catch(() => null);
      await log?.close();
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
    this.#watcher?.onOpened(log);
    void finishRegisterMove(directory, takenOver.name, log.members, logger);
    return log;
  }

  #takeOverByName(name: string): Promise<TakenOver> {
    const find = async (): Promise<NamedVolume> => {
      // The manifest may name nodes that joined a moment ago.
      const [found] = await Promise.all([this.lookup(name), this.#options.directory.view.refresh()]);
      return found;
    };
    const { monotonicMs } = this.#options.clock.now();
    return this.#recentClones.takeOver(name, monotonicMs, find, (named, ownLastEpoch) =>
      this.#takeOver(named, { ownLastEpoch }),
    );
  }

  #takeOver(
    name: NamedVolume,
    how: Pick<TakeOverVolumeOptions, 'rewindTo' | 'ownLastEpoch' | 'awaits'>,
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
      force: false,
      patienceMs: this.#lostTerms.patienceMs(name.volume),
      random,
      clock,
      timers,
      crc32,
      logger,
    });
  }
}

/** Of every protection group, as far as the writer's connections tell. */
function hasWriteQuorum(log: AdministeredLog): boolean {
  const usable = log.status().nodes.filter(({ connected, refusal }) => connected && refusal === null);
  const nodeIds = new Set(usable.map(({ nodeId }) => nodeId));
  return log.members.pgs.every((pg) => QuorumSet.of(pg).isWriteQuorum((node) => nodeIds.has(node)));
}

/** Among the moments, whose keys begin with a volume's id. */
function followerKey(name: string): string {
  return `followed ${name}`;
}
