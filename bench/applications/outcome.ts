/** Presents the turns of an application's cases as tables and targets. */
import { clientsText, hasRoughMetric, median, ROUGH_NOTE, spreadText } from '../contest.ts';
import { metric } from '../report.ts';
import type { SuiteOutcome, Table } from '../suite.ts';
import { atMost, type Target } from '../target.ts';
import type { Case } from './application.ts';
import { POSTGRES } from './postgres.ts';
import { type Series, type Turn, USUAL_CLIENTS } from './turns.ts';

const CALLS_FOR_P99 = 1_000;

export interface Measured {
  readonly what: Case;
  readonly clients: number;
  /** The first is this release. */
  readonly series: readonly Series[];
}

export function outcomeOf(title: string, measured: readonly Measured[]): SuiteOutcome {
  return {
    tables: [...new Set(measured.map(({ clients }) => clients))].map((count) =>
      tableOf(
        `${title}: ${clientsText(count)}`,
        measured.filter(({ clients }) => clients === count),
      ),
    ),
    targets: measured.filter(({ clients }) => clients === USUAL_CLIENTS).flatMap(targetsOf),
    results: Object.fromEntries(
      measured.map(({ what, clients, series }) => [`${what.name}, ${clientsText(clients)}`, series]),
    ),
  };
}

function tableOf(title: string, measured: readonly Measured[]): Table {
  const rows = measured.flatMap(({ what, series }) =>
    series.map((each, i) => {
      const all = (field: keyof Turn): number[] => each.turns.map((turn) => Math.round(turn[field]));
      const parts = [all('mainThreadMicros'), all('otherThreadsMicros'), all('storageMicros')];
      return [
        i === 0 ? what.name : '',
        each.system,
        spreadText(all('cpuMicros'), metric),
        parts.map((part) => metric(median(part))).join(' + '),
        i === 0 ? '' : spreadText(cpuRatios(series[0]!, each), (value) => value.toFixed(2)),
        spreadText(all('perSecond'), metric),
        each.p50Ms.toFixed(2),
        `${each.calls < CALLS_FOR_P99 ? '~' : ''}${each.p99Ms.toFixed(2)}`,
      ];
    }),
  );
  return {
    title,
    head: ['', '', 'CPU µs per call', 'parts', 'CPU ratio', 'calls/s', 'p50 ms', 'p99 ms'],
    rows,
    note: [
      "Figures are medians (ranges) of the turns. A ratio is this release's CPU time relative to that of its row.",
      "The parts are the SQL server's main threads, its other threads, and the storage nodes or standbys.",
      'PostgreSQL always has a light client.',
      ...(hasRoughMetric(rows) ? [ROUGH_NOTE] : []),
    ].join('\n'),
  };
}

export function cpuRatios(ours: Series, theirs: Series): number[] {
  return ours.turns.map(({ cpuMicros }, i) => cpuMicros / theirs.turns[i]!.cpuMicros);
}

function targetsOf({ what, series }: Measured): Target[] {
  const theirs = series.find(({ system }) => system === POSTGRES);
  if (theirs === undefined) return [];
  const found = median(cpuRatios(series[0]!, theirs));
  return [
    atMost(
      `${what.name}: CPU time relative to PostgreSQL, unprepared`,
      1,
      '×',
      Number.isFinite(found) ? found : null,
    ),
  ];
}
