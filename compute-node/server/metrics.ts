/** The compute node's Prometheus metrics. All but the report of the redundancy are read from memory. */
import { requestBugCount } from '../../src/adapters/request-bugs.ts';
import { counter, gauge, type Metric, prometheusText, type Sample } from '../../src/base/prometheus.ts';
import type { RedundancyReport } from '../../src/quorum/redundancy.ts';
import { nameOfIncarnation } from '../cluster/incarnation.ts';
import type { ComputeNode } from '../node.ts';
import type { PartitionWatch } from '../volumes/partitions/partition-watch.ts';
import { highest, type ListedVolumes, type Summed } from '../monitoring/volume-series.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import type { BudgetReading, BudgetReadings } from './budget-readings.ts';

export interface FeatureMetrics {
  /** `listed` has the volumes that get their own series. */
  metrics?(node: ComputeNode, listed: ListedVolumes): readonly Metric[];
}

export function metricsText(
  features: readonly FeatureMetrics[],
  node: ComputeNode,
  sessions: { readonly streams: number; readonly webSockets: number },
  tls: Tls | null,
  partitions: PartitionWatch | null,
  redundancy: RedundancyReport | null = null,
  budgets: BudgetReadings | null = null,
): string {
  const { series } = node.monitor;
  const listed = series.read();
  const { primaries: volumes, readings } = listed;
  const perVolume = (pick: (volume: (typeof volumes)[number]) => number): readonly Sample[] =>
    volumes.map((volume) => [{ volume: volume.volume }, pick(volume)]);
  const summed = (field: Summed): readonly Sample[] =>
    readings.flatMap(({ volume, values }) =>
      values[field] === undefined ? [] : [[{ volume }, values[field]] as const],
    );
  const perNode = (
    pick: (node: (typeof volumes)[number]['log']['nodes'][number]) => number | null,
  ): readonly Sample[] =>
    volumes.flatMap(({ volume, log }) =>
      log.nodes.flatMap((storageNode) => {
        const value = pick(storageNode);
        return value === null
          ? []
          : [[{ volume, node: storageNode.nodeId, az: storageNode.az }, value] as const];
      }),
    );
  const copies = redundancy?.volumes;
  const pool = node.sqlThreads;
  const files = node.cacheFiles?.status;

  const perBudget = (field: Exclude<keyof BudgetReading, 'budget'>): readonly Sample[] =>
    (budgets?.sizes ?? []).flatMap(({ budget, [field]: value }) =>
      value === undefined ? [] : [[{ budget }, value] as const],
    );
  const perCount = (field: 'used' | 'limit'): readonly Sample[] =>
    (budgets?.counts ?? []).map((count) => [{ budget: count.budget }, count[field]]);
  return prometheusText([
    gauge('up_seconds', 'Uptime of the process.', process.uptime()),
    counter('cpu_seconds_total', 'CPU time of the process.', cpuSeconds()),
    gauge('memory_bytes', 'Resident memory of the process.', process.memoryUsage.rss()),
    gauge(
      'memory_limit_bytes',
      'Memory that the compute node may use (--memory-bytes).',
      budgets?.memoryBytes,
    ),
    gauge(
      'budget_used_bytes',
      'Use of each budget: page-caches, sql, requests, results, stored-sql, commits, lagging-log, backup-backlog or scratch-files.',
      perBudget('usedBytes'),
    ),
    gauge('budget_limit_bytes', 'Size of each of those budgets.', perBudget('limitBytes')),
    counter(
      'budget_refusals_total',
      'Requests, results, cursors and connections that were refused or ended because the budget for requests or results was spent.',
      perBudget('refusals'),
    ),
    counter(
      'budget_shed_bytes_total',
      'Log that was given up because the budget lagging-log or backup-backlog was spent. The storage nodes still have it.',
      perBudget('shedBytes'),
    ),
    gauge(
      'budget_used',
      'Use of each limit on a number: open-volumes, streams or connections.',
      perCount('used'),
    ),
    gauge('budget_limit', 'Size of each of those limits.', perCount('limit')),
    gauge(
      'certificate_expiry_seconds',
      'Earliest expiry of the certificates of the process, as Unix time; only with TLS.',
      tls === null ? [] : [[{}, tls.expiryMs / 1_000]],
    ),
    counter(
      'plain_accepted_total',
      'Requests and WebSockets accepted without TLS because of --allow-plain.',
      tls?.plainAdmitted,
    ),
    counter(
      'request_exceptions_total',
      'Requests that failed with an unexpected exception; each one is logged.',
      requestBugCount(),
    ),
    counter(
      'short_path_batches_total',
      'Batches that ran on the main thread (outcome taken), and the others by their reason: kind, cold, busy, paused, saturated, unfit, large, miss or error.',
      Object.entries(node.shortPath ?? {}).map(([outcome, count]) => [{ outcome }, count]),
    ),
    gauge(
      'cluster_nodes_reachable',
      'Number of reachable storage nodes among the six metadata nodes.',
      partitions?.reachable,
    ),
    gauge(
      'cluster_disks_hung',
      'Number of storage nodes that report a hung disk, among the six metadata nodes.',
      partitions === null ? [] : [[{}, partitions.hungDisks.size]],
    ),
    gauge(
      'cluster_write_quorum',
      '0 while fewer than four of the six metadata nodes respond, vote and have a working disk, so no volume can be opened.',
      partitions === null ? [] : [[{}, partitions.hasWriteQuorum ? 1 : 0]],
    ),
    gauge(
      'redundancy_complete',
      '1 while everything has six copies; 0 if a copy is missing, or if that is unknown.',
      redundancy === null ? [] : [[{}, redundancy.state === 'complete' ? 1 : 0]],
    ),
    gauge('metadata_copies', 'Copies of the metadata of the cluster that vote.', redundancy?.metadataCopies),
    gauge(
      'degraded_groups',
      'Protection groups with fewer than six copies, including those of closed volumes; absent while unknown.',
      copies?.degradedGroups,
    ),
    gauge(
      'fewest_copies',
      'Fewest copies of any protection group, or of the registers of any volume; absent while unknown.',
      copies?.fewestCopies,
    ),
    gauge(
      'failed_storage_node',
      '1 for each storage node that is silent, lost or hung, and not vacated. The label repair is started, waiting, or the reason why none starts.',
      (redundancy?.failedNodes ?? []).map(({ nodeId, az, repair }) => [{ node: nodeId, az, repair }, 1]),
    ),
    gauge(
      'repair_blocked',
      '1 for each failed storage node with copies that cannot be replaced, by cause: no-spare, no-space or no-quorum.',
      (redundancy?.volumes?.obstacles ?? []).map(({ nodeId, az, cause }) => [{ node: nodeId, az, cause }, 1]),
    ),
    gauge(
      'copy_moves',
      'Moves of copies between storage nodes that are planned or in progress, by reason: repair, drain or balance.',
      Object.entries(redundancy?.volumes?.moveCounts ?? {}).map(([reason, count]) => [{ reason }, count]),
    ),
    gauge('copy_moves_remaining_bytes', 'Bytes that those moves still have to copy.', copies?.bytesLeft),
    gauge(
      'copy_moves_remaining_seconds',
      'Estimated time until those moves are done; absent until they have advanced.',
      seconds(copies?.timeLeftMs ?? null),
    ),
    gauge(
      'clock_offset_seconds',
      'How far the clock of this compute node, or of a storage node, is ahead of the time of the cluster; negative if it is behind.',
      node.clock.offsets.map((clock) => [{ kind: clock.kind, node: clock.node }, clock.offsetMs / 1_000]),
    ),
    gauge(
      'peer_reachable',
      '0 while another compute node is running, but this one cannot connect to it.',
      partitions === null ? [] : peerSamples(partitions),
    ),
    gauge(
      'withdrawn',
      '1 while this compute node is not ready because another can serve more.',
      partitions === null ? [] : [[{}, partitions.withdrawal === null ? 0 : 1]],
    ),
    gauge(
      'pin_space_used_ratio',
      'Used share of the space for the pins of snapshots and clones, from 0.1 on. At 1, new ones are refused.',
      highest(node.timelines.pinSpace.uses, series.limit, ({ ratio }) => ratio).map(({ name, ratio }) => [
        { volume: name },
        ratio,
      ]),
    ),
    gauge('streams', 'Open client streams.', sessions.streams),
    gauge(
      'engines',
      'SQL engines by kind: for volumes, for past points in time, and spare ones.',
      Object.entries(node.engines).map(([kind, count]) => [{ kind }, count]),
    ),
    gauge('sql_threads', 'SQL threads by role: writer or reader.', [
      [{ role: 'writer' }, pool.writers],
      [{ role: 'reader' }, pool.readers],
    ]),
    gauge('sql_threads_limit', 'Maximum number of writer threads (--max-sql-threads).', pool.maxWriters),
    gauge(
      'sql_thread_waiting_volumes',
      'Volumes with work that no SQL thread has started yet.',
      pool.waitingVolumes,
    ),
    counter('sql_thread_moves_total', 'Moves of a volume from a busy SQL thread to another.', pool.moves),
    counter(
      'sql_thread_shared_turns_total',
      'Times that a volume was sent to take turns with others in one SQL thread.',
      pool.sharedTurns,
    ),
    counter(
      'sql_thread_refusals_total',
      'Times that the waiting work of a volume was refused with OVERLOADED for lack of a SQL thread.',
      pool.refusals,
    ),
    gauge(
      'awake_volumes',
      'Open volumes, read replicas and points in time that have a page cache.',
      pool.awakeVolumes,
    ),
    counter(
      'volume_wakes_total',
      'Times that a sleeping or newly opened volume got a page cache.',
      pool.wakes,
    ),
    gauge('websockets', 'Open WebSockets.', sessions.webSockets),
    gauge(
      'vcl',
      'Volume complete LSN.',
      perVolume(({ log }) => log.vcl),
    ),
    gauge(
      'vdl',
      'Volume durable LSN.',
      perVolume(({ log }) => log.vdl),
    ),
    gauge(
      'head_lsn',
      'LSN of the latest submitted commit.',
      perVolume(({ log }) => log.headLsn),
    ),
    gauge(
      'writable',
      '0 while writes cannot begin because too few storage nodes respond or have free space.',
      perVolume(({ log }) => (log.obstacle === null ? 1 : 0)),
    ),
    gauge(
      'read_lease',
      '1 while the read lease is held.',
      perVolume(({ log }) => (log.hasReadLease ? 1 : 0)),
    ),
    counter(
      'redo_bytes_total',
      'Bytes of redo written; each byte is sent to six segments.',
      summed('redoBytes'),
    ),
    counter('commits_total', 'Mini-transactions submitted.', summed('commits')),
    counter(
      'transaction_replays_total',
      'Replays of concurrent and deferred transactions.',
      summed('replays'),
    ),
    counter(
      'transaction_conflicts_total',
      'Conflicts between transactions (SQLITE_BUSY_SNAPSHOT).',
      summed('conflicts'),
    ),
    counter(
      'overload_refusals_total',
      'Writes that an overloaded volume has refused, or dropped because their client had left.',
      summed('refusals'),
    ),
    counter(
      'append_messages_total',
      'Messages with redo records, summed over all storage nodes.',
      node.appendsSent,
    ),
    counter('statements_total', 'Statements executed.', summed('statements')),
    gauge('connections', 'Open SQL engine connections.', summed('connections')),
    gauge('page_cache_bytes', 'Size of the cached pages.', summed('bytes')),
    counter(
      'page_cache_hits_total',
      'Page reads served by the cache, from memory or from the cache file.',
      summed('hits'),
    ),
    counter(
      'page_cache_file_hits_total',
      'Page reads served by the cache file. They are part of the hits.',
      summed('fileHits'),
    ),
    counter('page_cache_misses_total', 'Page reads that went to storage nodes.', summed('misses')),
    gauge(
      'cache_files_bytes',
      'Disk space of all cache files, including those of closed volumes.',
      files?.bytes,
    ),
    gauge(
      'cache_files_limit_bytes',
      'Disk space to which the cache files may grow at present.',
      files?.limitBytes,
    ),
    counter(
      'cache_files_errors_total',
      'Failed reads and writes of cache files, and damaged pages in them. Storage serves those pages.',
      files?.errors,
    ),
    gauge(
      'storage_node_connected',
      '1 while the append stream to the storage node is connected.',
      perNode((n) => (n.connected ? 1 : 0)),
    ),
    gauge(
      'storage_node_lag_records',
      'Records by which the storage node lags behind the head of the log.',
      perNode((n) => n.lagRecords),
    ),
    gauge(
      'storage_node_queued_bytes',
      'Bytes sent or queued but not yet acknowledged.',
      perNode((n) => n.queuedBytes),
    ),
    gauge(
      'storage_node_ack_seconds',
      'Average acknowledgement latency.',
      perNode((n) => seconds(n.ackLatencyMs)),
    ),
    gauge(
      'storage_node_read_seconds',
      'Average page read latency.',
      perNode((n) => seconds(n.readLatencyMs)),
    ),
    gauge(
      'unforgotten_volumes',
      'Dropped volumes whose tombstones wait for their hour to pass, or for a storage node.',
      node.unforgottenVolumes,
    ),
    ...features.flatMap((feature) => feature.metrics?.(node, listed) ?? []),
  ]);
}

function seconds(milliseconds: number | null): number | null {
  return milliseconds === null ? null : milliseconds / 1000;
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000_000;
}

function peerSamples({ running, unreachedNames }: PartitionWatch): readonly Sample[] {
  // A node that has just restarted is listed with two incarnations.
  const names = new Set(running.map(({ computeId }) => nameOfIncarnation(computeId)));
  return [...names].map((peer) => [{ peer }, unreachedNames.includes(peer) ? 0 : 1]);
}
