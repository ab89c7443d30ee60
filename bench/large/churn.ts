/**
 * Rewrites a volume again and again with a short history window, and follows its disk space. The space that it needs
 * is that of the imported volume, once for the live data and once for each version that the window still covers.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { QUIET_SECONDS } from './cost-meter.ts';
import { type Operation, rehearse, writeSource } from './data-set.ts';
import { ORDERS } from './orders.ts';
import { LIKE_UP, MB, requireScratch, StoredVolume } from './stored-volume.ts';
import { TidemarkSide } from './tidemark-side.ts';

export const CHURN_MEGABYTES = 200;
const REWRITES = 20;
const WINDOW_MS = 10_000;
/** This moves most bytes of every row, but changes neither its size nor how well it compresses. */
const REWRITE = 'UPDATE orders SET email = details, remark = email, details = remark';
/** Six nodes have room for a dozen compressed versions each, which is far beyond the target. */
const DISK_FACTOR = 40;
const MAX_SHARE = 2;

export interface Reading {
  readonly atMs: number;
  readonly nodeBytes: number;
}

export interface Churn {
  /** The space of the imported volume on one node. */
  readonly liveBytes: number;
  readonly afterRewrites: readonly Reading[];
  readonly atRest: Reading;
}

export async function measureChurn(context: SuiteContext, bytes: number): Promise<SuiteOutcome> {
  const { say } = context;
  await requireScratch(context, bytes * DISK_FACTOR);
  say(`Writing ${bytes / MB} MB, and rewriting it ${REWRITES} times in plain SQLite…`);
  const source = await writeSource(ORDERS, join(context.scratch, 'source.sqlite'), bytes);
  const statements = Array.from({ length: REWRITES }, () => ({ sql: REWRITE }));
  const rewrites: Operation = { name: 'churn', title: 'churn', kind: 'write', plan: () => ({ statements }) };
  const { final } = await rehearse(source, [rewrites]);
  const options = { ...LIKE_UP, env: { ...LIKE_UP.env, TIDEMARK_WINDOW_MS: String(WINDOW_MS) } };
  const churn = await StoredVolume.with(context, options, async (volume): Promise<Churn> => {
    const side = new TidemarkSide(context, volume, source);
    say('Importing it…');
    await side.import();
    rmSync(source.path);
    const [liveBytes, startMs] = [volume.nodeBytes, performance.now()];
    const read = (): Reading => ({ atMs: performance.now() - startMs, nodeBytes: volume.nodeBytes });
    const afterRewrites: Reading[] = [];
    for (const statement of statements) {
      await side.run([statement]);
      afterRewrites.push(read());
      const megabytes = metric(afterRewrites.at(-1)!.nodeBytes / MB);
      say(`After rewrite ${afterRewrites.length} of ${REWRITES}, a node has ${megabytes} MB.`);
    }
    say('Waiting for the history to expire…');
    // Records are collected at one interval, and the files that held them at the next.
    await volume.meter.measure(() => sleep(WINDOW_MS), 2 * QUIET_SECONDS + 1);
    const atRest = read();
    say("Comparing the result with plain SQLite's…");
    await side.verify(final);
    return { liveBytes, afterRewrites, atRest };
  });
  return churnOutcome(source.sizeBytes, churn);
}

export function churnOutcome(sizeBytes: number, churn: Churn): SuiteOutcome {
  const { liveBytes, afterRewrites, atRest } = churn;
  const neededBytes = ({ atMs }: Reading): number =>
    liveBytes * (1 + afterRewrites.filter((one) => one.atMs <= atMs && one.atMs > atMs - WINDOW_MS).length);
  const shareOf = (reading: Reading): number => reading.nodeBytes / neededBytes(reading);
  const rowOf = (name: string, reading: Reading): readonly string[] => [
    name,
    (reading.atMs / 1_000).toFixed(0),
    ...[reading.nodeBytes / MB, neededBytes(reading) / MB, shareOf(reading)].map(metric),
  ];
  const late = afterRewrites.slice(Math.floor(afterRewrites.length / 2));
  return {
    tables: [
      {
        title: `Disk space while ${(sizeBytes / MB).toFixed(0)} MB are rewritten, with a window of ${WINDOW_MS / 1_000} s`,
        head: ['', 'seconds', 'MB per node', 'live data and history, MB', 'ratio'],
        rows: [...afterRewrites.map((one, i) => rowOf(`rewrite ${i + 1}`, one)), rowOf('at rest', atRest)],
        note: "Each version counts with the space that the import took. The result equals plain SQLite's.",
      },
    ],
    targets: [
      atMost(
        'disk space in the second half of the rewrites, relative to the live data and its history',
        MAX_SHARE,
        '×',
        Math.max(...late.map(shareOf)),
      ),
      atMost('disk space at rest, relative to the live data', MAX_SHARE, '×', shareOf(atRest)),
    ],
    results: { churn: { sizeBytes, windowMs: WINDOW_MS, ...churn } },
  };
}
