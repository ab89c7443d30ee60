/**
 * A compute node without its protocol server: the connections to the storage nodes, the volume directory,
 * heartbeats, and the open volumes. `main/start.ts` puts the protocol server in front of it. An application
 * that embeds Tidemark uses it directly.
 *
 * This file gives the assembly (assembly.ts) the real clock, network and SQL engine, adds the parts that only a
 * real node has, and closes all of them in order. Its methods delegate to the parts.
 */

import { EVERY_VOLUME, type Role } from '../src/access/roles.ts';
import { nodeRandom } from '../src/adapters/random.ts';
import { PeerAgents } from '../src/adapters/tls/agents.ts';
import { DEFAULT_DEADLINES, type Deadlines } from '../src/base/deadlines.ts';
import type { TidemarkError } from '../src/base/errors.ts';
import type { NodeId } from '../src/log/lsn.ts';
import type { Purpose } from '../src/register/purpose.ts';
import type { ComputeNodeEntry } from '../src/register/values.ts';
import { assembleNode, type NodeParts } from './assembly.ts';
import type { BulkLoader } from './bulk-load/bulk-loader.ts';
import { historyOf } from './cache-setup.ts';
import { newIncarnation } from './cluster/incarnation.ts';
import type { ClusterLevel } from './cluster/io/cluster-level.ts';
import { cachedClusterSecret } from './cluster/io/cluster-secret.ts';
import type { Credentials, NodeRequest } from './cluster/io/compute-node-request.ts';
import { type Tenant, tenantOf } from '../src/register/tenant.ts';
import type { VolumeDirectory } from './cluster/io/directory.ts';
import type { NodeClients } from '../src/adapters/node-clients.ts';
import type { LogBudgets } from './cluster/log-budgets.ts';
import type { EngineConnection } from './engine/api.ts';
import type { CacheFiles } from './engine/cache/cache-files.ts';
import type { ShortCounts } from './engine/short-path/short-path.ts';
import type { PoolStatus } from './engine/pool/thread-pool.ts';
import type { RunningBatches } from './engine/running-batches.ts';
import { ScratchSpace } from './engine/scratch/scratch-space.ts';
import { mainThreadSlot } from './engine/wasm/memory-budget.ts';
import { joinAsComputeNode, type NodeFoundation } from './join-cluster.ts';
import { Doctor } from './monitoring/doctor/doctor.ts';
import { Monitor } from './monitoring/monitor.ts';
import type { FeatureParts, NodeFeature, UsageHooks } from './node-feature.ts';
import { providedBy } from './running-features.ts';
import type { VolumeListener } from './timelines/context.ts';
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
import { VolumeList } from './timelines/listing/volume-list.ts';
import { readPurpose } from './timelines/listing/purpose.ts';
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
import type { CopyRights } from './rights/copy-rights.ts';
import type { BoundTokens } from './rights/tokens/bound-tokens.ts';
import type { ClusterClock } from './cluster/io/time/cluster-clock.ts';
import { sqliteAtLevel } from './engine/wasm/sqlite-builds.ts';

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
  /** Reports the status, the live status and the topology. */
  readonly monitor: Monitor;
  /** Compares this node with the other compute nodes. */
  readonly doctor: Doctor;
  /** A server starts it, and stops it before it closes this node. */
  readonly partitions: PartitionWatch;
  readonly volumeList: VolumeList;
  /** The long-running operations that were started on this node. */
  readonly runningOperations: RunningOperations;
  readonly timelines: TimelinesOnNode;
  readonly modes: VolumeModes;
  readonly blocks: Blocks;
  /** Bulk-loads new volumes from pages, for imports and restores. */
  readonly bulkLoader: BulkLoader;
  readonly tokens: BoundTokens;
  readonly copies: CopyRights;
  readonly features: Readonly<FeatureParts>;
  /** Resolves with an error if the node must stop serving, or with null if it must start again. Its owner must do so. */
  readonly outdated: Promise<TidemarkError | null>;

  /**
   * Connects to the storage nodes and joins their cluster, creating it on first use. Rejects with NO_QUORUM
   * or WRONG_CLUSTER, and as a feature's `prepare` does.
   */
  static open(options: ComputeNodeOptions, features: readonly NodeFeature[]): Promise<ComputeNode> {
    return joinAsComputeNode(options, features, (foundation) => new ComputeNode(foundation, features));
  }

  private constructor(joined: NodeFoundation, features: readonly NodeFeature[]) {
    const { options, nodes, directory, connect, diskCache, environment, prepared } = joined;
    this.clock = environment.clock;
    this.#options = options;
    this.#nodes = nodes;
    this.cacheFiles = diskCache?.files ?? null;
    this.directory = directory;
    const { logger } = options;
    const computeId = newIncarnation(options.computeId, nodeRandom);
    this.incarnation = computeId;
    this.runningOperations = new RunningOperations(this.clock, computeId);
    this.#engines = new SqlEngines({
      meterOf: (volume) => providedBy(this.#parts.runningFeatures.all, 'meterOf')?.(volume),
      workerUrl: options.workerUrl,
      sqliteVersion: () => sqliteAtLevel(directory.level.inForce),
      limits: options.engineLimits,
      poolLimits: options.poolLimits,
      shortLimits: options.shortLimits,
      logger,
      settings: directory.settings,
      isClone: async (manifest, mode) => (await readCloneOrigin(directory, manifest, mode)) !== null,
      external: options.external,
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
      settings: options,
      environment,
      directory,
      transports: {
        nodes,
        connect,
        dial,
        primaries: httpPrimaryAccess(this.#credentials),
        remoteMembers: (primary, volume) => httpMembers(primary, volume, this.#credentials),
        credentials: this.#credentials,
      },
      sql: {
        engines: this.#engines,
        scratch: this.scratchFiles,
        transactionMemoryBytes: options.engineLimits.transactionMemoryBytes,
        workerUrl: options.workerUrl,
        forgetCached: (isDropped) => void diskCache?.forget(isDropped),
      },
      features,
      prepared,
      tuning: options.tuning ?? {},
    });
    const { context, runningFeatures } = parts;
    this.#parts = parts;
    this.operations = parts.operations;
    this.modes = parts.modes;
    this.blocks = parts.blocks;
    this.timelines = parts.timelines;
    this.bulkLoader = parts.bulkLoader;
    this.tokens = parts.tokens;
    this.copies = parts.copies;
    this.features = parts.features;
    this.outdated = Promise.race(runningFeatures.all.flatMap(({ outdated }) => outdated ?? []));
    const serve: LinkAcceptor['serve'] = (channel) => parts.servedLinks.serve(channel);
    this.linkAcceptor = { incarnation: computeId, secret, serve, logger };
    this.partitions = this.#parts.partitions;
    this.monitor = new Monitor({
      ...parts,
      self: { computeId: options.computeId, url: options.advertiseUrl, label: options.label ?? null },
      directory,
      clients: nodes.clients,
      credentials: this.#credentials,
      deadlines: this.deadlines,
      clock: this.clock,
      clusterName: options.clusterName,
      metricsVolumes: options.metricsVolumes,
      reporters: runningFeatures.all,
    });
    const { tokenFacts } = options;
    this.doctor = new Doctor({
      ...parts,
      computeId: options.computeId,
      tokenFacts: tokenFacts && (async () => tokenFacts(await secret())),
      tls,
      backupStore: options.backupStore ?? null,
      credentials: this.#credentials,
      deadlines: this.deadlines,
      clock: this.clock,
    });
    this.volumeList = new VolumeList(directory, runningFeatures.usage?.summaries);
    this.#eraser = new PageEraser(context, parts.timelines.scheduler);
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

  /** Says what the operator must do, although the node can serve. */
  get problem(): string | null {
    return providedBy(this.#parts.runningFeatures.all, 'problem')?.() ?? null;
  }

  /** Undefined if nothing counts usage. */
  get usage(): UsageHooks | undefined {
    return this.#parts.runningFeatures.usage;
  }

  get listeners(): readonly VolumeListener[] {
    return this.#parts.context.listeners;
  }

  /** The URL of the store to which the node uploads, if any. */
  get backupUrl(): string | undefined {
    return this.#options.backupStore?.settings.url;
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

  whenThreadReady(): Promise<void> {
    return this.#parts.volumes.whenReady();
  }

  /** Moves the open volumes to other compute nodes, if there are any. Call it before `close`. */
  leave(): Promise<void> {
    return this.#parts.leave();
  }

  /** Waits a bounded time for submitted commits to become durable, releases the leases, and disconnects. */
  async close(): Promise<void> {
    const { runningFeatures, context } = this.#parts;
    this.#parts.healer?.stop();
    this.#eraser.stop();
    await Promise.all([
      runningFeatures.onClosing(),
      runningFeatures.stop().then(() => this.bulkLoader.close()),
    ]);
    await Promise.all([this.timelines.close(), this.#parts.computeNodes.leave()]);
    await context.backups?.stop(LAST_UPLOADS_MS);
    await this.#parts.volumes.close();
    await context.backups?.finish(LAST_UPLOADS_MS);
    this.tokens.close();
    this.#parts.servedLinks.close();
    await this.#parts.peers.close();
    await runningFeatures.close();
    this.#credentials.agents.close();
    await Promise.all([this.#engines.close(), this.cacheFiles?.close()]);
    this.#parts.links.close();
    this.directory.close();
    this.clock.close();
    this.#nodes.close();
  }
}
