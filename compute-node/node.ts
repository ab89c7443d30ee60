/**
 * A compute node without its protocol server: the connections to the storage nodes, the volume directory,
 * heartbeats, and the open volumes. `server/start.ts` puts the protocol server in front of it. An application
 * that embeds Tidemark uses it directly.
 *
 * This file gives the assembly (assembly.ts) the real clock, network and SQL engine, adds the parts that only a
 * real node has, and closes all of them in order. Its methods delegate to the parts.
 */

import { EVERY_VOLUME, type Role } from '../src/access/roles.ts';
import { nodeClock } from '../src/adapters/clock.ts';
import { nodeCrc32 } from '../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../src/adapters/grpc/client.ts';
import { nodeRandom } from '../src/adapters/random.ts';
import { nodeTimers } from '../src/adapters/timers.ts';
import { PeerAgents } from '../src/adapters/tls/agents.ts';
import { DEFAULT_DEADLINES, type Deadlines } from '../src/base/deadlines.ts';
import type { TidemarkError } from '../src/base/errors.ts';
import { ProcessLevel } from '../src/level/process-level.ts';
import type { NodeId } from '../src/log/lsn.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { Purpose } from '../src/register/purpose.ts';
import type { ClusterNode, ComputeNodeEntry } from '../src/register/values.ts';
import { assembleNode, type NodeParts } from './assembly.ts';
import type { NodeEnvironment } from './cluster/io/environment.ts';
import type { Backups } from './features/backup/backups.ts';
import type { BackupDestination } from './features/backup/destination.ts';
import { balancedNode } from './features/balance/balanced-node.ts';
import { Balancer } from './features/balance/balancer.ts';
import type { MoveRequest } from './features/balance/plan.ts';
import type { BulkLoader } from './bulk-load/bulk-loader.ts';
import { type DiskCache, historyOf, openDiskCache } from './cache-setup.ts';
import type { ChangeStreams } from './features/changes/change-streams.ts';
import { newIncarnation } from './cluster/incarnation.ts';
import type { ClusterLevel } from './cluster/io/cluster-level.ts';
import { cachedClusterSecret } from './cluster/io/cluster-secret.ts';
import type { Credentials, NodeRequest } from './cluster/io/compute-node-request.ts';
import { isOfTenant, type Tenant, tenantOf } from '../src/register/tenant.ts';
import { openDirectory, type VolumeDirectory } from './cluster/io/directory.ts';
import { NodeClients } from '../src/adapters/node-clients.ts';
import { withCurrentVotes } from './cluster/io/votes/current-votes.ts';
import { type LogBudgets, withBacklog } from './cluster/log-budgets.ts';
import { MetadataNodes } from './cluster/metadata-nodes.ts';
import type { Deployments } from './features/deploy/deployments.ts';
import { Differences } from './features/diff/differences.ts';
import type { ReplicaSource } from './features/embedded-replicas/api.ts';
import type { EngineConnection, ImportFile, ImportSource } from './engine/api.ts';
import type { CacheFiles } from './engine/cache/cache-files.ts';
import { openImport } from './features/import/open-import.ts';
import type { ShortCounts } from './engine/short-path/short-path.ts';
import type { PoolStatus } from './engine/pool/thread-pool.ts';
import type { RunningBatches } from './engine/running-batches.ts';
import { ScratchSpace } from './engine/scratch/scratch-space.ts';
import { prepareTempDirectory } from './engine/scratch/temp-directory.ts';
import { mainThreadSlot } from './engine/wasm/memory-budget.ts';
import type { GlobalDatabases } from './features/global/global-databases.ts';
import { Insights } from './features/insights/insights.ts';
import { slowLog } from './features/insights/slow-log.ts';
import { Doctor } from './monitoring/doctor/doctor.ts';
import { Monitor } from './monitoring/monitor.ts';
import { MachineLink } from './features/machines/machine-link.ts';
import type { PartitionWatch } from './volumes/partitions/partition-watch.ts';
import type { ComputeNodeOptions } from './node-options.ts';
import { httpMembers } from './operations/members-access.ts';
import type { NodeOperations } from './operations/nodes.ts';
import { RunningOperations } from './operations/running-operations.ts';
import { type ScrubProgress, scrubCluster } from './operations/scrub.ts';
import type { MembersAccess } from './operations/segment-mover.ts';
import type { LinkAcceptor } from './peers/link-acceptor.ts';
import { PeerUnreachable } from './peers/links.ts';
import { peerHeaders } from './peers/peer-key.ts';
import { ClusterProtections } from './features/protections/cluster-protections.ts';
import type { Previews } from './features/previews/previews.ts';
import { VolumeList } from './timelines/listing/volume-list.ts';
import { readPurpose } from './timelines/listing/purpose.ts';
import type { NodeUsage } from './features/tenants/usage/usage.ts';
import { PageEraser } from './timelines/forget/page-eraser.ts';
import { readCloneOrigin } from './timelines/origin.ts';
import { httpPrimaryAccess } from './timelines/primary-access.ts';
import type { TimelinesOnNode } from './timelines/timelines.ts';
import type { CatalogEntry, NewVolumeSettings } from './volumes/catalog.ts';
import { SqlEngines } from './volumes/engines.ts';
import type { VolumeModes } from './volumes/modes.ts';
import type { VisitEnd } from './volumes/open.ts';
import type { OpenedVolume } from './volumes/registry.ts';
import type { MovedVolume } from './volumes/routing/planned-failovers.ts';
import { sessionsOf } from './connections.ts';
import type { VolumeConnectOptions, VolumeSessions } from './session/volume-sessions.ts';
import type { Blocks } from './rights/blocks.ts';
import type { TenantRestrictions } from './features/tenants/restrictions.ts';
import type { CopyRights } from './rights/copy-rights.ts';
import type { BoundTokens } from './rights/tokens/bound-tokens.ts';
import { ClusterClock } from './cluster/io/time/cluster-clock.ts';

/** The idle timeout of HTTP connections to other compute nodes. It is far shorter than the server's. */
const IDLE_CONNECTION_MS = 4_000;
/** How long shutdown waits for backup uploads, once before the volumes are closed and once after. */
const LAST_UPLOADS_MS = 2_000;

export class ComputeNode {
  readonly #options: ComputeNodeOptions;
  readonly #nodes: NodeClients;
  readonly directory: VolumeDirectory;
  readonly #engines: SqlEngines;
  readonly #parts: NodeParts;
  readonly #eraser: PageEraser;
  readonly incarnation: string;
  readonly clock: ClusterClock;
  /** The second tier of the page caches, or null if the node has none. */
  readonly cacheFiles: CacheFiles | null;
  readonly scratchFiles: ScratchSpace;
  /** The entry point for links from other compute nodes. */
  readonly linkAcceptor: LinkAcceptor;
  readonly #credentials: Credentials;
  /** Lists, adds, empties and replaces storage nodes. */
  readonly operations: NodeOperations;
  /** Statistics on the statements that run on this node. */
  readonly insights: Insights;
  /** Reports the status, the live status and the topology. */
  readonly monitor: Monitor;
  /** Compares this node with the other compute nodes. */
  readonly doctor: Doctor;
  /** A server starts it, and stops it before it closes this node. */
  readonly partitions: PartitionWatch;
  readonly volumeList: VolumeList;
  readonly machines: MachineLink;
  readonly usage: NodeUsage;
  /** The long-running operations that were started on this node. */
  readonly runningOperations: RunningOperations;
  readonly timelines: TimelinesOnNode;
  readonly balancer: Balancer;
  readonly modes: VolumeModes;
  readonly blocks: Blocks;
  readonly restrictions: TenantRestrictions;
  /** Bulk-loads new volumes from pages, for imports and restores. */
  readonly bulkLoader: BulkLoader;
  /** Runs diffs and merges, and restores rows. */
  readonly differences: Differences;
  /** Resets clones, and makes masked copies. */
  readonly previews: Previews;
  readonly changes: ChangeStreams;
  readonly deployments: Deployments;
  readonly global: GlobalDatabases;
  readonly tokens: BoundTokens;
  readonly copies: CopyRights;
  /** Serves libSQL's embedded replicas. */
  readonly replicaSource: ReplicaSource;
  /** The node's owner must act when it is `outdated`. */
  readonly protections: ClusterProtections;
  /** The backup state, or null if backups are disabled. */
  readonly backup: { readonly destination: BackupDestination; readonly volumes: Backups } | null;

  /**
   * Connects to the storage nodes and joins their cluster, creating it on first use. Rejects with NO_QUORUM
   * or WRONG_CLUSTER, and as `ClusterProtections.settle` does.
   */
  static async open(options: ComputeNodeOptions): Promise<ComputeNode> {
    await prepareTempDirectory(options.engineLimits.tempDirectory, options.logger);
    const level = new ProcessLevel({
      who: `compute node ${options.computeId}`,
      clusterName: options.clusterName,
      warn: (message) => options.logger.log('warn', message),
    });
    const connect = (node: ClusterNode) =>
      options.connect?.(node, level) ??
      new GrpcStorageNodeClient(node, level, options.tls, options.deadlines);
    const metadata = new MetadataNodes(options.nodes);
    const timers = { ...nodeTimers, deadlines: options.deadlines ?? DEFAULT_DEADLINES };
    const nodes = new NodeClients(withCurrentVotes(connect, { ...options, timers }), options.nodes, {
      timers,
      logger: options.logger,
      who: level.who,
    });
    const clock = new ClusterClock({
      ...options,
      machine: nodeClock,
      clients: nodes.clients,
      voters: metadata,
      timers,
    });
    const environment = {
      clock,
      timers,
      random: nodeRandom,
      crc32: nodeCrc32,
      logger: options.logger,
    };
    metadata.onNodes((found) => nodes.learn(found));
    let directory: VolumeDirectory | null = null;
    let protections: ClusterProtections | null = null;
    try {
      directory = await openDirectory({
        ...environment,
        clients: nodes.clients,
        nodes: options.nodes,
        metadata,
        settings: { defaultPgPages: options.pgPages },
        level,
        isLevelRaised: options.isLevelRaised === true,
      });
      nodes.learn(directory.cluster);
      await clock.confirm();
      protections = await ClusterProtections.settle({
        ...options,
        ...options.protections,
        directory,
        clients: nodes.clients,
        tempDirectory: options.engineLimits.tempDirectory,
        timers,
      });
      await directory.level.recordLowest();
      const self = { ...options, memoryBytes: options.engineLimits.cacheMemoryBytes };
      const diskCache =
        options.cacheFiles === undefined
          ? null
          : await openDiskCache(options.cacheFiles, self, { clients: nodes.clients, directory });
      return new ComputeNode(options, nodes, directory, connect, protections, diskCache, environment);
    } catch (error) {
      await protections?.close();
      protections?.destination?.close();
      directory?.close();
      clock.close();
      nodes.close();
      throw error;
    }
  }

  private constructor(
    options: ComputeNodeOptions,
    nodes: NodeClients,
    directory: VolumeDirectory,
    connect: (node: ClusterNode) => StorageNodeClient,
    protections: ClusterProtections,
    diskCache: DiskCache | null,
    environment: NodeEnvironment & { readonly clock: ClusterClock },
  ) {
    const { destination } = protections;
    this.protections = protections;
    this.clock = environment.clock;
    this.#options = options;
    this.#nodes = nodes;
    this.cacheFiles = diskCache?.files ?? null;
    this.directory = directory;
    const { logger } = options;
    const computeId = newIncarnation(options.computeId, nodeRandom);
    this.incarnation = computeId;
    this.runningOperations = new RunningOperations(this.clock, computeId);
    const { slowStatementMs } = options;
    this.insights = new Insights({
      nowMs: () => this.clock.nowMs(),
      ...(slowStatementMs === undefined ? {} : { slow: slowLog(slowStatementMs, logger) }),
    });
    directory.listing.names.onChange((name, named, before) => {
      if (before !== null && !isOfTenant(named, tenantOf(before).id)) this.insights.forget(name);
    });
    this.#engines = new SqlEngines({
      meterOf: (volume) => this.insights.meterOf(volume),
      workerUrl: options.workerUrl,
      limits: options.engineLimits,
      poolLimits: options.poolLimits,
      shortLimits: options.shortLimits,
      logger,
      settings: directory.settings,
      isClone: async (manifest, mode) => (await readCloneOrigin(directory, manifest, mode)) !== null,
      external: options.models,
      cacheFileOf: (volume, current, isNeeded) =>
        isNeeded || this.cacheFiles?.hasFileOf(volume)
          ? (this.cacheFiles?.fileFor(volume, historyOf(this.#parts.context, volume, current)) ?? null)
          : null,
    });
    const secret = cachedClusterSecret(directory.registers, directory.metadata, nodeRandom);
    const { tls = null } = options;
    this.#credentials = {
      headersFor: async (incarnation) => peerHeaders(await secret(), incarnation),
      agents: new PeerAgents(tls, { keepAlive: true, timeout: IDLE_CONNECTION_MS }),
    };
    const dial =
      options.dialBy?.(secret, tls, logger, this.deadlines) ??
      ((peer) => Promise.reject(new PeerUnreachable(peer, false, null)));
    this.scratchFiles = new ScratchSpace(options.engineLimits, mainThreadSlot);
    const parts = assembleNode({
      incarnation: computeId,
      settings: destination === null ? options : { ...options, logLimits: withBacklog(options.logLimits) },
      environment,
      directory,
      transports: {
        nodes,
        connect,
        dial,
        primaries: httpPrimaryAccess(this.#credentials),
        remoteMembers: (primary, volume) => httpMembers(primary, volume, this.#credentials),
        regions: options.regions,
      },
      sql: {
        engines: this.#engines,
        scratch: this.scratchFiles,
        transactionMemoryBytes: options.engineLimits.transactionMemoryBytes,
        workerUrl: options.workerUrl,
        forgetCached: (isDropped) => void diskCache?.forget(isDropped),
      },
      onArrival: (name, cause) => this.balancer.onArrival(name, cause),
      tuning: options.tuning ?? {},
      startBackups: destination
        ? (node) => destination.start({ ...node, clusterName: options.clusterName })
        : undefined,
    });
    const { context, backups } = parts;
    this.#parts = parts;
    this.operations = parts.operations;
    this.modes = parts.modes;
    this.blocks = parts.blocks;
    this.restrictions = parts.restrictions;
    this.usage = parts.usage;
    this.previews = parts.previews;
    this.replicaSource = parts.replicaSource;
    this.timelines = parts.timelines;
    this.bulkLoader = parts.bulkLoader;
    this.changes = parts.changes;
    this.deployments = parts.deployments;
    this.global = parts.global;
    this.tokens = parts.tokens;
    this.copies = parts.copies;
    this.backup = destination === null || backups === undefined ? null : { destination, volumes: backups };
    const serve: LinkAcceptor['serve'] = (channel) => parts.servedLinks.serve(channel);
    this.linkAcceptor = { incarnation: computeId, secret, serve, logger };
    this.balancer = new Balancer({
      ...environment,
      incarnation: computeId,
      label: options.label ?? null,
      isEnabled: options.isBalanced === true,
      maxOpenVolumes: options.maxOpenVolumes,
      node: balancedNode(parts, this.#credentials),
    });
    this.partitions = this.#parts.partitions;
    this.machines = new MachineLink(options.machineAgent, options.tls ?? null);
    this.monitor = new Monitor({
      isOnMachine: options.machineAgent !== undefined,
      ...parts,
      self: { computeId: options.computeId, url: options.advertiseUrl, label: options.label ?? null },
      directory,
      clients: nodes.clients,
      credentials: this.#credentials,
      deadlines: this.deadlines,
      balancer: this.balancer,
      clock: this.clock,
      clusterName: options.clusterName,
      metricsVolumes: options.metricsVolumes,
      globalVolumes: () => this.global.held,
      globalVolume: (name) => this.global.heldStatus(name),
      protections,
    });
    const { tokenFacts } = options;
    this.doctor = new Doctor({
      ...parts,
      computeId: options.computeId,
      tokenFacts: tokenFacts && (async () => tokenFacts(await secret())),
      tls,
      destination,
      credentials: this.#credentials,
      deadlines: this.deadlines,
      clock: this.clock,
    });
    this.volumeList = new VolumeList(directory, (wanted) => this.usage.summaries(wanted));
    this.#eraser = new PageEraser(context, parts.timelines.scheduler);
    this.differences = new Differences(context, this.timelines);
  }

  /** Gives access to the volume's membership at its primary. Opens the volume here if it has no primary. */
  members(name: string): Promise<MembersAccess> {
    return this.#parts.members(name);
  }

  /**
   * Returns the volume, after taking it over if it is not open here. Rejects with VOLUME_NOT_FOUND,
   * VOLUME_HELD or NO_QUORUM, among others.
   */
  volume(name: string, tenant?: Tenant['id']): Promise<OpenedVolume> {
    return this.#parts.volumes.getFor(name, tenant);
  }

  /** Finds a volume or a point in time for a client. See ResolveVolume. */
  sessions(name: string, options?: VolumeConnectOptions): Promise<VolumeSessions> {
    return sessionsOf(this.#parts, name, options);
  }

  /** Opens a connection for a client that has one role on all volumes. Rejects with VOLUME_NOT_FOUND or NO_QUORUM, among others. */
  async connect(
    name: string,
    { isNearby = false, role = 'admin' }: { readonly isNearby?: boolean; readonly role?: Role } = {},
  ): Promise<EngineConnection> {
    return (await this.sessions(name, { isNearby, grants: [{ volumes: EVERY_VOLUME, role }] })).connect();
  }

  /**
   * Checks a database file and converts it to Tidemark's format for an import. The caller closes the result.
   * Rejects with NOT_A_DATABASE, CORRUPT or UNSUPPORTED.
   */
  openImport(file: ImportFile): Promise<ImportSource> {
    const { tempDirectory } = this;
    return openImport({ ...file, tempDirectory }, this.#options.workerUrl);
  }

  get tempDirectory(): string {
    return this.#options.engineLimits.tempDirectory;
  }

  /** Closes the volume on this node. Its users receive `reason`. */
  closeHere(name: string, reason: TidemarkError): Promise<void> {
    return this.#parts.volumes.transition(name, 'close', (guard) => guard.close(reason));
  }

  /** See OpenVolumes.closeVisited. */
  closeVisited(name: string, openedWithinMs: number): Promise<VisitEnd> {
    return this.#parts.volumes.closeVisited(name, openedWithinMs);
  }

  createVolume(name: string, settings?: NewVolumeSettings): Promise<CatalogEntry> {
    return this.#parts.catalog.create(name, settings);
  }

  ensureVolume(name: string): Promise<void> {
    return this.#parts.catalog.ensure(name);
  }

  hasVolume(name: string): Promise<boolean> {
    return this.#parts.catalog.has(name);
  }

  isOnlyVolume(name: string): Promise<boolean> {
    return this.#parts.catalog.isOnly(name);
  }

  volumes(): Promise<readonly CatalogEntry[]> {
    return this.#parts.catalog.list();
  }

  /** Append messages sent so far, to all storage nodes together. */
  get appendsSent(): number {
    return this.#parts.links.appendsSent;
  }

  get logBudgets(): LogBudgets {
    return this.#parts.links.budgets;
  }

  /** The number of dropped volumes that wait to be forgotten. */
  get unforgottenVolumes(): number {
    return this.#parts.forgetter.waitingVolumes;
  }

  /** Returns the volumes that are open here, without contacting other nodes. */
  opened(): readonly OpenedVolume[] {
    return this.#parts.volumes.opened();
  }

  /** Returns the incarnation of the volume's primary, if this node knows it without asking. */
  primaryOf(name: string): string | null {
    if (this.#parts.volumes.stateOf(name).volume !== null) return this.incarnation;
    return this.#parts.locator.primaryOf(name)?.computeId ?? null;
  }

  /** Returns the names of the open volumes that were used last. */
  recentlyUsed(count: number): readonly string[] {
    const { volumes } = this.#parts;
    return volumes
      .names()
      .filter((name) => volumes.stateOf(name).volume !== null)
      .slice(0, count);
  }

  /** The batches that clients are running: locally, per volume and point in time, and on other nodes. */
  get running(): readonly RunningBatches[] {
    const engines = [...this.#parts.volumes.opened(), ...this.#parts.volumes.openPointsInTime()];
    return [...engines.map(({ engine }) => engine.running), ...this.#parts.peers.running];
  }

  get deadlines(): Deadlines {
    return this.#options.deadlines ?? DEFAULT_DEADLINES;
  }

  /** The level of the whole cluster. */
  get level(): ClusterLevel {
    return this.directory.level;
  }

  /** Rejects with VOLUME_NOT_FOUND or BAD_NAME. */
  async tenant(name: string): Promise<Tenant> {
    return tenantOf(await this.#parts.volumes.lookup(name));
  }

  /** Returns null if the name is free. */
  purpose(name: string): Promise<Purpose | null> {
    return readPurpose(this.#parts.context.directory, name);
  }

  /** The number of SQL engines on this node, and of spare threads. */
  get engines(): { readonly volumes: number; readonly moments: number; readonly spare: number } {
    return {
      volumes: this.#parts.volumes.counts.volumes,
      moments: this.#parts.volumes.counts.pointsInTime,
      spare: this.#engines.status.spares,
    };
  }

  /** Undefined if the short path is off. */
  get shortPath(): ShortCounts | undefined {
    return this.#engines.shortPath?.counts;
  }

  get sqlThreads(): PoolStatus {
    return this.#engines.status;
  }

  /** Runs a full scrub. A null `volume` or `nodeId` selects all volumes or all storage nodes. */
  scrub(
    volume: string | null,
    nodeId: NodeId | null,
    isAbandoned: () => boolean,
  ): AsyncGenerator<ScrubProgress> {
    const volumeIdOf = async (name: string) => (await this.#parts.volumes.lookup(name)).volume;
    return scrubCluster({ ...this.#parts.context, volumeIdOf }, volume, nodeId, isAbandoned);
  }

  /**
   * Calls `onLost` when the other compute node is gone, even silently. Returns a function to stop watching.
   */
  watch(
    { incarnation, url }: { readonly incarnation: string; readonly url: string },
    onLost: () => void,
  ): () => void {
    return this.#parts.peers.watch({ computeId: incarnation, url }, onLost);
  }

  /** Sends a request to all other compute nodes. The request must not make them query further nodes. */
  requestFromOthers(
    request: Omit<NodeRequest, 'credentials'>,
  ): Promise<readonly PromiseSettledResult<unknown>[]> {
    const timeoutMs = request.timeoutMs * this.deadlines.factor;
    return this.#parts.computeNodes.requestFromOthers({
      ...request,
      timeoutMs,
      credentials: this.#credentials,
    });
  }

  /** See ComputeNodes.forget. */
  forgetComputeNode(name: string): Promise<boolean> {
    return this.#parts.computeNodes.forget(name);
  }

  /** Returns the other compute nodes with this label, or null if this node has it. */
  findLabelled(label: string): Promise<readonly ComputeNodeEntry[] | null> {
    return this.#parts.computeNodes.labelled(label);
  }

  /**
   * Performs a planned failover from this node, the primary, to the compute node with the id `to`, or to any
   * that responds if `to` is null. Clients notice a pause. Rejects with UNAVAILABLE or BAD_REQUEST.
   */
  failOver(name: string, to: string | null): Promise<MovedVolume> {
    return this.#parts.failovers.move(name, to);
  }

  /** Responds to another node's balancer. If it returns true, a thread is ready for the volume. */
  async considerMove(request: MoveRequest): Promise<boolean> {
    if (!this.balancer.consider(request)) return false;
    await this.#parts.volumes.whenReady();
    return true;
  }

  /** Moves the open volumes to other compute nodes, if there are any. Call it before `close`. */
  leave(): Promise<void> {
    this.balancer.stop();
    return this.#parts.leave();
  }

  /** Waits a bounded time for submitted commits to become durable, releases the leases, and disconnects. */
  async close(): Promise<void> {
    this.#parts.healer?.stop();
    const isUsageStored = this.usage.stop();
    this.#eraser.stop();
    this.balancer.stop();
    this.global.stop();
    await this.deployments.close();
    await this.changes.close();
    await Promise.all([this.previews.close(), this.bulkLoader.close()]);
    await Promise.all([this.timelines.close(), this.#parts.computeNodes.leave()]);
    await this.backup?.volumes.stop(LAST_UPLOADS_MS);
    await this.#parts.volumes.close();
    await this.backup?.volumes.finish(LAST_UPLOADS_MS);
    await this.protections.close();
    this.backup?.destination.close();
    this.tokens.close();
    this.global.close();
    this.#parts.servedLinks.close();
    await this.#parts.peers.close();
    // Batches may have ended since the first flush. If that one found no quorum, a second would only delay the exit.
    if (await isUsageStored) await this.usage.flushBeforeExit();
    this.#credentials.agents.close();
    await Promise.all([this.#engines.close(), this.cacheFiles?.close()]);
    this.#parts.links.close();
    this.directory.close();
    this.clock.close();
    this.#nodes.close();
  }
}
