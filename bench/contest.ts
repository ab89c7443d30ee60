/**
 * Compares contenders in one run. Contenders and client counts alternate over several rounds, because a
 * machine's speed varies from minute to minute. Each result is the median of its rounds, and ratios compare
 * medians.
 */
import { Histogram } from './histogram.ts';
import { type LoadResult, type Metrics, type Operation, runLoad } from './load.ts';
import { metric } from './report.ts';
import type { Chart, LoadSettings, Table } from './suite.ts';

export interface Contender {
  readonly name: string;
  /** Returns this many connected clients. */
  crew(clients: number): Promise<Crew>;
}

export interface Crew {
  /** One operation per client. */
  readonly operations: readonly Operation[];
  close(): Promise<void> | void;
}

/** One contender's result at one client count, as tables and charts show it. */
export interface Placing {
  readonly contender: string;
  readonly clients: number;
  readonly median: Metrics;
  /** All rounds together, because one round rarely has enough samples for its tail. */
  readonly pooled?: Pick<LoadResult, 'operations' | 'p99Ms' | 'p999Ms' | 'maxMs'>;
}

export interface Standing extends Placing {
  readonly rounds: readonly LoadResult[];
}

const WARM_UP_PHASES = 20;
const MOST_WARM_UP_MS = 20_000;

const PROGRESS_INTERVAL_MS = 3_000;
/** A percentile is marked as rough when fewer samples than this lie above it. */
const TAIL_SAMPLES = 10;

export const ROUGH_NOTE =
  '~ marks a rough figure: p99 needs 1,000 samples and p99.9 needs 10,000. Raise --seconds for more samples.';

/** How reports show contenders. The JSON results keep the short names. */
const LABELS: Readonly<Record<string, string>> = {
  floor: 'Baseline, TCP',
  'floor over gRPC': 'Baseline, gRPC',
  'in process': 'Tidemark, in process',
  WebSocket: 'Tidemark, WebSocket',
  HTTP: 'Tidemark, HTTP',
  '@libsql/client': 'Tidemark, @libsql/client',
};

const METRICS = ['perSecond', 'p50Ms', 'p95Ms', 'p99Ms', 'p999Ms', 'maxMs'] as const;

export interface ContestOptions {
  readonly contenders: readonly Contender[];
  readonly clients: readonly number[];
  readonly load: LoadSettings;
  readonly say: (text: string) => void;
  /** A time of `performance.now()`. Rounds after the first are skipped if they would end later. */
  readonly deadlineMs?: number;
  /** The expected duration of what follows the contest, which is added to the estimate. */
  readonly afterwardsMs?: number;
}

export async function contest(options: ContestOptions): Promise<Standing[]> {
  const { contenders, clients, load, say, deadlineMs = Infinity, afterwardsMs = 0 } = options;
  const entries = clients.flatMap((count) =>
    contenders.map((contender) => ({ contender, count, rounds: [] as LoadResult[], pool: new Histogram() })),
  );
  const startedMs = performance.now();
  let turns = 0;
  let saidMs = -Infinity;
  /** Estimates the time until this many turns are done. The pauses between turns so far will recur. */
  const untilMs = (count: number): number =>
    (count - turns) *
    (turns === 0 ? load.warmUpMs + load.durationMs : (performance.now() - startedMs) / turns);
  for (let round = 0; round < load.rounds; round++) {
    if (round > 0 && performance.now() + untilMs(turns + entries.length) > deadlineMs) {
      say(
        `Stopping after round ${round} of ${load.rounds} to end on time; --rounds ${load.rounds} runs them all.`,
      );
      break;
    }
    for (const { contender, count, rounds, pool } of entries) {
      if (performance.now() - saidMs >= PROGRESS_INTERVAL_MS) {
        saidMs = performance.now();
        const leftMs = untilMs(load.rounds * entries.length) + afterwardsMs;
        const turn = `${labelOf(contender.name)}, ${clientsText(count)}`;
        say(`Round ${round + 1} of ${load.rounds}, ${durationText(leftMs)} left: ${turn}…`);
      }
      rounds.push(await measure(contender, count, load, pool));
      turns += 1;
    }
  }
  return entries.map(({ contender, count, rounds, pool }) => {
    // A round in which nothing finished has a throughput of zero, but no latency.
    const answered = rounds.filter(({ operations }) => operations > 0);
    const perSecond = median(rounds.map((result) => result.perSecond));
    return {
      contender: contender.name,
      clients: count,
      rounds,
      median: { ...mediansOf(answered.length > 0 ? answered : rounds), perSecond },
      pooled: {
        operations: pool.count,
        p99Ms: pool.percentileMs(0.99),
        p999Ms: pool.percentileMs(0.999),
        maxMs: pool.maxMs,
      },
    };
  });
}

/** Measures one contender once. */
export async function measure(
  contender: Contender,
  clients: number,
  { warmUpMs, durationMs }: Pick<LoadSettings, 'warmUpMs' | 'durationMs'>,
  pool?: Histogram,
): Promise<LoadResult> {
  const crew = await contender.crew(clients);
  try {
    return await runLoad({ operations: crew.operations, warmUpMs, durationMs, pool });
  } finally {
    await crew.close();
  }
}

/**
 * Warms up a contender. V8 keeps optimizing for half a minute in every process, and short phases would
 * measure that. The warm-up grows with the length of a phase, up to a limit.
 */
export async function warmUp(
  contender: Contender,
  clients: number,
  { load, say }: Pick<ContestOptions, 'load' | 'say'>,
): Promise<void> {
  say(`Warming up ${labelOf(contender.name)}…`);
  const durationMs = Math.min(WARM_UP_PHASES * load.durationMs, MOST_WARM_UP_MS);
  await measure(contender, clients, { warmUpMs: 0, durationMs });
}

function mediansOf(results: readonly Metrics[]): Metrics {
  return Object.fromEntries(
    METRICS.map((name) => [name, median(results.map((result) => result[name]))]),
  ) as unknown as Metrics;
}

/** Returns the median, or the lower of the two middle values. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)] ?? Number.NaN;
}

/** Formats the median with the range, or a lone value. */
export function spreadText(values: readonly number[], format: (value: number) => string): string {
  const range = values.length === 1 ? '' : ` (${format(Math.min(...values))}–${format(Math.max(...values))})`;
  return `${format(median(values))}${range}`;
}

export function findStanding(
  standings: readonly Placing[],
  contender: string,
  clients: number,
): Metrics | undefined {
  return standings.find((found) => found.contender === contender && found.clients === clients)?.median;
}

export function standingsTable(title: string, operation: string, standings: readonly Placing[]): Table {
  const rows = standings.map((placing) => {
    const { p50, p95, p99, p999, max } = latencyCells(placing);
    const { contender, clients, median: found } = placing;
    return [labelOf(contender), String(clients), metric(found.perSecond), p50, p95, p99, p999, max];
  });
  return {
    title,
    head: ['', 'clients', `${operation}/s`, 'p50 ms', 'p95 ms', 'p99 ms', 'p99.9 ms', 'max ms'],
    rows,
    ...(hasRoughMetric(rows) ? { note: ROUGH_NOTE } : {}),
  };
}

/** Adds lines to a table's note. */
export function withNotes(table: Table, ...notes: readonly string[]): Table {
  const lines = table.note === undefined ? notes : [...notes, table.note];
  return lines.length === 0 ? table : { ...table, note: lines.join('\n') };
}

type LatencyCells = Readonly<Record<'p50' | 'p95' | 'p99' | 'p999' | 'max', string>>;

/** Formats milliseconds. A tail percentile gets a `~` unless it is known to have enough samples. */
export function latencyCells({ median: found, pooled }: Placing): LatencyCells {
  const plain = (ms: number): string => (pooled?.operations === 0 ? '-' : ms.toFixed(2));
  const tail = (ms: number, oneIn: number): string => {
    const isRough =
      pooled === undefined || (pooled.operations > 0 && pooled.operations < TAIL_SAMPLES * oneIn);
    return `${isRough ? '~' : ''}${plain(ms)}`;
  };
  return {
    p50: plain(found.p50Ms),
    p95: plain(found.p95Ms),
    p99: tail(pooled?.p99Ms ?? found.p99Ms, 100),
    p999: tail(pooled?.p999Ms ?? found.p999Ms, 1_000),
    max: plain(pooled?.maxMs ?? found.maxMs),
  };
}

export function hasRoughMetric(rows: Table['rows']): boolean {
  return rows.some((row) => row.some((cell) => cell.startsWith('~')));
}

export function labelOf(contender: string): string {
  return LABELS[contender] ?? contender;
}

/** Returns charts of throughput, p50 and p99 by number of clients. */
export function standingsCharts(operation: string, standings: readonly Placing[]): Chart[] {
  const chart = (title: string, yLabel: string, of: (found: Metrics) => number): Chart => ({
    title,
    xLabel: 'clients',
    yLabel,
    xLog: true,
    yLog: true,
    series: [...new Set(standings.map(({ contender }) => contender))].map((name) => ({
      name: labelOf(name),
      points: standings
        .filter(({ contender }) => contender === name)
        .map(({ clients, median: found }) => [clients, of(found)] as const),
    })),
  });
  return [
    chart(`Throughput, ${operation} per second`, '/s', ({ perSecond }) => perSecond),
    chart('Median latency (p50)', 'ms', ({ p50Ms }) => p50Ms),
    chart('Tail latency (p99)', 'ms', ({ p99Ms }) => p99Ms),
  ];
}

export function durationText(ms: number): string {
  return ms < 120_000 ? `about ${Math.ceil(ms / 1_000)} s` : `about ${Math.round(ms / 60_000)} minutes`;
}

export function clientsText(count: number): string {
  return `${count} client${count === 1 ? '' : 's'}`;
}
