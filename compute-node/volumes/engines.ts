/**
 * Starts the SQL engines for the volumes and read-only points in time that are open on this node. Each engine
 * runs in its own thread.
 */
import { MIB } from '../../src/base/limits.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { deploymentOf } from '../../src/register/deployment.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import { sqlSettingsOf } from '../../src/register/settings.ts';
import type { SettingsValue } from '../../src/register/values.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import type { Engine, EngineLimits } from '../engine/api.ts';
import type { CacheFile } from '../engine/cache/cache-file.ts';
import { type OpenEngineOptions, openEngine } from '../engine/engine.ts';
import { EngineWorkers } from '../engine/engine-workers.ts';
import type { ModelProvider } from '../engine/model-calls.ts';
import type { StatementMeter } from '../engine/statement-use.ts';
import { READONLY_REASON } from '../log/read/io/past-log.ts';
import { changesOf } from '../log/replica/feed.ts';
import type { ReplicaLog, ReplicaStart } from '../log/replica/io/replica-log.ts';
import type { AdministeredLog, VolumeLog } from '../log/volume-log.ts';
import type { OnEnded } from './registry.ts';

type OnMode = (mode: VolumeMode) => void;

/** The engine operations that OpenVolumes needs. */
export interface Engines {
  /** Resolves once the next `count` engines can be opened without waiting for a thread. */
  whenReady(count?: 1 | 2): Promise<void>;
  /**
   * Prepares an engine while the log is being opened, and calls `onMode` if the volume has a mode. Rejects if
   * opening the log fails.
   */
  open(log: Promise<AdministeredLog>, onEnded: OnEnded, onMode?: OnMode): Promise<Engine>;
  /** Opens a read-only engine for a point in time. */
  openPast(log: VolumeLog, onEnded: OnEnded): Promise<Engine>;
  /** Opens a read-only engine for a read replica. */
  openReplica(log: ReplicaLog, onEnded: OnEnded): Promise<Engine>;
}

export interface SqlEnginesOptions {
  /** The URL of the built engine worker. */
  readonly workerUrl: URL;
  readonly limits: EngineLimits;
  readonly settings: VolumeDirectory['settings'];
  readonly level: VolumeDirectory['level'];
  readonly models?: ModelProvider | undefined;
  /** Returns the cache file for an engine that opens now. `current` returns the volume's durable state. */
  readonly cacheFileOf?: (volume: VolumeId, current: () => ReplicaStart) => CacheFile | null;
  /** Returns the statement meter of a volume or point in time. If absent, statements are not measured. */
  readonly meterOf?: (volume: string) => StatementMeter;
}

const REPLICA_REASON = "the volume's primary is another compute node";
const SECONDARY_REASON = 'the volume is a copy in a secondary region';
/** Points in time get a smaller cache, because there can be many and they are used briefly. */
const PAST_PAGE_CACHE_BYTES = 64 * MIB;

export class SqlEngines implements Engines {
  readonly #options: SqlEnginesOptions;
  readonly #workers: EngineWorkers;

  constructor(options: SqlEnginesOptions) {
    this.#options = options;
    this.#workers = new EngineWorkers(options.workerUrl);
  }

  /** The number of spare threads that are ready or starting. */
  get spares(): number {
    return this.#workers.spares;
  }

  whenReady(count?: 1 | 2): Promise<void> {
    return this.#workers.whenReady(count);
  }

  async open(log: Promise<AdministeredLog>, onEnded: OnEnded, onMode?: OnMode): Promise<Engine> {
    const worker = this.#workers.take(log);
    let volume: AdministeredLog;
    let settings: SettingsValue;
    try {
      volume = await log;
      settings = await this.#options.settings.read(volume.volume);
    } catch (error) {
      this.#workers.giveBack(worker);
      throw error;
    }
    const { mode } = settings;
    if (mode !== undefined) onMode?.(mode);
    const asCopy = mode?.kind === 'secondary' && {
      others: changesOf(volume),
      readonlyReason: SECONDARY_REASON,
    };
    const cacheFile = this.#options.cacheFileOf?.(volume.volume, () => stateOf(volume));
    return this.#open(
      { volume, worker, limits: this.#options.limits, cacheFile, onEnded, ...asCopy },
      settings,
    );
  }

  openPast(volume: VolumeLog, onEnded: OnEnded): Promise<Engine> {
    const { limits } = this.#options;
    const pageCacheBytes = Math.min(limits.pageCacheBytes, PAST_PAGE_CACHE_BYTES);
    return this.#open({
      volume,
      worker: this.#workers.take(),
      limits: { ...limits, pageCacheBytes },
      onEnded,
      readonlyReason: READONLY_REASON,
    });
  }

  openReplica(volume: ReplicaLog, onEnded: OnEnded): Promise<Engine> {
    return this.#open({
      volume,
      others: volume,
      worker: this.#workers.take(),
      limits: this.#options.limits,
      cacheFile: this.#options.cacheFileOf?.(volume.volume, () => volume.state),
      onEnded,
      readonlyReason: REPLICA_REASON,
    });
  }

  /** Resolves when all threads have ended. */
  close(): Promise<void> {
    return this.#workers.close();
  }

  /**
   * Opens an engine with the volume's settings. They are read only after this node has won the epoch, so a
   * node that changes them later finds this primary and notifies it (timelines/settings.ts).
   */
  async #open(
    options: Omit<OpenEngineOptions, 'workerUrl' | 'takeReader' | 'onWorkerFree'>,
    known?: SettingsValue,
  ): Promise<Engine> {
    const { meterOf } = this.#options;
    const opening = openEngine({
      ...options,
      ...(meterOf === undefined ? {} : { meter: meterOf(options.volume.name) }),
      workerUrl: this.#options.workerUrl,
      level: this.#options.level,
      models: this.#options.models,
      takeReader: (isFirst) => this.#workers.takeReader(isFirst),
      onWorkerFree: (free) => this.#workers.retire(free),
    });
    try {
      const settings = known ?? this.#options.settings.read(options.volume.volume);
      const [engine, stored] = await Promise.all([opening, settings]);
      engine.applySettings(sqlSettingsOf(stored));
      if (deploymentOf(stored.mode)?.role === 'live') engine.recordFates(true);
      return engine;
    } catch (error) {
      const engine = await opening.catch(() => null);
      await engine?.close();
      throw error;
    }
  }
}

function stateOf({ vdl, past }: AdministeredLog): ReplicaStart {
  const { manifest } = past;
  return { manifest, vdl, requiredScls: manifest.pgs.map(({ pg }) => past.requiredScl(pg, vdl)) };
}
