/** The compute node's Prometheus metrics, all read from memory. */
import { requestBugCount } from '../../src/adapters/request-bugs.ts';
import { counter, gauge, histogram, prometheusText, type Sample } from '../../src/base/prometheus.ts';
import type { VolumeBackup } from '../backup/upload/volume-backup.ts';
import type { VolumeInsights } from '../insights/insights.ts';
import type { ComputeNode } from '../node.ts';
import type { StorageProbe } from '../storage-probe.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';

export function metricsText(
  node: ComputeNode,
  sessions: { readonly streams: number; readonly webSockets: number },
  tls: Tls | null,
  probe: StorageProbe | null,
): string {
  const volumes = node
    .opened()
    .map(({ name, log, engine }) => ({ volume: name, log: log.status(), engine: engine.status() }));
  const measured = node.insights.volumes();
  const perVolume = (pick: (volume: (typeof volumes)[number]) => number): readonly Sample[] =>
    volumes.map((volume) => [{ volume: volume.volume }, pick(volume)]);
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
  const perStatement = (pick: (volume: VolumeInsights) => number): readonly Sample[] =>
    measured.map((volume) => [{ volume: volume.name }, pick(volume)]);
  const perBackup = (pick: (backup: VolumeBackup) => number): readonly Sample[] =>
    node.backup?.volumes.held.map((backup) => [{ volume: backup.log.name }, pick(backup)]) ?? [];
  return prometheusText([
    gauge('up_seconds', 'For how long the process has been running.', [[{}, process.uptime()]]),
    counter('cpu_seconds_total', 'Processor time of the process.', [[{}, processorSeconds()]]),
    gauge('memory_bytes', 'Memory of the process that is not swapped out.', [
      [{}, process.memoryUsage.rss()],
    ]),
    gauge(
      'certificate_expiry_seconds',
      'When the first of its certificates expires, on the Unix clock; only with TLS.',
      tls === null ? [] : [[{}, tls.expiryMs / 1_000]],
    ),
    counter(
      'plain_accepted_total',
      'Requests and WebSockets without TLS that --allow-plain let in.',
      tls === null ? [] : [[{}, tls.plainAdmitted]],
    ),
    counter(
      'request_exceptions_total',
      'Requests that an unexpected exception ended; the log has each one.',
      [[{}, requestBugCount()]],
    ),
    gauge(
      'cluster_nodes_reachable',
      'Responding storage nodes, of the six that keep the registers of the cluster.',
      probe === null ? [] : [[{}, probe.reachable]],
    ),
    gauge(
      'cluster_write_quorum',
      '0 while fewer than four of those six respond, so that no volume can be opened.',
      probe === null ? [] : [[{}, probe.hasWriteQuorum ? 1 : 0]],
    ),
    gauge('streams', 'Client streams open.', [[{}, sessions.streams]]),
    gauge(
      'engines',
      'SQL engines: of volumes, of moments of the past, and one kept ready for the next.',
      Object.entries(node.engines).map(([kind, count]) => [{ kind }, count]),
    ),
    gauge('websockets', 'WebSockets open.', [[{}, sessions.webSockets]]),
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
      'LSN of the newest handed-over commit.',
      perVolume(({ log }) => log.headLsn),
    ),
    gauge(
      'writable',
      '0 while no write can begin: too few storage nodes answer, or have room.',
      perVolume(({ log }) => (log.obstacle === null ? 1 : 0)),
    ),
    gauge(
      'read_lease',
      '1 while the read lease is held.',
      perVolume(({ log }) => (log.hasReadLease ? 1 : 0)),
    ),
    counter(
      'redo_bytes_total',
      'Redo written, which is sent to each of six segments.',
      perVolume(({ log }) => log.redoBytes),
    ),
    counter(
      'commits_total',
      'Mini-transactions handed over.',
      perVolume(({ engine }) => engine.commits),
    ),
    counter('append_messages_total', 'Messages with redo records, to all storage nodes together.', [
      [{}, node.appendsSent],
    ]),
    counter(
      'statements_total',
      'Statements run.',
      perVolume(({ engine }) => engine.statements),
    ),
    histogram(
      'statement_seconds',
      'How long statements took, from their being sent to SQLite until their client had the result.',
      measured.map(({ name, ever }) => [{ volume: name }, ever.durations]),
    ),
    counter(
      'statement_failures_total',
      'Statements that ended with an error.',
      perStatement(({ ever }) => ever.failures),
    ),
    counter(
      'statement_wait_seconds_total',
      'Time that statements spent, by what they waited for: cpu, storage, lock, quorum or client.',
      measured.flatMap(({ name, ever }) =>
        Object.entries(ever.waitSeconds).map(([state, spent]) => [{ volume: name, state }, spent] as const),
      ),
    ),
    gauge(
      'connections',
      'Engine connections.',
      perVolume(({ engine }) => engine.connections),
    ),
    gauge(
      'page_cache_bytes',
      'Bytes of pages cached.',
      perVolume(({ engine }) => engine.pageCache.bytes),
    ),
    counter(
      'page_cache_hits_total',
      'Page reads served by the cache.',
      perVolume(({ engine }) => engine.pageCache.hits),
    ),
    counter(
      'page_cache_misses_total',
      'Page reads that asked storage.',
      perVolume(({ engine }) => engine.pageCache.misses),
    ),
    gauge(
      'storage_node_connected',
      '1 while the append stream is up.',
      perNode((n) => (n.connected ? 1 : 0)),
    ),
    gauge(
      'storage_node_lag_records',
      'Records the node is behind the head.',
      perNode((n) => n.lagRecords),
    ),
    gauge(
      'storage_node_queued_bytes',
      'Bytes sent or queued and not acknowledged.',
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
      'backup_lag_seconds',
      'For how long the oldest commit has waited that cannot be restored yet.',
      perBackup(({ lagMs }) => lagMs / 1000),
    ),
    gauge(
      'backup_failing_volumes',
      'Volumes whose backup fails, or has failed its last trial restore.',
      node.backup === null ? [] : [[{}, node.backup.volumes.failingCount]],
    ),
  ]);
}

function seconds(milliseconds: number | null): number | null {
  return milliseconds === null ? null : milliseconds / 1000;
}

function processorSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000_000;
}
