/**
 * A simulated compute node. It runs the product's assembly (compute-node/assembly.ts) over the simulated
 * transport, with a model of the SQL engine (engine.ts).
 * Clients call `run`, and links from other compute nodes arrive at `serve`.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, type NodeId, NO_LSN, type VolumeId } from '../../../src/log/lsn.ts';
import { decodeRetention, encodeRetention } from '../../../src/register/codec.ts';
import type { ClusterNode, RetentionValue } from '../../../src/register/values.ts';
import { assembleNode, type NodeParts } from '../../../compute-node/assembly.ts';
import { Backups } from '../../../compute-node/features/backup/backups.ts';
import { NO_CREDENTIALS, SIMULATED_FEATURES } from '../../support/compute/simulated-features.ts';
import type { BackupChecks } from '../checks/backups.ts';
import { newIncarnation } from '../../../compute-node/cluster/incarnation.ts';
import {
  type NamedVolume,
  openDirectory,
  type VolumeDirectory,
} from '../../../compute-node/cluster/io/directory.ts';
import type { VolumePrimary } from '../../../compute-node/cluster/io/primary-survey.ts';
import { NodeClients } from '../../../src/adapters/node-clients.ts';
import { withCurrentVotes } from '../../../compute-node/cluster/io/votes/current-votes.ts';
import type { DeploySql } from '../../../compute-node/features/deploy/context.ts';
import type { ConnectOptions, Engine } from '../../../compute-node/engine/api.ts';
import type { GlobalDatabases } from '../../../compute-node/features/global/global-databases.ts';
import type { Regions } from '../../../compute-node/features/global/link/messages.ts';
import { changesOf } from '../../../compute-node/log/replica/feed.ts';
import type { TakenOver } from '../../../compute-node/log/take-over/taken-over.ts';
import { type TakeOverVolumeOptions, takeOverVolume } from '../../../compute-node/log/take-over/io/run.ts';
import type { ReplicaLog } from '../../../compute-node/log/replica/io/replica-log.ts';
import type { AdministeredLog, VolumeLog } from '../../../compute-node/log/volume-log.ts';
import type { NodeOperations } from '../../../compute-node/operations/nodes.ts';
import type { MembersAccess } from '../../../compute-node/operations/segment-mover.ts';
import { PeerUnreachable } from '../../../compute-node/peers/links.ts';
import type { Peer } from '../../../compute-node/peers/messages.ts';
import { SessionError } from '../../../compute-node/session/errors.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../compute-node/session/limits.ts';
import { SessionStream } from '../../../compute-node/session/session-stream.ts';
import type { BulkLoader } from '../../../compute-node/bulk-load/bulk-loader.ts';
import type { Engines } from '../../../compute-node/volumes/engines.ts';
import { sessionsOf } from '../../../compute-node/connections.ts';
import type { PrimaryAccess } from '../../../compute-node/timelines/primary-access.ts';
import type { TimelinesOnNode } from '../../../compute-node/timelines/timelines.ts';
import type { Oracle } from '../checks/oracle.ts';
import { type Dial, type Host, SimClient, type Tap } from '../world/client.ts';
import type { Links } from '../world/links.ts';
import { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';
import { dialPeer, type LinkAcceptor } from './dial.ts';
import { exchangeBetween } from './exchange.ts';
import { type EngineResult, type EngineTransaction, ModelEngine } from './engine.ts';
import { LargeCommits, SIM_SCRATCH, watchLargeMtrs } from './large-commits.ts';
import { simLogger } from './logger.ts';
import { InternalConnection, ModelConnection, type Batches, Reported } from './model-connection.ts';
import { LEASE_TERM_MS } from './storage-node.ts';
import { ClusterClock } from '../../../compute-node/cluster/io/time/cluster-clock.ts';
import { MetadataNodes } from '../../../compute-node/cluster/metadata-nodes.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';

export interface ClusterShape {
  readonly lal: number;
  readonly pgPages: number;
  readonly windowMs: number;
  readonly cachePages: number;
  readonly maxOpenVolumes: number;
  /** The number of closed runs that stay unsealed. */
  readonly keptRuns: number;
  /** The nominal size of a message between compute nodes. A peer that reads too slowly is disconnected. */
  readonly peerMessageBytes: number;
  /** The share of the transactions that take the path of large ones. */
  readonly largeCommits: number;
  /** The grace period of dropped volumes. If absent, they are not forgotten within a run. */
  readonly forgetAfterMs?: number | undefined;
  /** If absent, no repair starts by itself. */
  readonly repairAfterMs?: number | undefined;
}

export interface ComputeNodeOptions {
  readonly world: World;
  readonly links: Links;
  readonly computeId: string;
  readonly nodes: readonly ClusterNode[];
  readonly hostOf: (node: NodeId, caller: SimProcess) => Host;
  readonly dial?: Dial | undefined;
  readonly tap: Tap;
  readonly oracle: Oracle;
  readonly shape: ClusterShape;
  /** Finds the volume's primary, as the storage nodes' responses would identify it. */
  readonly primaryOf: (volume: string) => SimComputeNode | null;
  readonly computeOf: (computeId: string) => SimComputeNode;
  readonly programs: Batches;
  /** Null if the run makes no backups. */
  readonly backups: BackupChecks | null;
  /** Null unless the cluster is one of two regions. */
  readonly regionsOf: ((compute: SimComputeNode) => Regions) | null;
  /** True if this run has no faults and the volume is not dropped. */
  readonly isQuiet: (volume: VolumeId) => boolean;
}

const COMMIT_TIMEOUT_MS = 4_000;
const TAKE_OVER_TIMEOUT_MS = 8_000;
const RETRY_JOIN_MS = 300;
const OPERATOR_TIMEOUT_MS = 3_000;
const PRIMARY_TIMEOUT_MS = 6_000;
/** Short enough that clones are sometimes abandoned while they are still being created. */
const ORPHAN_AGE_MS = 1_200;
/** Most compute nodes put even the first clone into a small group. The others only join existing groups. */
const GROUP_LIMITS = [0, 0, 0, 16].map((minPins) => ({ minPins, minSamePins: 0, clonesPerGroup: 3 }));
/** Keepalives are as frequent, relative to the orphan age, as in production. */
const KEEPALIVE_MS = 200;
/**
 * Bulk loads have only a few pages here. The real two-minute timeout for a lost response would outlast the
 * time that the cluster gets to converge.
 */
const BULK_LOAD_CALL_MS = 5_000;
const URL_PREFIX = 'sim://';
/** The simulator decodes no changes, so it starts no thread. */
const NO_WORKER = new URL('sim://no-worker/');
/**
 * A primary counts as known to all nodes once it has been primary, and the network has had no faults, for
 * these durations.
 */
const PRIMARY_SETTLES_MS = 1_000;
const NETWORK_SETTLES_MS = 3_000;
/** A deposed primary must not take the volume back from its successor within this time. */
const SUCCESSOR_SPARED_MS = 900;

/** A client's stream, and the highest LSN that it has seen. */
interface ClientStream {
  readonly stream: SessionStream;
  seenLsn: Lsn;
  /** The highest LSN that the stream's current connection has seen. */
  seenByConnection: Lsn;
  tenant?: number | undefined;
}

/** Returns the node that has the volume open, or null if none has. */
export function primaryAmong(computes: readonly SimComputeNode[], volume: string): SimComputeNode | null {
  return computes.find(({ engines }) => engines.has(volume)) ?? null;
}

export class SimComputeNode implements LinkAcceptor {
  readonly computeId: string;
  readonly process: SimProcess;
  /** The id by which other processes know this node. */
  incarnation: string | null = null;
  serve: LinkAcceptor['serve'] = null;
  backups: Backups | null = null;
  /** Set before the start if the run has deployments. */
  deploySql: DeploySql | undefined;
  /** Set if the run reuses names. LSNs start again with each tenant. */
  tenantOf: (volume: VolumeId) => number | undefined = () => undefined;
  /** Set if primaries can withdraw in this run. */
  mayDepose: (primary: SimComputeNode) => boolean = () => false;
  /** The storage nodes in the configuration of the next start. */
  listed: readonly ClusterNode[];
  /** Called whenever an incarnation has joined the cluster. */
  onJoined: (parts: NodeParts) => void = () => {};
  readonly #options: ComputeNodeOptions;
  readonly #chance: Chance;
  readonly #largeCommits: LargeCommits;
  #joined: Promise<NodeParts> | null = null;
  /** This incarnation's engines by volume name, for checks and faults to inspect. */
  readonly engines = new Map<string, ModelEngine>();
  /** The clients that are waiting for a response. Their connections break when the process ends. */
  readonly callers = new Set<() => void>();
  readonly #forced = new Set<string>();
  /** When this node was deposed, by volume id, on this incarnation's clock. */
  readonly #deposedAtMs = new Map<string | null, number>();
  readonly #streams = new Map<string, ClientStream>();
  /** The engines of volumes whose primary is another node. */
  readonly replicas = new Set<ModelEngine<ReplicaLog>>();

  constructor(options: ComputeNodeOptions) {
    this.#options = options;
    this.computeId = options.computeId;
    this.listed = options.nodes;
    this.process = new SimProcess(options.world, options.computeId);
    this.#chance = options.world.chance(`compute ${options.computeId}`);
    const chance = options.world.chance(`large commits of ${options.computeId}`);
    this.#largeCommits = new LargeCommits(options.shape.largeCommits, chance, this.process);
    options.links.watch(this.process);
  }

  start(): void {
    if (this.process.isUp) return;
    this.process.begin();
    this.incarnation = newIncarnation(this.computeId, this.#chance);
    this.#options.world.note(this.computeId, () => 'starts');
    this.process.later(1, 'start', () => {
      this.#joined = this.#join();
    });
  }

  kill(): void {
    if (!this.process.isUp) return;
    this.#options.world.note(this.computeId, () => 'killed');
    this.process.end();
    this.#joined = null;
    this.incarnation = null;
    this.serve = null;
    this.backups = null;
    this.engines.clear();
    this.replicas.clear();
    this.#streams.clear();
    this.#deposedAtMs.clear();
    const waiting = [...this.callers];
    this.callers.clear();
    for (const notify of waiting) notify();
  }

  /** Runs a client's transaction. Rejects with the error that the client gets. */
  async run(volume: string, client: string, transaction: EngineTransaction): Promise<EngineResult> {
    const parts = await this.parts();
    const key = `${volume} ${client}`;
    const known = this.#streams.get(key) ?? this.#openStream(parts, volume, key);
    const reported = new Reported();
    const { isolation, minLsn } = transaction;
    const request = {
      steps: this.#options.programs.begin(transaction),
      onEvent: reported.onEvent,
      consistency: { level: isolation, minLsn: minLsn ?? NO_LSN },
    };
    try {
      const result = reported.result(await known.stream.run(request));
      const tenant = this.tenantOf(result.volume);
      if (tenant !== known.tenant)
        Object.assign(known, { tenant, seenLsn: NO_LSN, seenByConnection: NO_LSN });
      this.#checkGoesOn(known, isolation, result.lsn, key);
      return result;
    } catch (error) {
      if (!(error instanceof SessionError)) throw error;
      throw new TidemarkError('UNAVAILABLE', error.message, { cause: error });
    }
  }

  /** Called when a client's connection closes or breaks. */
  hangUp(volume: string, client: string): void {
    const key = `${volume} ${client}`;
    const known = this.#streams.get(key);
    this.#streams.delete(key);
    known?.stream.close().catch((error: unknown) => this.#options.world.fail('closing a stream', error));
  }

  #openStream(parts: NodeParts, volume: string, key: string): ClientStream {
    const stream = new SessionStream({
      connect: async () => {
        opened.seenByConnection = NO_LSN;
        return (await sessionsOf(parts, volume)).connect();
      },
      limits: DEFAULT_SESSION_LIMITS,
      timers: this.process,
      onClosed: () => {},
    });
    const opened: ClientStream = { stream, seenLsn: NO_LSN, seenByConnection: NO_LSN };
    this.#streams.set(key, opened);
    return opened;
  }

  /** Checks monotonic reads: always within a connection, and within a stream except at level `snapshot`. */
  #checkGoesOn(known: ClientStream, isolation: string, lsn: Lsn, who: string): void {
    const seen = isolation === 'snapshot' ? known.seenByConnection : known.seenLsn;
    if (lsn < seen)
      this.#options.world.violate('connection', `${who}: LSN ${lsn} (${isolation}) after LSN ${seen}`);
    if (lsn > known.seenLsn) known.seenLsn = lsn;
    if (lsn > known.seenByConnection) known.seenByConnection = lsn;
  }

  /** Creates the volume unless it exists. */
  async ensureVolume(name: string): Promise<void> {
    await (await this.parts()).catalog.ensure(name);
  }

  /**
   * Changes the retention register by compare-and-set, as an operator's command does. Returns the committed
   * value.
   */
  async changeRetention(
    name: string,
    change: (current: RetentionValue) => RetentionValue | null,
  ): Promise<RetentionValue> {
    const { directory } = (await this.parts()).context;
    const found = await directory.lookup(name);
    if (found === null) throw new TidemarkError('VOLUME_NOT_FOUND', `there is no volume '${name}'`);
    const { content } = await directory.registers.change(
      `retention/${found.volume}`,
      found.registerMembers,
      (bytes) => {
        const next = bytes === null ? null : change(decodeRetention(bytes));
        return next === null ? null : encodeRetention(next);
      },
    );
    if (content.value === null) throw new TidemarkError('CORRUPT', 'a volume without a retention value');
    return decodeRetention(content.value);
  }

  /** Forces a failover to this node, even if the primary is alive. */
  async takeByForce(name: string): Promise<void> {
    this.#forced.add(name);
    try {
      await this.#engineOf(name);
    } finally {
      this.#forced.delete(name);
    }
  }

  /** Performs a planned failover to `to`. */
  async failOver(name: string, to: SimComputeNode): Promise<void> {
    await (await this.parts()).failovers.move(name, to.computeId);
  }

  /** Drains the volume, returns the leases and closes it. */
  async release(name: string): Promise<void> {
    const engine = this.engines.get(name);
    if (engine === undefined) return;
    await engine.close();
  }

  /** Runs an operator's command on this node. Rejects with the error that the operator gets. */
  async operate(act: (operations: NodeOperations) => Promise<void>): Promise<void> {
    await act((await this.parts()).operations);
  }

  /** Returns this node's timeline operations. Rejects if the node is still starting. */
  async timelines(): Promise<TimelinesOnNode> {
    return (await this.parts()).timelines;
  }

  /** Returns this node's bulk loader. */
  async bulkLoader(): Promise<BulkLoader> {
    return (await this.parts()).bulkLoader;
  }

  async global(): Promise<GlobalDatabases> {
    return (await this.parts()).features.global;
  }

  async lookup(name: string): Promise<NamedVolume | null> {
    return (await this.parts()).context.directory.lookup(name);
  }

  /** Sends membership requests to the primary, whose admin route would serve them. */
  #membersAt({ url }: VolumePrimary, name: string): MembersAccess {
    const primary = this.#computeAt(url);
    const exchange = <Result>(act: (members: MembersAccess) => Promise<Result>): Promise<Result> =>
      primary.#respond(this, OPERATOR_TIMEOUT_MS, async () => {
        if (!primary.engines.has(name))
          throw new TidemarkError('UNAVAILABLE', `${name} is not open at ${primary.computeId}`);
        return act(await (await primary.parts()).members(name));
      });
    return {
      read: () => exchange((members) => members.read()),
      propose: (pg, six) => exchange((members) => members.propose(pg, six)),
      revert: (pg) => exchange((members) => members.revert(pg)),
      moveRegisters: (six) => exchange((members) => members.moveRegisters(six)),
    };
  }

  #respond<Result>(asker: SimComputeNode, timeoutMs: number, act: () => Promise<Result>): Promise<Result> {
    const { links } = this.#options;
    return exchangeBetween({ links, asker: asker.process, asked: this.process, timeoutMs }, act);
  }

  /** Rejects if the node is still starting. */
  async parts(): Promise<NodeParts> {
    if (this.#joined === null) throw new TidemarkError('UNAVAILABLE', 'the compute node is starting');
    return this.#joined;
  }

  async #engineOf(name: string): Promise<ModelEngine> {
    const { volumes } = await this.parts();
    const opened = await volumes.get(name);
    const engine = this.engines.get(name);
    if (engine === undefined || engine.volume !== opened.log)
      throw new TidemarkError('UNAVAILABLE', `volume ${name} is being closed`);
    return engine;
  }

  async #join(): Promise<NodeParts> {
    const { world, hostOf, dial, links, tap, shape, backups } = this.#options;
    const { process: self, computeId, listed: nodes } = this;
    const logger = simLogger(world, computeId);
    const metadata = new MetadataNodes(nodes);
    const connect = (node: ClusterNode): StorageNodeClient =>
      dial?.(node, self) ??
      new SimClient({ nodeId: node.nodeId, caller: self, host: () => hostOf(node.nodeId, self), links, tap });
    const known = new NodeClients(withCurrentVotes(connect, { timers: self, logger }), nodes, {
      timers: self,
      logger,
      who: `compute node ${computeId}`,
    });
    const { clients } = known;
    const clock = new ClusterClock({
      ...{ machine: self, timers: self, computeId, voters: metadata, logger },
      clients: dial === undefined ? this.#clockClients(metadata) : clients,
    });
    const confirming = dial === undefined ? this.#confirm(clock) : null;
    const environment = { clock, timers: self, random: this.#chance, crc32: nodeCrc32, logger };
    metadata.onNodes((found) => known.learn(found));
    const settings = { lal: shape.lal, leaseTermMs: LEASE_TERM_MS, defaultPgPages: shape.pgPages };
    let directory: VolumeDirectory | null = null;
    while (directory === null) {
      try {
        directory = await openDirectory({ ...environment, clients, nodes, metadata, settings });
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        world.note(computeId, () => `cannot join yet: ${error.message}`);
        await new Promise<void>((resolve) => self.after(RETRY_JOIN_MS, resolve));
        if (dial === undefined) continue;
        // The real process exits, and so forgets the addresses that it has learned.
        clock.close();
        known.close();
        return this.#join();
      }
    }
    if (confirming === null) known.learn(directory.cluster);
    await (confirming ?? this.#confirm(clock));
    const parts = assembleNode({
      incarnation: this.#incarnation,
      settings: {
        ...shape,
        advertiseUrl: URL_PREFIX + computeId,
        commitTimeoutMs: COMMIT_TIMEOUT_MS,
        regions: this.#options.regionsOf?.(this),
        deploySql: this.deploySql,
        startBackups:
          backups === null
            ? undefined
            : (node) =>
                new Backups({ ...node, ...backups.contextOf(self, clients, clock), isIncluded: () => true }),
      },
      features: SIMULATED_FEATURES,
      environment,
      directory,
      transports: {
        nodes: known,
        connect,
        dial: (peer) => this.#dial(peer),
        primaries: this.#otherNodes(),
        remoteMembers: (primary, name) => this.#membersAt(primary, name),
        credentials: NO_CREDENTIALS,
      },
      sql: {
        engines: this.#modelEngines(directory),
        scratch: SIM_SCRATCH,
        // Two images exceed this, and most deltas do not.
        transactionMemoryBytes: shape.largeCommits > 0 ? 5_000 : Number.POSITIVE_INFINITY,
        workerUrl: NO_WORKER,
      },
      tuning: {
        volumes: { takeOver: (options) => this.#takeOver(options) },
        timelines: {
          orphanAgeMs: ORPHAN_AGE_MS,
          groupLimits: world.chance(`groups of ${computeId}`).pick(GROUP_LIMITS),
        },
        forgetAfterMs: shape.forgetAfterMs,
        bulkLoads: { maxCallMs: BULK_LOAD_CALL_MS, keepaliveMs: KEEPALIVE_MS },
      },
    });
    this.serve = (channel) => parts.servedLinks.serve(channel);
    this.backups = (parts.context.backups as Backups | undefined) ?? null;
    if (shape.forgetAfterMs !== undefined)
      parts.timelines.scheduler.every({
        intervalMs: 1_000,
        failure: 'could not look for tombstones between two sweeps',
        work: async () => void (await parts.context.directory.listing.unmatched()),
      });
    this.onJoined(parts);
    void parts.features.global.resume();
    world.note(computeId, () => 'has joined the cluster');
    return parts;
  }

  /** The clock's calls meet the same faults as all others, but have their own random stream. */
  #clockClients(voters: MetadataNodes): ReadonlyMap<NodeId, SimClient> {
    const { hostOf, computeId } = this.#options;
    const { process: caller } = this;
    const links = this.#options.links.withStream(`clock of ${computeId} ${caller.lives}`);
    const clients = new Map<NodeId, SimClient>();
    const connect = (): void => {
      for (const nodeId of voters.members.filter((node) => !clients.has(node)))
        clients.set(
          nodeId,
          new SimClient({ nodeId, caller, host: () => hostOf(nodeId, caller), links, tap: () => {} }),
        );
    };
    connect();
    voters.onNodes(connect);
    return clients;
  }

  async #confirm(clock: ClusterClock): Promise<void> {
    for (let pauseMs = 1; ; pauseMs = Math.min(1.2 * pauseMs, RETRY_JOIN_MS)) {
      try {
        return await clock.confirm();
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        await new Promise<void>((resolve) => this.process.after(pauseMs, resolve));
      }
    }
  }

  #computeAt(url: string): SimComputeNode {
    return this.#options.computeOf(url.slice(URL_PREFIX.length));
  }

  get #incarnation(): string {
    if (this.incarnation === null) throw new Error(`${this.computeId} is down`);
    return this.incarnation;
  }

  #dial(peer: Peer): ReturnType<typeof dialPeer> {
    const { links, shape } = this.#options;
    if (peer.url === '') return Promise.reject(new PeerUnreachable(peer, false, new Error('it has no URL')));
    const door = this.#computeAt(peer.url);
    return dialPeer({ links, caller: this.process, door, peer, weight: shape.peerMessageBytes });
  }

  #otherNodes(): PrimaryAccess {
    const request = <Result>({ url }: Peer, act: (timelines: TimelinesOnNode) => Promise<Result>) => {
      if (url === '') return Promise.reject(new TidemarkError('UNAVAILABLE', 'the compute node has no URL'));
      const primary = this.#computeAt(url);
      return primary.#respond(this, PRIMARY_TIMEOUT_MS, async () => act(await primary.timelines()));
    };
    return {
      resolve: (primary, name, pointInTime, agoFrom) =>
        request(primary, (timelines) => timelines.resolveHeld(name, pointInTime, agoFrom)),
      backtrack: (primary, name, to, options) =>
        request(primary, (timelines) => timelines.backtrack(name, to, options)),
      drop: (primary, name, volume) =>
        request(primary, async (timelines) => void (await timelines.drop(name, { volume }))),
      closeDropped: (primary, name, volume) =>
        request(primary, (timelines) => timelines.closeDropped(name, volume)),
      flushBackup: (primary, name) =>
        request(primary, async () => (await this.#computeAt(primary.url).backups?.catchUp(name)) === true),
      flushUsage: (node, name) =>
        request(node, async () =>
          (await this.#computeAt(node.url).parts()).features.tenants.usage.flush(name),
        ),
      followSettings: (primary, name) => request(primary, (timelines) => timelines.followSettings(name)),
    };
  }

  #modelEngines(directory: VolumeDirectory): Engines {
    return {
      whenReady: async () => {},
      open: async (opening, onEnded, onMode) => {
        const log = await opening;
        // The log may be deposed while the mode is being read, and a later listener would note too late a time.
        log.onDeposed(() => this.#deposedAtMs.set(log.volume, this.process.now().monotonicMs));
        const hasModes = this.#options.regionsOf !== null || this.deploySql !== undefined;
        if (!hasModes) return this.#openEngine(log, onEnded, false);
        const { mode } = await directory.settings.read(log.volume);
        if (mode !== undefined) onMode?.(mode);
        return this.#openEngine(log, onEnded, mode?.kind === 'secondary');
      },
      openPast: async (log, onEnded) => this.#openPastEngine(log, onEnded),
      openReplica: async (log, onEnded) => this.#openReplicaEngine(log, onEnded),
    };
  }

  /** Runs the product's takeover, and checks that it spares a live primary. */
  async #takeOver(options: TakeOverVolumeOptions): Promise<TakenOver> {
    const { world, oracle, shape } = this.#options;
    const { name } = options.name;
    const force = this.#forced.has(name) || options.force;
    const hasLiveRival = this.#watchRival(options.name);
    const deposedAtMs = this.#deposedAtMs.get(options.name.volume) ?? Number.NEGATIVE_INFINITY;
    const takenOver = await takeOverVolume({
      ...options,
      force,
      timeoutMs: TAKE_OVER_TIMEOUT_MS,
      keptRuns: shape.keptRuns,
    });
    oracle.onTakenOver(takenOver);
    if (!force && hasLiveRival() && options.awaits === undefined)
      world.violate('yields', `${this.computeId} took ${name} from a live primary`);
    const isOrdered = force || options.awaits !== undefined || options.ownLastEpoch != null;
    if (!isOrdered && this.process.now().monotonicMs - deposedAtMs < SUCCESSOR_SPARED_MS)
      world.violate('yields', `${this.computeId} took ${name} back as soon as it was deposed`);
    return takenOver;
  }

  #openEngine(log: AdministeredLog, onEnded: (reason: Error) => void, isCopy: boolean): Engine {
    const { oracle, shape } = this.#options;
    if (isCopy) log.onSubmitted(({ changes }, submitted) => oracle.onCopied(log, submitted, changes));
    watchLargeMtrs(log, oracle);
    // Submitted records can become durable after the engine has closed, and read replicas learn of that.
    log.onVdl((vdl) => oracle.onVdl(log.volume, log.epoch, vdl));
    const engine = new ModelEngine({
      volume: log,
      process: this.process,
      oracle,
      cachePages: shape.cachePages,
      largeCommits: this.#largeCommits,
      onRead: (at, version) => oracle.onRead(log, at, version),
      onEnded: (reason) => {
        if (this.engines.get(log.name) === engine) this.engines.delete(log.name);
        onEnded(reason);
      },
      ...(isCopy && {
        replicas: {
          others: changesOf(log),
          watch: {
            onVdl: () => {},
            onUsed: (at, version) => oracle.onCached(oracle.pointAt(log.volume, at), version, 'a copy'),
            onGone: () => {},
          },
        },
      }),
    });
    this.engines.set(log.name, engine);
    return this.#asEngine(engine, !isCopy);
  }

  /**
   * Returns a check for another primary that every node must know by now. It holds if no fault has interfered
   * until the check is called, and the primary has not closed the volume by itself.
   */
  #watchRival({ name, volume }: TakeOverVolumeOptions['name']): () => boolean {
    const { primaryOf, world, links, nodes, hostOf } = this.#options;
    const primary = primaryOf(name);
    const engine = primary === this ? undefined : primary?.engines.get(name);
    const sinceMs = world.nowMs - NETWORK_SETTLES_MS;
    if (primary === null || engine?.volume.volume !== volume) return () => false;
    if (engine.openedAtMs > world.nowMs - PRIMARY_SETTLES_MS) return () => false;
    const isHeardBy = (nodeId: NodeId): boolean =>
      isSteady(hostOf(nodeId, this.process).process, sinceMs) &&
      links.isCleanSince(primary.computeId, hostOf(nodeId, this.process).process.name, sinceMs) &&
      links.isCleanSince(this.computeId, hostOf(nodeId, this.process).process.name, sinceMs);
    return () =>
      (!engine.isEnded || engine.isDeposed) &&
      !this.mayDepose(primary) &&
      isSteady(primary.process, sinceMs) &&
      nodes.every(({ nodeId }) => isHeardBy(nodeId));
  }

  #openReplicaEngine(log: ReplicaLog, onEnded: (reason: Error) => void): Engine {
    const { world, oracle, shape, isQuiet } = this.#options;
    const { volume } = log;
    const who = `a read replica of ${log.name}`;
    let shown = log.vdl;
    const engine: ModelEngine<ReplicaLog> = new ModelEngine({
      volume: log,
      process: this.process,
      oracle,
      cachePages: shape.cachePages,
      onRead: (at, version) => oracle.onShown(oracle.pointAt(volume, at), version, who),
      onEnded: (reason) => {
        this.replicas.delete(engine);
        onEnded(reason);
      },
      replicas: {
        others: log,
        watch: {
          onVdl: (vdl, peek) => {
            oracle.onFollowed(volume, shown, vdl, peek);
            shown = vdl;
          },
          onUsed: (at, version) => oracle.onCached(oracle.pointAt(volume, at), version, who),
          onGone: (at, error) => {
            if (isQuiet(volume))
              world.violate('held', `${who} reads at LSN ${at}, which is gone: ${error.message}`);
          },
        },
      },
    });
    this.replicas.add(engine);
    return this.#asEngine(engine);
  }

  /**
   * Adapts a model engine to the interface that the rest of a compute node uses. A write that reaches an engine
   * which is not the writer is not refused, so that the checks notice it.
   */
  #asEngine<Volume extends VolumeLog>(engine: ModelEngine<Volume>, isWriter = false): Engine {
    let connections = 0;
    return Object.assign(engine as unknown as Engine, {
      connect: async ({ isInternal, readonly }: ConnectOptions) => {
        if (engine.isEnded) throw new TidemarkError('UNAVAILABLE', 'the engine has ended');
        if (isInternal === true) return new InternalConnection(engine.volume, this.process);
        connections += 1;
        return new ModelConnection(
          engine as unknown as ModelEngine<VolumeLog>,
          this.#options.programs,
          isWriter && readonly,
          () => {
            connections -= 1;
          },
        );
      },
      status: () => ({ connections: connections + engine.running, transfers: 0 }),
      applyBlock: () => {},
      enforceForeignKeys: () => {},
      beginConcurrently: () => {},
    });
  }

  #openPastEngine(log: VolumeLog, onEnded: (reason: Error) => void): Engine {
    const { oracle, shape } = this.#options;
    const { volume, vdl } = log;
    const engine = new ModelEngine({
      volume: log,
      process: this.process,
      oracle,
      cachePages: shape.cachePages,
      onRead: (_at, version) =>
        oracle.onShown(oracle.pointAt(volume, vdl), version, `a reader of ${log.name}`),
      onEnded,
    });
    return this.#asEngine(engine);
  }
}

function isSteady(process: SimProcess, sinceMs: number): boolean {
  return process.isUp && !process.isStopped && process.steadySinceMs <= sinceMs;
}
