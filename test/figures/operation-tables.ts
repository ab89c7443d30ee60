/** Makes the tables of clones, backtracks, failovers and the other operations. */
import { type Cost, cpuMsOf } from '../../bench/bulk/cost-meter.ts';
import { MB } from '../../bench/imported-table.ts';
import type { DesignResult } from '../../bench/suites/design.ts';
import { MIB } from '../../src/base/limits.ts';
import { commandOf, resultsOf } from './runs.ts';
import { originOf, required, table, tableOf, text } from './format.ts';

const { design } = resultsOf<{ design: DesignResult[] }>('design');

const sizeText = (megabytes: number): string =>
  megabytes >= 1_000 ? `${megabytes / 1_000} GB` : `${megabytes} MB`;
const timeText = (ms: number): string =>
  ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${Math.round(ms)} ms`;
const percent = (share: number): string => `${Math.round(100 * share)}%`;

export function designTable(): string {
  const of = (system: string): DesignResult[] => design.filter((result) => result.system === system);
  const [ours, theirs] = [of('Tidemark'), of('PostgreSQL')];
  const { version } = required(theirs[0], 'the design of PostgreSQL');
  const rows = (title: string, cell: (result: DesignResult) => string): string[][] =>
    ours.map((own, at) => [
      at === 0 ? title : 'the same',
      sizeText(own.megabytes),
      cell(own),
      cell(required(theirs[at], `PostgreSQL at ${own.megabytes} MB`)),
    ]);
  return tableOf(
    'design',
    ['operation', 'data', 'Tidemark', `PostgreSQL ${version}`],
    [
      ...rows('a clone, against a copy of the database', ({ cloneMs }) => timeText(cloneMs)),
      ...rows('a backtrack, against a point-in-time recovery', ({ backtrackMs }) => timeText(backtrackMs)),
      ...rows('bytes that a one-row commit sends to the other copies', ({ sent }) => text(sent)),
      ...rows('bytes that it receives from them', ({ received }) => text(received)),
    ],
  );
}

export function failoverTable(): string {
  const [pauses = {}] = Object.values(resultsOf<Record<string, Record<string, number[]>>>('failover'));
  return tableOf(
    'failover',
    ['event', 'runs', 'longest pause'],
    Object.entries(pauses).map(([event, ms]) => [event, String(ms.length), timeText(Math.max(...ms))]),
  );
}

export function bulkTable(): string {
  const { sizeBytes, costs } = resultsOf<{ sizeBytes: number; costs: Record<string, Cost> }>('bulk');
  const titles: Record<string, string> = {
    restart: 'restart of every process',
    scan: 'scan of every row',
    refill: 'copying the volume to a storage node whose disk was wiped',
    rewrite: 'one statement that rewrites every row',
  };
  const steps = tableOf(
    'bulk',
    ['step, on 1 GB', 'seconds', 'CPU ms per MB'],
    Object.entries(costs).map(([step, cost]) => [
      titles[step] ?? step,
      cost.wallMs / 1_000,
      cpuMsOf(cost) / (sizeBytes / MB),
    ]),
  );
  const peakOf = (role: 'compute' | 'storage'): string =>
    text(Math.max(...Object.values(costs).map((cost) => cost[role].heapBytes)) / MIB);
  return `${steps}\n\nThe compute node took at most ${peakOf('compute')} MiB, and a storage node ${peakOf('storage')} MiB.`;
}

export function overloadTable(): string {
  const points = resultsOf<{ name: string; offered: number; served: number }[]>('overload');
  const titles = {
    'transactions/http': 'transactions over HTTP',
    'transactions/websocket': 'transactions over WebSocket',
    'writes/http': 'single writes over HTTP',
    'writes/websocket': 'single writes over WebSocket',
  };
  const served = (name: string, offered: number): string =>
    percent(
      required(
        points.find((one) => one.name === name && one.offered === offered),
        name,
      ).served,
    );
  return tableOf(
    'overload',
    ['share of the capacity that succeeds', 'at 3 times the capacity', 'at 10 times'],
    Object.entries(titles).map(([name, title]) => [title, served(name, 3), served(name, 10)]),
  );
}

export function proxyTable(): string {
  const { latencies, largeMib } = resultsOf<{
    latencies: { scheme: string; directMs: number; proxiedMs: number }[];
    largeMib: number;
  }>('proxy');
  return table(
    `*${originOf('proxy')}: \`${commandOf('proxy').text}\`.* The proxy took at most ${text(largeMib)} MiB.`,
    ['median time of a one-row commit', 'direct, ms', 'through the proxy, ms'],
    latencies.map(({ scheme, directMs, proxiedMs }) => [
      scheme === 'ws' ? 'over WebSocket' : 'over HTTP',
      directMs,
      proxiedMs,
    ]),
  );
}
