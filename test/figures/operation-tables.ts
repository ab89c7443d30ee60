/** Makes the tables of clones, backtracks, failovers and the other operations. */
import type { DesignResult } from '../../bench/suites/design.ts';
import { commandOf, resultsOf } from './runs.ts';
import { originOf, required, table, tableOf, text } from './format.ts';

const { design } = resultsOf<{ design: DesignResult[] }>('design');

const sizeText = (megabytes: number): string =>
  megabytes >= 1_000 ? `${megabytes / 1_000} GB` : `${megabytes} MB`;
const timeText = (ms: number): string =>
  ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${Math.round(ms)} ms`;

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
