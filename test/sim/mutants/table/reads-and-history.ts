/** Mutants of page reads, the GC horizon, garbage collection, timelines, and the engine's part in them. */
import type { Mutant } from '../mutant.ts';

const READ_REQUESTS = 'storage-node/core/pages/read-requests.ts';
const PAGE_READ = 'storage-node/core/pages/page-read.ts';
const NEEDS = 'storage-node/core/pages/needs.ts';
const COLLECT = 'storage-node/core/pages/collect.ts';
const FOLD = 'storage-node/core/pages/fold.ts';
const FLOOR_WINDOW = 'compute-node/log/write/writer-floor.ts';
const FLOOR_KEEPER = 'compute-node/log/write/io/floor-keeper.ts';
const TRACKER = 'src/quorum/volume-tracker.ts';
const PAGE_CACHE = 'compute-node/engine/worker/vfs/page-cache.ts';
const VOLUME_FILE = 'compute-node/engine/worker/vfs/volume-file.ts';
const BATCH_RUN = 'compute-node/engine/batch-run.ts';
const OUTPUT = 'compute-node/engine/worker/output.ts';

function inPagesTest(name: string, title: string): Pick<Mutant, 'arena' | 'hint'> {
  return { arena: 'tests', hint: { file: `test/unit/storage-node/core/pages/${name}.test.ts`, title } };
}

function inHydrationTest(title: string): Pick<Mutant, 'arena' | 'hint'> {
  return { arena: 'tests', hint: { file: 'test/unit/storage-node/core/members/hydration.test.ts', title } };
}

export const READS_AND_HISTORY: readonly Mutant[] = [
  {
    name: 'read-from-lagging-segment',
    rule: 'A segment serves a read point only when its SCL has reached the tail there. Otherwise it responds BEHIND.',
    arena: 'pages',
    edits: [{ file: READ_REQUESTS, find: 'if (segment.scl < requiredScl) {', replace: 'if (false) {' }],
  },
  {
    name: 'scl-compared-with-the-lsn',
    rule: 'A segment can serve L when its SCL has reached tail(PG, L), not L itself, so an idle PG can always serve. Both the reader and the segment apply this, and the mutant removes both.',
    arena: 'take-over',
    edits: [
      {
        file: TRACKER,
        find: 'return Math.min(at, this.#stateOf(pg).tail) as Lsn;',
        replace: 'return at;',
      },
      {
        file: READ_REQUESTS,
        find: 'const isHeld = body.requiredScl <= body.lsn && segment.holdsThrough(body.lsn);',
        replace: 'const isHeld = false;',
      },
    ],
  },
  {
    name: 'read-below-the-floor',
    rule: 'A read below the GC horizon is refused (GONE) unless it is pinned.',
    arena: 'pages',
    edits: [
      {
        file: READ_REQUESTS,
        find: "throw new TidemarkError('GONE', `history below ${retention.floor} is no longer retained`);",
        replace: '',
      },
    ],
  },
  {
    name: 'invisible-records-shown',
    rule: 'A read point sees the records of its own run and of its parent up to the branch point, and none that were rewound.',
    arena: 'pages',
    edits: [
      {
        file: PAGE_READ,
        find: 'if (isVisible(path, segment.volume, record.lsn)) search.deltas.push(record);',
        replace: 'search.deltas.push(record);',
      },
    ],
  },
  {
    name: 'page-history-unchecked',
    rule: 'Every record of a page names its predecessor, so a missing record is reported as damage instead of yielding an older page.',
    arena: 'pages',
    edits: [
      {
        file: PAGE_READ,
        find: 'if (prevLsn === null || prevLsn === before) continue;',
        replace: 'continue;',
      },
    ],
  },
  {
    name: 'head-of-page-not-cached',
    rule: 'A head read that ends at a record older than the newest known one is reported as damage.',
    arena: 'pages',
    edits: [
      {
        file: PAGE_READ,
        find: 'if (own !== undefined) checkHead(point, own, page, lsn);',
        replace: '',
      },
    ],
  },
  {
    name: 'collection-above-a-reader',
    rule: 'The GC horizon never rises above a live read point.',
    arena: 'floor',
    edits: [
      {
        file: FLOOR_WINDOW,
        find: 'return Math.min(this.#samples[0]!.lsn, lowestReadPoint) as Lsn;',
        replace: 'return this.#samples[0]!.lsn;',
      },
    ],
  },
  {
    name: 'collection-above-the-window',
    rule: 'The GC horizon never rises above the start of the history window.',
    arena: 'floor',
    edits: [
      {
        file: FLOOR_WINDOW,
        find: 'return Math.min(this.#samples[0]!.lsn, lowestReadPoint) as Lsn;',
        replace: 'return lowestReadPoint;',
      },
      { file: FLOOR_WINDOW, find: 'if (index < 0) return null;', replace: 'if (index < 0) index = 0;' },
    ],
  },
  {
    name: 'collection-above-a-pin',
    rule: 'Garbage collection keeps what a pin needs.',
    arena: 'pages',
    edits: [
      {
        file: NEEDS,
        find: ' && !pinned.overlaps(entry.firstLsn, end);',
        replace: ';',
      },
    ],
  },
  {
    name: 'newest-below-the-floor-is-enough',
    rule: 'After a backtrack the head may descend from an older point, so each retained run keeps the base of its own lowest read point.',
    arena: 'pages',
    edits: [
      {
        file: NEEDS,
        find: 'for (const need of this.#oldestOfRuns) keepFrom = Math.min(keepFrom, baseOf(need) ?? keepFrom) as Lsn;',
        replace:
          'keepFrom = Math.min(keepFrom, entries.findLast((entry) => entry.isPermanent)?.firstLsn ?? keepFrom) as Lsn;',
      },
    ],
  },
  {
    name: 'pinned-branch-taken-as-undone',
    rule: 'Records are undone only if no pin sees them either.',
    ...inPagesTest('long-past', 'stay if a pin sees them'),
    edits: [{ file: NEEDS, find: '[...this.#oldestOfRuns, ...this.#pins]', replace: 'this.#oldestOfRuns' }],
  },
  {
    name: 'partial-span-kept',
    rule: 'A node that lacks the end of an unfinished large commit still collects the part that it has.',
    ...inPagesTest('long-past', 'of a large commit expire'),
    edits: [{ file: NEEDS, find: 'reachOf(segment) + 1', replace: 'pagesThrough + 1' }],
  },
  {
    name: 'undone-without-stub',
    rule: 'Collected undone records leave a stub, whose backlink reveals the loss of the record before them.',
    ...inPagesTest('long-past', 'leave a stub'),
    edits: [{ file: NEEDS, find: 'return { gone, stubs };', replace: 'return { gone, stubs: [] };' }],
  },
  {
    name: 'folded-image-thinned',
    rule: 'A fold drops the cached head, which may name the key of its image as one to delete.',
    ...inPagesTest('long-past', 'keep a folded image'),
    edits: [{ file: FOLD, find: 'segment.chains.heads.drop(page);', replace: '' }],
  },
  {
    name: 'fold-within-a-bundle',
    rule: 'A folded image lies at the end of an entry, or it would hide the rest of a bundle.',
    ...inPagesTest('long-past', 'ends within a bundle'),
    edits: [{ file: FOLD, find: 'if (lsn !== endOf(chain)) continue;', replace: '' }],
  },
  {
    name: 'fold-beside-a-round',
    rule: 'A fold runs in place of a round, which could otherwise delete its image.',
    ...inPagesTest('long-past', 'are folded once'),
    edits: [
      {
        file: 'storage-node/core/background/segment-tasks.ts',
        find: "'coalescing', this.#folding(segment)",
        replace: "'sampling', this.#folding(segment)",
      },
    ],
  },
  {
    name: 'collection-above-the-horizon',
    rule: 'Collection stays below the committed GC horizon.',
    ...inPagesTest('collect', 'deletes page history below'),
    edits: [
      {
        file: COLLECT,
        find: 'Math.min(segment.floor, segment.coalesced + 1) as Lsn',
        replace: '(segment.coalesced + 1) as Lsn',
      },
    ],
  },
  {
    name: 'bundle-across-the-horizon-collected',
    rule: 'An undone bundle stays while it reaches the GC horizon. Two lines ensure that, and the mutant removes both.',
    ...inPagesTest('long-past', 'reaches the GC horizon'),
    edits: [
      { file: NEEDS, find: 'return lastLsn < this.#floor && ', replace: 'return ' },
      {
        file: NEEDS,
        find: ' || isRetained(runs, { floor, pins: [] }, { volume, run: id, lsn: lastLsn })',
        replace: '',
      },
    ],
  },
  {
    name: 'deltas-of-the-head-collected',
    rule: 'Collection keeps the records between a page’s base and the GC horizon.',
    ...inPagesTest('long-past', 'expire although'),
    edits: [
      {
        file: NEEDS,
        find: 'return end < keepFrom &&',
        replace: 'return (end < keepFrom || !entry.isImage) &&',
      },
    ],
  },
  {
    name: 'log-of-remembered-rounds-collected',
    rule: 'The log reaches back to the start of the remembered rounds.',
    ...inPagesTest('collect', 'what a lost round would need'),
    edits: [
      {
        file: 'storage-node/core/pages/flush.ts',
        find: 'neededFrom: log.neededFrom',
        replace: 'neededFrom: coalesced',
      },
    ],
  },
  {
    name: 'collection-overtakes-a-copy',
    rule: 'While a peer copies pages through some LSN, no image above that LSN replaces history.',
    ...inHydrationTest('waits for the copy'),
    edits: [{ file: COLLECT, find: ' && !isCopied)', replace: ')' }],
  },
  {
    name: 'overtaken-copy-used',
    rule: 'A newcomer takes no pages from a source that has collected beyond the LSN of its copy.',
    ...inHydrationTest('start again if the source has forgotten'),
    edits: [
      {
        file: 'storage-node/core/members/hydration.ts',
        find: '  requireWhole(segment, source, reply);\n',
        replace: '',
      },
    ],
  },
  {
    name: 'overtaken-repair-used',
    rule: 'A repair takes no pages from a source that has collected beyond the LSN of its copy.',
    ...inHydrationTest('delays the repair'),
    edits: [
      {
        file: 'storage-node/core/scrub/repair.ts',
        find: '    requireWhole(segment, peer, reply);\n',
        replace: '',
      },
    ],
  },
  {
    name: 'round-above-the-vdl',
    rule: 'A round takes only records at or below the VDL.',
    ...inPagesTest('coalesce', 'above the VDL'),
    edits: [
      {
        file: 'storage-node/core/pages/coalesce.ts',
        find: '    segment.settledLsn,\n',
        replace: '    segment.scl,\n',
      },
    ],
  },
  {
    name: 'round-across-runs',
    rule: 'A round lies in one run.',
    ...inPagesTest('long-past', 'do not pile up'),
    edits: [{ file: 'storage-node/core/segment/held-log.ts', find: 'pieceRun !== run || ', replace: '' }],
  },
  {
    name: 'floor-raised-around-a-pin',
    rule: 'The GC horizon is raised by a compare-and-set of the retention register, which orders it with pins.',
    arena: 'floor',
    edits: [
      {
        file: FLOOR_KEEPER,
        find: 'const current = decodeRetention(bytes);',
        replace: 'const current = this.#retention;',
      },
    ],
  },
  {
    name: 'destructive-act-on-an-uncommitted-floor',
    rule: 'History is collected only up to a committed GC horizon.',
    arena: 'floor',
    edits: [
      {
        file: FLOOR_KEEPER,
        find: 'return encodeRetention({ ...current, floor });',
        replace:
          'this.#bytes = encodeRetention({ ...current, floor });\n      this.#reported = new Set();\n      this.#reportingSince = new Map();\n      return this.#bytes;',
      },
    ],
  },
  {
    name: 'eviction-above-vdl',
    rule: 'No page whose newest change is above VDL is evicted, because storage could not serve it.',
    arena: 'engine',
    edits: [
      {
        file: PAGE_CACHE,
        find: 'if (next === undefined || next.lsn > vdl) break;',
        replace: 'if (next === undefined) break;',
      },
    ],
  },
  {
    name: 'stale-snapshot-allowed-to-write',
    rule: 'A transaction that read an older state than the newest MTR may not write.',
    arena: 'engine',
    edits: [
      {
        file: VOLUME_FILE,
        find: "if (!this.isNewest) return 'stale';",
        replace: '',
      },
      {
        file: VOLUME_FILE,
        find: "assert(this.isNewest, 'a commit must be based on the latest commit');",
        replace: '',
      },
      {
        file: 'compute-node/engine/worker/write-permission.ts',
        find: 'return file.lock >= LOCK.shared && !file.isNewest;',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'newest-page-seen-forgotten',
    rule: 'A response waits for the newest page that its SQLite connection ever read, for any client.',
    arena: 'engine',
    edits: [
      {
        file: VOLUME_FILE,
        find: 'if (lsn > this.#newestVersion) this.#newestVersion = lsn;',
        replace: 'this.#newestVersion = lsn;',
      },
    ],
  },
  {
    name: 'own-commit-not-counted',
    rule: 'A response waits for the commits of its SQLite connection, even those that changed no page.',
    arena: 'engine',
    edits: [{ file: VOLUME_FILE, find: '    this.noteVersion(this.#readPoint);\n', replace: '' }],
  },
  {
    name: 'non-durable-result-released',
    rule: 'A result is sent only when VDL covers what it read or wrote.',
    arena: 'output',
    edits: [
      {
        file: BATCH_RUN,
        find: 'await volume.whenDurable(message.lsn, allowsDelay);',
        replace: '',
      },
    ],
  },
  {
    name: 'strong-result-released-unconfirmed',
    rule: 'A strong result that no MTR of its own covers is confirmed after it was computed.',
    arena: 'output',
    edits: [{ file: BATCH_RUN, find: 'if (confirmation !== null) await confirmation;', replace: '' }],
  },
  {
    name: 'rows-before-a-commit-unconfirmed',
    rule: 'The output of a batch after its last MTR counts as a read, and is confirmed.',
    arena: 'output',
    edits: [
      { file: OUTPUT, find: 'needsConfirmation: this.#isUncovered,', replace: 'needsConfirmation: false,' },
    ],
  },
];
