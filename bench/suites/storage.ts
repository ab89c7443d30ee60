/**
 * Measures what bulk writes cost the storage nodes. With --beside, two releases take turns (A B B A …), each turn on
 * a new cluster. The suite `large` measures how the times grow with the size.
 */
import { copyFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { freeSpaceOf, requireFreeSpace } from '../../src/adapters/free-space.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { median } from '../contest.ts';
import { openPlain } from '../large/plain-sqlite.ts';
import { DIGEST, writePlain } from '../large/statements.ts';
import { REWRITE, type Source, type Turn, takeTurn, WINDOW_MS } from '../large/storage-turn.ts';
import { notOurs } from '../own-cluster.ts';
import { metric } from '../report.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';

const MB = 1e6;
/** Six nodes share one disk, and each briefly has the log and two versions of every page, uncompressed. */
const DISK_FACTOR = 20;

const FIGURES: Readonly<Record<keyof Turn, string>> = {
  importMbPerSecond: 'import, MB/s',
  rewriteMbPerSecond: 'rewrite, MB/s',
  writtenShare: 'bytes written per node by a rewrite, relative to the data',
  diskShare: 'disk space of an idle node, relative to the data',
  scanSlowdown: 'time of a scan during garbage collection, relative to idle nodes',
  cachedCommitsPerSecond: 'cached one-row commits a second',
  coldCommitsPerSecond: 'cold one-row commits a second',
};

export const storage: Suite = {
  name: 'storage',
  about: 'what an import and a rewrite of 1 GB cost the storage nodes, and of 5 GB with --full',
  run: async (context) => {
    const { beside, isQuick, shortLoad, load, scratch } = context;
    const bytes = (isQuick ? 200 : shortLoad === null ? 5_000 : 1_000) * MB;
    requireFreeSpace(await freeSpaceOf(scratch)(), bytes * DISK_FACTOR, scratch);
    context.say(`Writing a file of ${bytes / MB} MB…`);
    const source = await writeSource(join(scratch, 'source.sqlite'), bytes);
    const ours: Turn[] = [];
    const theirs: Turn[] = [];
    const releases = beside === null ? [null] : [beside, null];
    for (let round = 1; round <= load.rounds; round += 1) {
      for (const release of round % 2 === 1 ? releases : releases.toReversed()) {
        context.say(`${release ?? 'This release'}, round ${round} of ${load.rounds}…`);
        (release === null ? ours : theirs).push(await measure(context, release, source));
      }
    }
    const sides = beside === null ? [ours] : [ours, theirs];
    const of = (turns: readonly Turn[], figure: keyof Turn): number =>
      median(turns.map((turn) => turn[figure]));
    const compared = (bound: typeof atMost, figure: keyof Turn, wanted: number): Target => {
      const found = beside === null ? null : ratio(of(ours, figure), of(theirs, figure));
      return bound(`${FIGURES[figure]}, compared with ${beside ?? 'another release'}`, wanted, '×', found);
    };
    return {
      tables: [
        {
          title: `Storage nodes with ${(source.sizeBytes / MB).toFixed(0)} MB`,
          head: ['', 'this release', ...(beside === null ? [] : [beside])],
          rows: Object.entries(FIGURES).map(([figure, name]) => [
            name,
            ...sides.map((turns) => metric(of(turns, figure as keyof Turn))),
          ]),
          note: "The rewritten rows equal plain SQLite's. The targets compare with version 0.4.0.",
        },
      ],
      targets: [
        compared(atLeast, 'importMbPerSecond', 1.4),
        compared(atLeast, 'rewriteMbPerSecond', 1.5),
        atMost(FIGURES.writtenShare, 4.5, '×', of(ours, 'writtenShare')),
        compared(atMost, 'diskShare', 1.3),
        atMost(FIGURES.scanSlowdown, 2, '×', of(ours, 'scanSlowdown')),
        compared(atLeast, 'cachedCommitsPerSecond', 0.97),
        compared(atLeast, 'coldCommitsPerSecond', 0.97),
      ],
      results: { ours, theirs },
    };
  },
};

function measure(context: SuiteContext, release: string | null, source: Source): Promise<Turn> {
  const options = {
    release,
    computeArgs: [`--temp-dir=${context.scratch}`, '--page-cache-bytes=32MiB'],
    env: {
      TIDEMARK_JOURNAL_BYTES: String(DEFAULT_JOURNAL_BYTES),
      TIDEMARK_WINDOW_MS: String(WINDOW_MS),
      // A cache file would keep reads from the storage nodes.
      TIDEMARK_CACHE_DISK_BYTES: '0',
    },
  };
  return context.withCluster(options, ({ own, target }) => {
    if (own === null || target === null) throw notOurs('this suite reads the counters of local processes');
    return takeTurn(own, { ...target, volume: 'storage' }, source);
  });
}

async function writeSource(path: string, bytes: number): Promise<Source> {
  const rows = await writePlain(path, bytes);
  const copy = `${path}.copy`;
  copyFileSync(path, copy);
  const db = await openPlain(copy);
  try {
    db.exec(REWRITE);
    const digest = String(Object.values(db.prepare(DIGEST).get() ?? {})[0]);
    return { path, rows, digest, sizeBytes: statSync(path).size };
  } finally {
    db.close();
    rmSync(copy);
  }
}
