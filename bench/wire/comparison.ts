/**
 * Compares bytes and messages per commit with a system that ships pages (page-shipping.ts), for several
 * checkpoint intervals.
 */
import { metric } from '../report.ts';
import type { SuiteOutcome } from '../suite.ts';
import { COPIES, type Counted } from './count.ts';
import { shipPages, spanMicros } from './page-shipping.ts';

/**
 * The five transfers go from the primary to its volume, to that volume's mirror, to the standby, to the
 * standby's volume, and to that volume's mirror (figure 2 of the Aurora paper).
 */
const TRANSFERS_TO_FOUR_COPIES = 5;
const INTERVALS_SECONDS = [0.1, 0.3, 1, 3, 10, 30, 100, 300];
const FAIR_SECONDS = 1;
const WHY_FAIR =
  ' One checkpoint per second is the fair comparison: after a crash such a system replays everything since its last checkpoint, whereas a Tidemark takeover replays nothing. ' +
  'On a table so large that no page changes twice between checkpoints, longer intervals cost the same.';
const WANTED_FACTOR = 25;

export interface ComparedTable {
  /** The table's name, which includes its size. */
  readonly name: string;
  /** The number of leaf pages. */
  readonly leaves: number;
  readonly counted: Counted;
}

/** The target refers to the last of `tables`. */
export function comparison(tables: readonly ComparedTable[]): SuiteOutcome {
  const compared = tables.map(compare);
  const fair = compared.at(-1)!;
  return {
    tables: compared.map(({ name, own, clients, measuredSeconds, points }) => ({
      title: `Compared with a system that ships pages: one-row updates of ${name}, ${clients} clients`,
      head: [
        'seconds between checkpoints',
        'pages per update',
        'bytes to four copies',
        'bytes to six copies',
        'bytes vs Tidemark',
        'messages vs Tidemark',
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
        `Tidemark sends ${metric(own.bytes)} bytes and ${own.messages.toFixed(2)} messages to six copies, at ${metric(own.perSecond)} updates/s. ` +
        `≈ marks an interval longer than the run, estimated from the uniform choice of rows.${name === fair.name ? WHY_FAIR : ''}`,
    })),
    charts: [
      {
        title: 'Bytes sent per update',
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
        name: `bytes to six copies with page shipping and one checkpoint per second, relative to Tidemark (${fair.name})`,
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
 * Returns the expected number of pages that this many random updates change: leaf pages, and the first page,
 * which has the change counter.
 */
export function changedBy(updates: number, leaves: number): number {
  return 1 + leaves * (1 - (1 - 1 / leaves) ** updates);
}
