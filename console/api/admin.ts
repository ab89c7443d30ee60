/** The administration of the compute node. */
import type { BackupStatus } from '../../compute-node/features/backup/status.ts';
import type { LogEntry } from '../../compute-node/features/changes/log/entries.ts';
import type { DiffEventJson } from '../../compute-node/features/diff/json.ts';
import type { MergeJson, RestoreJson } from '../../compute-node/features/diff/server/routes.ts';
import type { InsightsReport, StatementReport } from '../../compute-node/features/insights/report.ts';
import type { LiveStatusReport as LiveStatus } from '../../compute-node/server/admin/status.ts';
import type { Topology, TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { NodeSummary, OperationProgress } from '../../compute-node/operations/nodes.ts';
import type { OperationStatus } from '../../compute-node/operations/running-operations.ts';
import type { ScrubProgress } from '../../compute-node/operations/scrub.ts';
import {
  type AdminRequest,
  type AdminRoute,
  type BodyOf,
  type ClusterReport,
  encodeRequest,
  type LineOf,
  type ResponseOf,
  type VolumePage,
} from '../../compute-node/server/admin/api.ts';
import type { Backtracked, HistoryWindow, Snapshot, VolumeNode } from '../../compute-node/timelines/api.ts';
import type { Commits, Timeline } from '../../compute-node/timelines/history.ts';
import type { PageQuery } from '../../src/access/paging.ts';
import { requestJson, requestLines } from './request.ts';

export type {
  Backtracked,
  ClusterReport,
  DiffEventJson,
  HistoryWindow,
  InsightsReport,
  LiveStatus,
  LogEntry,
  MergeJson,
  NodeSummary,
  OperationProgress,
  OperationStatus,
  RestoreJson,
  ScrubProgress,
  Snapshot,
  StatementReport,
  Timeline,
  TopologyNode,
  VolumeNode,
  VolumePage,
};

export type LiveStatusNode = LiveStatus['nodes'][number];

export type LogQuery = Partial<Record<'at' | 'table' | 'kind', string>> & { readonly limit: number };

export type Commit = Commits['commits'][number];

export type LoadPoint = InsightsReport['load'][number];

const SOON_MS = 15_000;
/** The live status comes from memory, so a longer silence means that what the page shows is out of date. */
const AT_ONCE_MS = 5_000;

/** Calls a route and returns its JSON response. Paths are relative, because a proxy may add a prefix. */
function call<R extends AdminRoute>(
  route: R,
  request: AdminRequest<R> = {},
  timeoutMs?: number,
): Promise<ResponseOf<R>> {
  const { method, path, body } = encodeRequest(route, request);
  return requestJson(path.slice(1), { method, body, timeoutMs });
}

/** Calls a route that streams one JSON object per line. */
function lines<R extends AdminRoute>(
  route: R,
  request: AdminRequest<R>,
  signal?: AbortSignal,
): AsyncGenerator<LineOf<R>> {
  const { method, path, body } = encodeRequest(route, request);
  return requestLines(path.slice(1), { method, body, signal });
}

export const admin = {
  me: () => call('GET /-/me', {}, SOON_MS),
  status: (volume: string) => call('GET /-/status', { query: { pattern: volume } }, 30_000),
  deployment: (volume: string) => call('GET /-/deployments/NAME', { names: [volume] }, SOON_MS),
  liveStatus: (volume: string) => call('GET /-/pulse', { query: { volume } }, AT_ONCE_MS),
  tree: (pattern?: string) => call('GET /-/tree', { query: { sizes: false, pattern } }, SOON_MS),
  volumes: (query: PageQuery) => call('GET /-/volumes', { query }, SOON_MS) as Promise<VolumePage>,
  topology: (pattern: string) =>
    call('GET /-/topology', { query: { pattern } }, SOON_MS) as Promise<Topology>,
  statements: async () => (await call('GET /-/statements', {}, SOON_MS)).statements,
  nodes: async () => (await call('GET /-/nodes', {}, SOON_MS)).nodes,
  redundancy: () => call('GET /-/redundancy', {}, SOON_MS),
  operations: async () => (await call('GET /-/operations', {}, SOON_MS)).operations,

  createVolume: (name: string) => call('POST /-/volumes', { body: { name } }),
  dropVolume: (name: string, skipsBackup: boolean) =>
    call('DELETE /-/volumes/NAME', {
      names: [name],
      query: { force: true, 'skip-backup': skipsBackup || undefined },
    }),
  clone: (body: BodyOf<'POST /-/clones'>) => call('POST /-/clones', { body }),
  maskedClone: (body: BodyOf<'POST /-/masked-clones'>) => lines('POST /-/masked-clones', { body }),
  backtrack: (name: string, to: string, force: boolean) =>
    call('POST /-/volumes/NAME/backtrack', { names: [name], body: { to, force } }),
  snapshots: async (name: string) =>
    (await call('GET /-/volumes/NAME/snapshots', { names: [name] }, SOON_MS)).snapshots,
  createSnapshot: (volume: string, name: string, at: string | null) =>
    call('POST /-/volumes/NAME/snapshots', { names: [volume], body: { name, at: at ?? undefined } }),
  dropSnapshot: (volume: string, name: string) =>
    call('DELETE /-/volumes/NAME/snapshots/NAME', { names: [volume, name] }),
  window: (name: string) => call('GET /-/volumes/NAME/window', { names: [name] }, SOON_MS),
  setWindow: (name: string, windowMs: number) =>
    call('PUT /-/volumes/NAME/window', { names: [name], body: { windowMs } }),
  pointInTime: (name: string, at: string) =>
    call('GET /-/volumes/NAME/moment', { names: [name], query: { at } }, SOON_MS),
  timeline: (name: string) => call('GET /-/volumes/NAME/timeline', { names: [name] }, SOON_MS),
  commits: (name: string, before: number | null, limit: number) =>
    call(
      'GET /-/volumes/NAME/commits',
      { names: [name], query: { limit, before: before ?? undefined } },
      SOON_MS,
    ),
  log: (name: string, query: LogQuery, signal: AbortSignal) =>
    lines('GET /-/volumes/NAME/log', { names: [name], query }, signal),

  /** Rows beyond `rowsPerTable` are only counted. */
  diff: (
    from: string,
    to: string,
    options: { rowsPerTable?: number; table?: string },
    signal?: AbortSignal,
  ) => lines('POST /-/diff', { body: { from, to, ...options } }, signal),
  merge: (body: BodyOf<'POST /-/merge'>) => call('POST /-/merge', { body }),
  /** The LSN of an undo that wrote nothing is another's commit, which no notice may offer to undo. */
  undo: (body: BodyOf<'POST /-/undo'>) =>
    call('POST /-/undo', { body }).then((outcome) =>
      outcome.wroteNothing ? { ...outcome, lsn: null } : outcome,
    ),
  restoreRows: (body: BodyOf<'POST /-/restore-rows'>) => call('POST /-/restore-rows', { body }),
  backup: () => call('GET /-/backup', { query: { limit: 1 } }, SOON_MS) as Promise<BackupStatus>,
  restoreBackup: (volume: string, at: string, name: string) =>
    lines('POST /-/restores', { body: { volume, at, name } }),

  insights: (volume: string, fromMs: number, toMs: number) =>
    call(
      'GET /-/insights',
      { query: { volume, from: Math.round(fromMs), to: Math.round(toMs) } },
      SOON_MS,
    ) as Promise<InsightsReport>,

  failOver: (volume: string, to: string) =>
    call('POST /-/volumes/NAME/failover', { names: [volume], body: { to } }),
  addNode: (node: string) => call('POST /-/nodes', { body: { node } }),
  removeNode: (node: string) => call('DELETE /-/nodes/NAME', { names: [node] }),
  drain: (node: string, cancel = false) =>
    lines('POST /-/nodes/NAME/drain', { names: [node], body: cancel ? { cancel } : {} }),
  replace: (node: string, by: string) => lines('POST /-/nodes/NAME/replace', { names: [node], body: { by } }),
  scrub: (body: BodyOf<'POST /-/scrub'>) => lines('POST /-/scrub', { body }),
  killStatement: (id: string) => call('POST /-/statements/NAME/kill', { names: [id] }),
} as const;
