/** What reads in a thread of their own rely on. */
import type { Mutant } from '../mutant.ts';

const BATCH = 'compute-node/engine/worker/batch-execution.ts';
const SHARED_PAGES = 'compute-node/engine/shared-pages.ts';

export const READERS: readonly Mutant[] = [
  {
    name: 'offloaded-read-point-let-go',
    rule: 'The read point of a read that another thread runs is held until that has ended: the volume keeps its history.',
    arena: 'readers',
    edits: [
      { file: 'compute-node/engine/worker/offloading.ts', find: '  inFlight.add(away);\n', replace: '' },
    ],
  },
  {
    name: 'offloaded-read-not-seen',
    rule: 'A client has seen what another thread has read for it: the LSN that it is told is no older.',
    arena: 'readers',
    edits: [
      {
        file: 'compute-node/engine/worker/offloading.ts',
        find: '  handle.file.noteVersion(readPoint);\n',
        replace: '',
      },
    ],
  },
  {
    name: 'offloaded-read-of-its-own-time',
    rule: 'Another thread reads at the read point of the transaction that the read belongs to.',
    arena: 'readers',
    edits: [
      {
        file: 'compute-node/engine/worker/handle/sql-handle.ts',
        find: 'const point = this.#user?.givenReadPoint ?? own;',
        replace: 'const point = own;',
      },
    ],
  },
  {
    name: 'changed-page-not-superseded',
    rule: 'Once the writer has changed a page, what other threads have of it is valid no further.',
    arena: 'readers',
    edits: [
      {
        file: SHARED_PAGES,
        find: 'if (newest !== NONE && (this.#through[newest] as number) >= lsn) this.#through[newest] = lsn - 1;',
        replace: '',
      },
    ],
  },
  {
    name: 'late-page-taken-for-the-newest',
    rule: 'A page that was asked for before another version of it was written is valid only where it was asked for.',
    arena: 'readers',
    edits: [
      {
        file: SHARED_PAGES,
        find: 'const isCurrent = newer === NONE && (this.#written[bucket] as number) <= at;',
        replace: 'const isCurrent = newer === NONE;',
      },
    ],
  },
  {
    name: 'sqlite-cache-kept-across-read-points',
    rule: 'When a SQLite connection moves to another read point, it forgets the pages that it has.',
    arena: 'readers',
    edits: [
      {
        file: 'compute-node/engine/worker/vfs/change-counter.ts',
        find: '    this.#readPoint = readPoint;\n    this.#value += 1;\n',
        replace: '    this.#readPoint = readPoint;\n',
      },
    ],
  },
  {
    name: 'moved-after-its-first-rows',
    rule: 'A read goes to another thread only while nothing of it was given out.',
    arena: 'readers',
    edits: [
      {
        file: BATCH,
        find: 'if (this.output.bytes - heldBack > MAX_HELD_BACK_BYTES) throw OUTLASTED;',
        replace: 'if (this.output.isPieceFull) yield* this.#postPiece(handle);',
      },
    ],
  },
];
