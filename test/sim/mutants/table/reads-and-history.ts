/** Page reads, floor and collection, timelines, and the engine's side of them. */
import type { Mutant } from '../mutant.ts';

const READ_REQUESTS = 'storage-node/core/pages/read-requests.ts';
const PAGE_READ = 'storage-node/core/pages/page-read.ts';
const COLLECT = 'storage-node/core/pages/collect.ts';
const FLOOR_WINDOW = 'compute-node/log/write/writer-floor.ts';
const FLOOR_KEEPER = 'compute-node/log/write/io/floor-keeper.ts';
const TRACKER = 'src/quorum/volume-tracker.ts';
const PAGE_CACHE = 'compute-node/engine/worker/vfs/page-cache.ts';
const VOLUME_FILE = 'compute-node/engine/worker/vfs/volume-file.ts';
const BATCH_RUN = 'compute-node/engine/batch-run.ts';
const OUTPUT = 'compute-node/engine/worker/output.ts';

export const READS_AND_HISTORY: readonly Mutant[] = [
  {
    name: 'read-from-lagging-segment',
    rule: 'A segment serves a read point only when its SCL has reached the tail there; else it says BEHIND.',
    arena: 'pages',
    edits: [{ file: READ_REQUESTS, find: 'if (segment.scl < requiredScl) {', replace: 'if (false) {' }],
  },
  {
    name: 'scl-compared-with-the-lsn',
    rule: 'A segment can serve L when its SCL has reached tail(PG, L), not L itself: a quiet PG serves for ever. Who asks knows the tail, and so does a segment that was told it: both are taken out.',
    arena: 'take-over',
    edits: [
      {
        file: TRACKER,
        find: 'return Math.min(at, this.#stateOf(pg).tailAtVdl) as Lsn;',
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
    rule: 'A read below the floor is refused (GONE) unless it is pinned.',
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
    rule: 'A read point sees its own run’s records and its parent’s up to the branch, nothing of a rewound stretch.',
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
    rule: 'Every record of a page names the one before it: what is missing is damage, never an older page in silence.',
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
    name: 'head-of-page-not-remembered',
    rule: 'A head read that ends on an older record than the newest one remembered is damage, not an answer.',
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
    rule: 'The floor is never raised above a live read point.',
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
    rule: 'The floor is never raised above the window’s start.',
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
    rule: 'What a pin needs is kept.',
    arena: 'pages',
    edits: [
      {
        file: COLLECT,
        find: 'return !kept.some(({ from, to }) => end >= from && start <= to);',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'newest-below-the-floor-is-enough',
    rule: 'After a backtrack the head may descend from an older point: each retained run keeps what its own lowest read point starts from.',
    arena: 'pages',
    edits: [
      {
        file: COLLECT,
        find: 'for (const need of needs.oldestOfRuns) keepFrom = Math.min(keepFrom, baseOf(need) ?? keepFrom) as Lsn;',
        replace:
          'keepFrom = Math.min(keepFrom, entries.findLast((entry) => entry.isLasting)?.firstLsn ?? keepFrom) as Lsn;',
      },
    ],
  },
  {
    name: 'floor-raised-around-a-pin',
    rule: 'Raising the floor is a compare-and-set of the retention register, ordered with pins.',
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
    rule: 'History is collected to a committed floor only.',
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
    rule: 'No page whose newest change is above VDL is evicted: storage could not give it back.',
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
        find: 'if (file.lock < LOCK.shared || file.isNewest) return;',
        replace: 'if (true) return;',
      },
    ],
  },
  {
    name: 'newest-page-seen-forgotten',
    rule: 'An answer waits for the newest page that its SQLite connection was ever given, whoever had it then.',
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
    rule: 'An answer waits for what its SQLite connection has committed, also where that changed no page.',
    arena: 'engine',
    edits: [{ file: VOLUME_FILE, find: '    this.noteVersion(this.#readPoint);\n', replace: '' }],
  },
  {
    name: 'non-durable-result-released',
    rule: 'A result is given out only when VDL covers what it saw or wrote.',
    arena: 'output',
    edits: [
      {
        file: BATCH_RUN,
        find: 'await volume.whenDurable(message.lsn, isPatient);',
        replace: '',
      },
    ],
  },
  {
    name: 'strong-result-released-unconfirmed',
    rule: 'A strong result with no MTR of its own behind it is confirmed after it was computed.',
    arena: 'output',
    edits: [{ file: BATCH_RUN, find: 'if (confirmation !== null) await confirmation;', replace: '' }],
  },
  {
    name: 'rows-before-a-commit-unconfirmed',
    rule: 'What a program says after its last MTR is a read, and is confirmed.',
    arena: 'output',
    edits: [
      { file: OUTPUT, find: 'needsConfirmation: this.#isUncovered,', replace: 'needsConfirmation: false,' },
    ],
  },
];
