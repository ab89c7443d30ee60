/**
 * A simulated storage node: the real core, driver, journal and store writer over simulated disks, network,
 * clock and timers. An incarnation ends with a kill (the operating system keeps its data), a power cut
 * (unsynced data may be lost) or a fatal error. The next incarnation starts from what is on the disks.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { nodeSnappy } from '../../../src/adapters/snappy.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { KvOp } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { ExtentLimits } from '../../../storage-node/adapters/extents/parts.ts';
import type { StorageNodeCore } from '../../../storage-node/core/node.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { assembleNode } from '../../../storage-node/driver/assemble.ts';
import { DividedStore } from '../../../storage-node/driver/divided-store.ts';
import { ExtentDirectory, MemoryExtentDisk } from '../../support/storage/memory-extent-disk.ts';
import { isWhole } from '../checks/extents.ts';
import { DiskState } from '../disk/disk-state.ts';
import { JournalFiles, SimJournalDisk } from '../disk/journal-disk.ts';
import { afterDelay, KvFiles, SimKv } from '../disk/kv.ts';
import { checkedTick } from '../checks/sleep.ts';
import type { Durability } from '../checks/durability.ts';
import { type Dial, SimClient, type Host, type Tap } from '../world/client.ts';
import type { Links } from '../world/links.ts';
import { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import { SimServer } from '../world/server.ts';
import type { World } from '../world/world.ts';
import { simLogger } from './logger.ts';

export const LEASE_TERM_MS = 500;
const RING_BYTES = 256 * 1024;
/** The limits are small, so that everything that they trigger happens within seconds. */
const CORE_LIMITS: Partial<CoreLimits> = {
  roundAgeMs: 300,
  roundRecords: 40,
  chainRecords: 6,
  storedChainRecords: 20,
  pageCacheBytes: 8 * 4_096,
  keptImageDeltaBytes: 2_048,
  maxInventoryEntries: 16,
  collectIntervalMs: 700,
  collectBatch: 16,
  cachedRounds: 8,
  flushAfterRuns: 1,
  flushAfterLogBytes: 1_000,
  scrubIntervalMs: 3_000,
  scrubStepMs: 60,
  bulkRecords: 2,
  mapRecords: 1,
};
const EXTENT_LIMITS: ExtentLimits = {
  extentBytes: 150,
  fileBytes: 12_000,
  mapRows: 60,
  cachedMapBytes: 2_000,
  deadBytes: 1_024,
};
const HALF_FULL = { totalBytes: 1e9, freeBytes: 5e8 };
const COLLECTION_INTERVAL_MS = 600;
/** The time that a process manager takes to restart the node. */
const RESTART_AFTER_FATAL_MS = 700;

export interface StorageNodeOptions {
  readonly world: World;
  readonly links: Links;
  readonly config: ClusterNode;
  readonly nodes: readonly ClusterNode[];
  /** The machine's name, if it is not the node's id. */
  readonly machine?: string;
  readonly hostOf: (node: NodeId, caller: SimProcess) => Host;
  readonly dial?: Dial | undefined;
  readonly tap: Tap;
  readonly durability: Durability;
  readonly slowestDisk: number;
  readonly limits: Partial<CoreLimits>;
  /** Called for every response that the node sends. */
  readonly onExchange: (node: NodeId, request: IncomingRequest, reply: OutgoingReply) => void;
  /** Called after every step of the core. */
  readonly onStep: (node: SimStorageNode) => void;
}

/** A machine's persistent state. */
export interface DiskImage {
  readonly journal: JournalFiles;
  /** The page store and the log store. In a power cut, each may lose what it has not synced. */
  readonly stores: readonly [KvFiles, KvFiles];
  readonly extents: ExtentDirectory;
}

export class SimStorageNode implements Host {
  readonly nodeId: NodeId;
  readonly az: string;
  readonly process: SimProcess;
  readonly disk: DiskState;
  /** The node with the address of its next start. */
  config: ClusterNode;
  files: DiskImage;
  server: SimServer | null = null;
  core: StorageNodeCore | null = null;
  /** True once another machine votes under this id. The checks then count no vote of this one. */
  isReplaced = false;
  /** If set, the next start has this list, and reaches other nodes only once it has learned their addresses. */
  listed: readonly ClusterNode[] | null = null;
  /** True if the node starts with `--join`, which has fetched `listed`. */
  hasJoined = false;
  /** Returns the size and the use of a disk that is not nearly full. */
  space = (): { readonly totalBytes: number; readonly freeBytes: number } => HALF_FULL;
  /** Called when the process is about to end by itself. */
  onExit: (error: Error) => void = () => {};
  readonly #options: StorageNodeOptions;
  readonly #chance: Chance;
  readonly #usualSlowness: number;
  #closeJournal: (() => Promise<void>) | null = null;

  constructor(options: StorageNodeOptions) {
    const { world, config } = options;
    this.#options = options;
    this.config = config;
    this.nodeId = config.nodeId;
    this.az = config.az;
    this.process = new SimProcess(world, options.machine ?? config.nodeId);
    this.disk = new DiskState(world);
    this.#chance = world.chance(`node ${this.process.name}`);
    this.disk.slowness = this.#chance.between(1, options.slowestDisk);
    this.#usualSlowness = this.disk.slowness;
    this.files = this.#blankDisks();
    options.links.watch(this.process);
  }

  /** Returns an empty machine with the same id. */
  twin(): SimStorageNode {
    return new SimStorageNode({ ...this.#options, machine: `${this.nodeId} (new)` });
  }

  #blankDisks(): DiskImage {
    return {
      journal: new JournalFiles(RING_BYTES),
      stores: [new KvFiles(), new KvFiles()],
      extents: new ExtentDirectory(),
    };
  }

  /** True if the disk is no slower than it was initially, and does not fail writes. */
  get isDiskWell(): boolean {
    return this.disk.slowness <= this.#usualSlowness * 1.001 && !this.disk.failsWrites;
  }

  start(): void {
    if (this.process.isUp) return;
    const { world } = this.#options;
    const incarnation = this.process.begin();
    world.note(this.process.name, () => 'starts');
    this.process.later(1, 'start', () => {
      this.#assemble().catch((error: unknown) => {
        if (!incarnation.isOver) this.#onFatal(error as Error);
      });
    });
  }

  /** Simulates SIGKILL: data that the operating system already has is kept. */
  kill(): void {
    this.#end('killed');
  }

  /** Stops the node after a checkpoint, so that its next start finds no damage in the ring. */
  async stop(): Promise<void> {
    await this.#closeJournal?.();
    this.#end('stopped');
  }

  cutPower(): void {
    this.#end('power cut');
    const { journal, stores, extents } = this.files;
    journal.losePower();
    extents.losePower(() => this.#chance.next());
    for (const store of stores) store.losePower(this.#chance.below(store.unsynced.length + 1));
  }

  /** Copies the disks as a later start would find them. */
  image(): DiskImage {
    const { journal, stores } = this.files;
    const copies = [stores[0].copy(), stores[1].copy()] as const;
    for (const store of copies) store.losePower(this.#chance.below(store.unsynced.length + 1));
    const extents = this.files.extents.copy();
    extents.tear(() => this.#chance.next());
    return { journal: journal.copy(), stores: copies, extents };
  }

  /** Kills the node and replaces its disks with `image`, or with blank disks if `image` is null. */
  replaceDisks(image: DiskImage | null): void {
    this.kill();
    this.files = image ?? this.#blankDisks();
  }

  #end(how: string): void {
    if (!this.process.isUp) return;
    this.#options.world.note(this.process.name, () => how);
    // A write that survived whole was never acknowledged, but a later incarnation finds it and counts it.
    const whole = this.files.journal.tear(this.#chance);
    if (whole !== null) this.#options.durability.onEntrySynced(this.nodeId, whole, this.files.extents);
    this.files.extents.tear(() => this.#chance.next());
    this.core = null;
    const { server } = this;
    this.server = null;
    this.process.end();
    server?.close();
  }

  /** Unless a fault has damaged the disk, everything to which the store points must be on it. */
  checkExtents(): void {
    const { stores, extents } = this.files;
    if (extents.isDamaged || stores.some(({ isDamaged }) => isDamaged)) return;
    const broken = stores.flatMap(({ entries }) => entries).find((entry) => !isWhole(extents, entry));
    if (broken !== undefined)
      this.#options.world.violate('extents', `${this.nodeId} points to bytes that are not on its disk`);
  }

  async #assemble(): Promise<void> {
    const { world, dial, durability } = this.#options;
    const { config, process, disk: state, nodeId, listed } = this;
    const { links, hostOf, tap } = this.#options;
    const space = (): ReturnType<SimStorageNode['space']> => this.space();
    const chance = this.#chance;
    const incarnation = process.incarnation;
    const { stores, extents } = this.files;
    const onDurable = (ops: readonly KvOp[]): void => durability.onStoreSynced(nodeId, ops, extents);
    this.checkExtents();
    for (const files of stores) {
      files.repair();
      // Before it serves anything, LevelDB rewrites its log into a synced table. Everything that survived a
      // kill or a power cut is therefore durable.
      files.flush(onDurable);
    }
    const [pages, log] = stores.map((files) => new SimKv({ files, process, chance, state, onDurable })) as [
      SimKv,
      SimKv,
    ];
    const store = new DividedStore(pages, log);
    const { core, driver, journal, recovery } = await assembleNode({
      node: {
        nodeId,
        az: config.az,
        peers: listed ?? this.#options.nodes,
        leaseTermMs: LEASE_TERM_MS,
        crc32: nodeCrc32,
        snappy: nodeSnappy,
        buildVersion: 'simulated',
        limits: { ...CORE_LIMITS, ...this.#options.limits },
      },
      store,
      extentDisk: new MemoryExtentDisk(extents, (what, act) =>
        afterDelay(process, state.delayMs(chance, what === 'write' ? 0.5 : 0.05), `extent-${what}`, () => {
          if (what === 'write' && state.failsWrites)
            throw new TidemarkError('IO_ERROR', 'writing an extent failed: EIO');
          return act();
        }),
      ),
      extentLimits: EXTENT_LIMITS,
      collectionIntervalMs: COLLECTION_INTERVAL_MS,
      // The gauges below say how full the disk is.
      readSpace: async () => ({ freeBytes: 1e9, totalBytes: 1e9 }),
      random: chance,
      journalDisk: new SimJournalDisk({
        files: this.files.journal,
        process,
        chance,
        state,
        onDurable: (entry) => durability.onEntrySynced(nodeId, entry, extents),
      }),
      gauges: {
        address: config.address,
        diskBytes: 0,
        memoryBytes: 0,
        journalWrites: { count: 0, micros: 0 },
        get diskHungMs() {
          return state.hungMs;
        },
        get disk() {
          const { totalBytes, freeBytes } = space();
          const neededBytes = totalBytes / 10;
          const free = state.isNearlyFull ? neededBytes / 2 : freeBytes;
          return { path: '/data', totalBytes, neededBytes, freeBytes: free };
        },
        get freeSpace() {
          return state.isNearlyFull ? 'short' : 'enough';
        },
        noteWritten: () => undefined,
      },
      hasJoined: this.hasJoined,
      connect: (node) =>
        dial?.(node, process) ??
        new SimClient({
          nodeId: node.nodeId,
          caller: process,
          host: () => hostOf(node.nodeId, process),
          links,
          tap,
        }),
      crc32: nodeCrc32,
      clock: process,
      timers: process,
      logger: simLogger(world, process.name),
      onFatal: (error) => this.#onFatal(error),
      onStoreFault: (error) => this.#onFatal(error),
      storeFaults: {
        findings: stores.flatMap(({ suspectRanges }) =>
          suspectRanges.map(() => 'a table of the store was damaged'),
        ),
        suspectRanges: stores.flatMap(({ suspectRanges }) => suspectRanges),
        settle: () => {
          for (const files of stores) files.suspectRanges = [];
        },
      },
    });
    if (incarnation?.isOver !== false) return;
    for (const finding of recovery.findings) world.note(nodeId, () => `finds: ${finding}`);
    const step = core.step.bind(core);
    core.step = (event, now) => {
      const run = () => step(event, now);
      const effects = event.kind === 'tick' ? checkedTick(world, core, run) : run();
      this.#options.onStep(this);
      return effects;
    };
    this.core = core;
    this.#closeJournal = () => {
      driver.stop();
      return journal.close();
    };
    const server = new SimServer(driver, (request, reply) => {
      if (this.isReplaced) return;
      try {
        this.#options.onExchange(nodeId, request, reply);
      } catch (error) {
        // The driver would take a check's exception for damaged data, and only restart the node.
        world.fail(`checking a response of ${nodeId}`, error);
      }
    });
    this.server = server;
    driver.serve(server);
    driver.start(recovery, chance.id(12));
  }

  /** After a disk or data error, the process ends and is restarted. Any other error is a bug. */
  #onFatal(error: Error): void {
    const { world } = this.#options;
    world.note(this.process.name, () => `fatal: ${error.message}`);
    this.onExit(error);
    if (error.name === 'AssertionError' || !('code' in error))
      world.fail(`storage node ${this.nodeId}`, error);
    // Defer the kill: this runs in the middle of a step, which must finish in a live incarnation.
    world.after(0, this.process.incarnation, 'fatal', () => {
      this.kill();
      world.after(RESTART_AFTER_FATAL_MS, null, 'restart', () => this.start());
    });
  }
}
