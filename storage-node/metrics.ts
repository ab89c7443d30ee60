/**
 * Serves `GET /metrics` in Prometheus format for the storage nodes of a process, from each node's in-memory
 * status. It needs its own port, because the nodes' ports speak only gRPC.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { TLSSocket } from 'node:tls';
import { TidemarkError } from '../src/base/errors.ts';
import { counter, gauge, prometheusText, type Sample } from '../src/base/prometheus.ts';
import type { NodeId } from '../src/log/lsn.ts';
import type { SegmentTotals, StatusReply } from '../src/messages/status.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { Tls } from '../src/adapters/tls/tls.ts';
import { acceptTls } from '../src/adapters/tls/accept.ts';
import { totalsOf } from '../src/messages/segment-totals.ts';

interface MeasuredNode {
  readonly nodeId: NodeId;
  readonly az: string;
  /** A client for the node, which runs in this process. */
  readonly client: Pick<StorageNodeClient, 'call' | 'close'>;
}

interface MetricsServer {
  readonly port: number;
  close(): Promise<void>;
}

/** A node that is starting or has failed does not respond, and is reported as down after this timeout. */
const STATUS_TIMEOUT_MS = 1_000;
const MICROS_PER_SECOND = 1_000_000;
const SPACE_KINDS = ['live', 'history', 'log', 'garbage', 'journal'] as const;

export async function serveMetrics(
  { host, port }: { readonly host: string; readonly port: number },
  nodes: readonly MeasuredNode[],
  tls: Tls | null = null,
): Promise<MetricsServer> {
  const server = createServer((request, response) => {
    if (tls !== null && !(request.socket instanceof TLSSocket) && !tls.admitPlain('client')) {
      response
        .writeHead(403, { 'content-type': 'text/plain' })
        .end('This port accepts only TLS: use https://.\n');
      return;
    }
    const isRequested = request.method === 'GET' && /^\/metrics(?:\?|$)/.test(request.url ?? '');
    if (!isRequested) {
      response.writeHead(404, { 'content-type': 'text/plain' }).end('This port serves only GET /metrics.\n');
      return;
    }
    readStatuses(nodes)
      .then((statuses) => {
        const text = storageMetricsText(statuses, tls);
        response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' });
        response.end(text);
      })
      .catch((error: unknown) => {
        // Prometheus shows the failed scrape; the storage nodes go on.
        response
          .writeHead(500, { 'content-type': 'text/plain' })
          .end(`The metrics cannot be read: ${error}\n`);
      });
  });
  const acceptor = tls === null ? null : acceptTls(server, tls, 'http/1.1');
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const why =
        cause.code === 'EADDRINUSE' ? 'is in use by another process' : `cannot be opened: ${cause.message}`;
      reject(
        new TidemarkError('IN_USE', `port ${port} on ${host}, for metrics, ${why}`, {
          cause,
          nextStep: 'Choose another with --metrics-listen, or stop that process.',
        }),
      );
    });
    server.listen(port, host, resolve);
  });
  return {
    port: (server.address() as AddressInfo).port,
    close: async () => {
      acceptor?.close();
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
      for (const { client } of nodes) client.close();
    },
  };
}

interface NodeReading {
  readonly nodeId: string;
  readonly az: string;
  readonly status: StatusReply | null;
}

async function readStatuses(nodes: readonly MeasuredNode[]): Promise<readonly NodeReading[]> {
  return Promise.all(
    nodes.map(async ({ nodeId, az, client }) => {
      const requesting = client.call(
        'status',
        { clusterId: '', onlyTotals: true },
        { timeoutMs: STATUS_TIMEOUT_MS },
      );
      return { nodeId, az, status: await requesting.catch(() => null) };
    }),
  );
}

function storageMetricsText(readings: readonly NodeReading[], tls: Tls | null = null): string {
  const perNode = (pick: (status: StatusReply) => number | null, labels = {}): readonly Sample[] =>
    readings.flatMap(({ nodeId, az, status }): Sample[] => {
      const value = status === null ? null : pick(status);
      return value === null ? [] : [[{ node: nodeId, az, ...labels }, value]];
    });
  const perBudget = (field: 'usedBytes' | 'limitBytes'): readonly Sample[] =>
    readings.flatMap(({ nodeId, az, status }) =>
      (status?.budgets ?? []).map((use): Sample => [{ node: nodeId, az, budget: use.name }, use[field]]),
    );
  const total = (field: keyof SegmentTotals): readonly Sample[] =>
    perNode((status) => totalsOf(status)[field]);
  const { user, system } = process.cpuUsage();
  return prometheusText([
    gauge(
      'storage_up',
      '1 while the node responds; 0 during startup, while it reads its store.',
      readings.map(({ nodeId, az, status }) => [{ node: nodeId, az }, status === null ? 0 : 1]),
    ),
    gauge(
      'storage_up_seconds',
      'Uptime of the node.',
      perNode(({ uptimeMs }) => uptimeMs / 1_000),
    ),
    counter(
      'storage_cpu_seconds_total',
      'CPU time of the process, including all nodes in it.',
      (user + system) / MICROS_PER_SECOND,
    ),
    gauge(
      'storage_certificate_expiry_seconds',
      'Earliest expiry of the certificates of the process, as Unix time; only with TLS.',
      tls === null ? [] : [[{}, tls.expiryMs / 1_000]],
    ),
    counter(
      'storage_plain_accepted_total',
      'Connections and scrapes accepted without TLS because of --allow-plain.',
      tls?.plainAdmitted,
    ),
    gauge(
      'storage_memory_bytes',
      'Memory used by the node, or its share if several nodes run in one process.',
      perNode(({ memoryBytes }) => memoryBytes),
    ),
    gauge(
      'storage_used_bytes',
      'Disk space used by the node.',
      perNode(({ diskBytes }) => diskBytes),
    ),
    gauge(
      'storage_space_bytes',
      'Estimated disk space by kind: live, history, log, garbage or journal.',
      SPACE_KINDS.flatMap((kind) => perNode(({ space }) => space?.[`${kind}Bytes`] ?? null, { kind })),
    ),
    gauge(
      'storage_budget_used_bytes',
      'Use of each budget: log on disk, and records and page_cache in memory.',
      perBudget('usedBytes'),
    ),
    gauge('storage_budget_limit_bytes', 'Size of each budget.', perBudget('limitBytes')),
    gauge(
      'storage_disk_free_bytes',
      'Free space on the disk of the node.',
      perNode(({ disk }) => disk?.freeBytes ?? null),
    ),
    gauge(
      'storage_disk_needed_bytes',
      'Free space required for new transactions to begin.',
      perNode(({ disk }) => disk?.neededBytes ?? null),
    ),
    gauge(
      'storage_disk_hung_seconds',
      'How long a write to the journal has been pending, from 5 seconds on; otherwise 0.',
      perNode(({ diskHungMs = 0 }) => diskHungMs / 1_000),
    ),
    gauge(
      'storage_id_runs_twice',
      '1 while a machine that was replaced still runs under the id of the node.',
      perNode(({ runsTwice }) => (runsTwice ? 1 : 0)),
    ),
    gauge(
      'storage_items',
      'Segments and registers that the node holds or remembers for its peers; about six per volume.',
      perNode(({ items }) => items ?? null),
    ),
    gauge(
      'storage_max_items',
      'Number of items from which the node refuses new volumes; it depends on its memory.',
      perNode(({ maxItems }) => maxItems ?? null),
    ),
    gauge('storage_segments', 'Segments stored on the node.', total('segments')),
    gauge(
      'storage_segments_quarantined',
      'Segments that lost acknowledged data and are recovering it from their peers.',
      total('quarantined'),
    ),
    gauge(
      'storage_segments_filling',
      'Segments that are being copied from peers and do not count in any quorum yet.',
      total('hydrating'),
    ),
    gauge(
      'storage_pages_in_doubt',
      'Suspect pages, which are not served until they are repaired from peers.',
      total('pagesInDoubt'),
    ),
    gauge(
      'storage_uncoalesced_records',
      'Redo records that have not been coalesced into pages yet.',
      total('uncoalescedRecords'),
    ),
    counter(
      'storage_journal_writes_total',
      'Synced writes to the journal; each may make many commits durable.',
      perNode(({ journalWrites }) => journalWrites),
    ),
    counter(
      'storage_journal_write_seconds_total',
      'Total time spent in synced writes to the journal.',
      perNode(({ journalWriteMicros }) => journalWriteMicros / MICROS_PER_SECOND),
    ),
    counter(
      'storage_requests_total',
      'Requests received from compute nodes and peers.',
      perNode(({ requests }) => requests ?? null),
    ),
    counter(
      'storage_page_reads_total',
      'Pages read for compute nodes.',
      perNode(({ readChains }) => readChains.reduce((sum, count) => sum + count, 0)),
    ),
    gauge(
      'storage_last_scrub_seconds',
      'End of the last full scrub, as Unix time; 0 if none has finished.',
      perNode(({ lastScrubMicros }) => lastScrubMicros / MICROS_PER_SECOND),
    ),
  ]);
}
