/**
 * Bytes and messages for each commit beside those of a system that ships pages (page-shipping.ts), over the
 * time between its checkpoints.
 */
import { metric } from '../report.ts';
import type { SuiteOutcome } from '../suite.ts';
import { COPIES, type Counted } from './count.ts';
import { shipPages, spanMicros } from './page-shipping.ts';

/**
 * From the primary to its volume, on to that one's mirror, to the standby, to its volume, and on to that
 * one's mirror (figure 2 of the paper).
 */
const TRANSFERS_TO_FOUR_COPIES = 5;
const INTERVALS_SECONDS = [0.1, 0.3, 1, 3, 10, 30, 100, 300];
const FAIR_SECONDS = 1;
const WHY_FAIR =
  ' Fair is a checkpoint each second: after a crash such a system replays what came since the last one, while a take-over here replays nothing. ' +
  'On a table so large that no page changes twice in between, longer intervals cost the same.';
const WANTED_FACTOR = 25;

export interface ComparedTable {
  /** With its size. */
  readonly name: string;
  /** Pages that hold its rows. */
  readonly leaves: number;
  readonly counted: Counted;
}

/** The last of `tables` is what the target is about. */
export function comparison(tables: readonly ComparedTable[]): SuiteOutcome {
  const compared = tables.map(compare);
  const fair = compared.at(-1)!;
  return {
    tables: compared.map(({ name, own, clients, measuredSeconds, points }) => ({
      title: `Beside a system that ships pages: one-row updates of ${name}, ${clients} clients`,
      head: [
        'seconds between checkpoints',
        'pages for each update',
        'bytes to four copies',
        'bytes to six copies',
        'bytes, to ours',
        'messages, to ours',
      ],
      rows: points.map((point) => [
        String(point.seconds),
        `${point.seconds > measuredSeconds ? '≈ ' : ''}${point.pages.toFixed(2)}`,
        metric(point.bytesToFour),
        metric(point.bytesToSix),
        `${metric(point.bytesToSix / own.bytes)} ×`,
        `${metric(point.messagesToSix / own.messages)} ×`,
      ]),
      note:
        `Ours: ${metric(own.bytes)} bytes and ${own.messages.toFixed(2)} messages to six, at ${metric(own.perSecond)} updates/s. ` +
        `≈: longer than was measured; any row is as likely as another, so the pages can be told.${name === fair.name ? WHY_FAIR : ''}`,
    })),
    charts: [
      {
        title: 'bytes sent for each update',
        xLabel: 'seconds between checkpoints',
        yLabel: 'bytes',
        xLog: true,
        yLog: true,
        series: [
          ...compared.map(({ name, points }) => ({
            name: `pages, ${name}`,
            points: points.map((point) => [point.seconds, point.bytesToSix] as const),
          })),
          {
            name: 'Tidemark',
            points: INTERVALS_SECONDS.map((seconds) => [seconds, fair.own.bytes] as const),
          },
        ],
      },
    ],
    targets: [
      {
        name: `bytes to six copies when pages are shipped, a checkpoint each second, to ours (${fair.name})`,
        wanted: WANTED_FACTOR,
        is: 'at-least',
        unit: '×',
        found:
          fair.measuredSeconds < FAIR_SECONDS
            ? null
            : fair.points.find(({ seconds }) => seconds === FAIR_SECONDS)!.bytesToSix / fair.own.bytes,
      },
    ],
    results: { pageShipping: compared },
  };
}

function compare({ name, leaves, counted }: ComparedTable) {
  const { clients, commits, networkBytes, messages, log, binaryLogBytes } = counted;
  const measuredSeconds = spanMicros(log.commits) / 1e6;
  return {
    name,
    clients,
    measuredSeconds,
    own: {
      bytes: networkBytes / commits,
      messages: messages / commits,
      perSecond: commits / measuredSeconds,
    },
    points: INTERVALS_SECONDS.map((seconds) => {
      const shipped = shipPages(log, binaryLogBytes, seconds * 1_000, (updates) =>
        changedBy(updates, leaves),
      );
      return {
        seconds,
        pages: shipped.pages,
        bytesToFour: shipped.bytes * TRANSFERS_TO_FOUR_COPIES,
        bytesToSix: shipped.bytes * COPIES,
        messagesToSix: shipped.messages * COPIES,
      };
    }),
  };
}

/**
 * Pages that so many updates of any rows are expected to change: of those with rows, and the first, where
 * each commit is counted.
 */
export function changedBy(updates: number, leaves: number): number {
  return 1 + leaves * (1 - (1 - 1 / leaves) ** updates);
}
