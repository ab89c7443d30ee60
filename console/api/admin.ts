/** The client for the compute node's admin API. */
import type { RestoreProgress } from '../../compute-node/backup/restore/messages.ts';
import type { InsightsReport, StatementReport } from '../../compute-node/insights/report.ts';
import type { NodeSummary, OperationProgress } from '../../compute-node/operations/nodes.ts';
import type { ScrubProgress } from '../../compute-node/operations/scrub.ts';
import type { OperationStatus } from '../../compute-node/operations/running-operations.ts';
import type { Pulse } from '../../compute-node/monitoring/live-status.ts';
import type { ToldRights } from '../../compute-node/server/admin/access.ts';
import type { ToldMerge, ToldRestore } from '../../compute-node/server/admin/diff.ts';
import type { Topology, TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { RestOfTable } from '../../compute-node/diff/first-rows.ts';
import type { ToldDiffEvent } from '../../compute-node/diff/json.ts';
import type {
  Backtracked,
  HistoryWindow,
  Snapshot,
  VolumeNode,
} from '../../compute-node/volumes/timelines/api.ts';
import type { Commits, Timeline } from '../../compute-node/volumes/timelines/history.ts';
import type { ClusterReport } from '../../cli/client/admin.ts';
import { askJson, askLines } from './request.ts';

export type {
  Backtracked,
  ClusterReport,
  HistoryWindow,
  InsightsReport,
  NodeSummary,
  OperationProgress,
  OperationStatus,
  Pulse,
  ScrubProgress,
  Snapshot,
  StatementReport,
  Timeline,
  ToldDiffEvent,
  ToldMerge,
  ToldRestore,
  TopologyNode,
  VolumeNode,
};

export type PulseNode = Pulse['nodes'][number];

export type Commit = Commits['commits'][number];

export interface SettledMoment {
  readonly lsn: number;
  readonly committedAtMicros: number | null;
}

export type LoadPoint = InsightsReport['load'][number];

const SOON_MS = 15_000;

const volumePath = (name: string): string => `-/volumes/${encodeURIComponent(name)}`;

export const admin = {
  me: () => askJson<ToldRights>('-/me', { timeoutMs: SOON_MS }),
  status: () => askJson<ClusterReport>('-/status', { timeoutMs: 30_000 }),
  pulse: (volume: string) =>
    askJson<Pulse>(`-/pulse?volume=${encodeURIComponent(volume)}`, { timeoutMs: SOON_MS }),
  tree: async () =>
    (await askJson<{ volumes: readonly VolumeNode[] }>('-/tree', { timeoutMs: SOON_MS })).volumes,
  topology: async () => (await askJson<Topology>('-/topology', { timeoutMs: SOON_MS })).nodes,
  statements: async () =>
    (await askJson<Pick<ClusterReport, 'statements'>>('-/statements', { timeoutMs: SOON_MS })).statements,
  nodes: async () => (await askJson<{ nodes: readonly NodeSummary[] }>('-/nodes')).nodes,
  operations: async () =>
    (await askJson<{ operations: readonly OperationStatus[] }>('-/operations', { timeoutMs: SOON_MS }))
      .operations,

  createVolume: (name: string) => askJson('-/volumes', { method: 'POST', body: { name } }),
  dropVolume: (name: string) => askJson(`${volumePath(name)}?force=true`, { method: 'DELETE' }),
  clone: (source: string, name: string) => askJson('-/clones', { method: 'POST', body: { source, name } }),
  backtrack: (name: string, to: string) =>
    askJson<Backtracked>(`${volumePath(name)}/backtrack`, { method: 'POST', body: { to } }),
  snapshots: async (name: string) =>
    (await askJson<{ snapshots: readonly Snapshot[] }>(`${volumePath(name)}/snapshots`)).snapshots,
  createSnapshot: (volume: string, name: string, at: string | null) =>
    askJson<Snapshot>(`${volumePath(volume)}/snapshots`, {
      method: 'POST',
      body: at === null ? { name } : { name, at },
    }),
  dropSnapshot: (volume: string, name: string) =>
    askJson(`${volumePath(volume)}/snapshots/${encodeURIComponent(name)}`, { method: 'DELETE' }),
  window: (name: string) => askJson<HistoryWindow>(`${volumePath(name)}/window`, { timeoutMs: SOON_MS }),
  setWindow: (name: string, windowMs: number) =>
    askJson<HistoryWindow>(`${volumePath(name)}/window`, { method: 'PUT', body: { windowMs } }),
  moment: (name: string, at: string) =>
    askJson<SettledMoment>(`${volumePath(name)}/moment?at=${encodeURIComponent(at)}`, { timeoutMs: SOON_MS }),
  timeline: (name: string) => askJson<Timeline>(`${volumePath(name)}/timeline`, { timeoutMs: SOON_MS }),
  commits: (name: string, before: number | null, limit: number) =>
    askJson<Commits>(
      `${volumePath(name)}/commits?limit=${limit}${before === null ? '' : `&before=${before}`}`,
      { timeoutMs: SOON_MS },
    ),

  /** Rows beyond `rowsPerTable` are only counted. */
  diff: (
    from: string,
    to: string,
    options: { rowsPerTable?: number; table?: string },
    signal?: AbortSignal,
  ) =>
    askLines<ToldDiffEvent | RestOfTable>('-/diff', {
      method: 'POST',
      body: { from, to, ...options },
      signal,
    }),
  merge: (wish: {
    readonly from: string;
    readonly into: string;
    readonly base?: string;
    readonly policy?: string;
    readonly dryRun?: boolean;
  }) => askJson<ToldMerge>('-/merge', { method: 'POST', body: wish }),
  restoreRows: (from: string, select: string, dryRun: boolean) =>
    askJson<ToldRestore>('-/restore-rows', { method: 'POST', body: { from, select, dryRun } }),
  backup: () => askJson<{ readonly url: string }>('-/backup', { timeoutMs: SOON_MS }),
  restoreBackup: (volume: string, at: string, name: string) =>
    askLines<RestoreProgress | { readonly done: true }>('-/restores', {
      method: 'POST',
      body: { volume, at, name },
    }),

  insights: (volume: string, fromMs: number, toMs: number) =>
    askJson<InsightsReport>(
      `-/insights?volume=${encodeURIComponent(volume)}&from=${Math.round(fromMs)}&to=${Math.round(toMs)}`,
      { timeoutMs: SOON_MS },
    ),

  failOver: (volume: string, to: string) =>
    askJson(`${volumePath(volume)}/failover`, { method: 'POST', body: { to } }),
  addNode: (node: string) => askJson('-/nodes', { method: 'POST', body: { node } }),
  drain: (node: string, cancel = false) =>
    askLines<OperationProgress>(`-/nodes/${encodeURIComponent(node)}/drain`, {
      method: 'POST',
      body: cancel ? { cancel } : {},
    }),
  replace: (node: string, by: string) =>
    askLines<OperationProgress>(`-/nodes/${encodeURIComponent(node)}/replace`, {
      method: 'POST',
      body: { by },
    }),
  scrub: (wish: { readonly volume?: string; readonly node?: string }) =>
    askLines<ScrubProgress>('-/scrub', { method: 'POST', body: wish }),
  killStatement: (id: string) =>
    askJson(`-/statements/${encodeURIComponent(id)}/kill`, { method: 'POST', body: {} }),
} as const;
