/** Mutants of the rules that reads on reader threads rely on. */
import type { Mutant } from '../mutant.ts';

const BATCH = 'compute-node/engine/worker/statement-execution.ts';
const SHARED_PAGES = 'compute-node/engine/cache/shared-pages.ts';

export const READERS: readonly Mutant[] = [
  {
    name: 'offloaded-read-point-let-go',
    rule: 'An offloaded read holds its read point until it ends, so that the volume retains that history.',
    arena: 'readers',
    edits: [
      { file: 'compute-node/engine/worker/offloading.ts', find: '  inFlight.add(away);\n', replace: '' },
    ],
  },
  {
    name: 'offloaded-read-not-seen',
    rule: 'An offloaded read counts as seen by its client: the reported LSN is no older than the read point.',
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
    rule: 'An offloaded read uses the read point of its transaction.',
    arena: 'readers',
    edits: [
      {
        file: 'compute-node/engine/worker/handle/read-points.ts',
        find: 'const point = user?.givenReadPoint ?? own;',
        replace: 'const point = own;',
      },
    ],
  },
  {
    name: 'changed-page-not-superseded',
    rule: 'When the writer changes a page, the version that other threads share stops being valid.',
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
    rule: 'A page that was requested before a newer version was written is valid only at the requested read point.',
    arena: 'readers',
    edits: [
      {
        file: SHARED_PAGES,
        find: 'const isCurrent = newer === NONE && this.#lastWritten(bucket) <= at;',
        replace: 'const isCurrent = newer === NONE;',
      },
    ],
  },
  {
    name: 'sqlite-cache-kept-across-read-points',
    rule: 'When a SQLite connection moves to another read point, it discards its cached pages.',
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
    rule: 'A read moves to another thread only if none of its output has been sent.',
    arena: 'readers',
    edits: [
      {
        file: BATCH,
        find: 'if (this.output.bytes - heldBack > MAX_HELD_BACK_BYTES) throw TIME_SLICE_EXCEEDED;',
        replace: 'if (this.output.isPieceFull) yield* this.#postPiece(handle);',
      },
    ],
  },
];
