/** Mutants of the rules of reruns and of the cache file. */
import type { ArenaName } from '../arenas/arenas.ts';
import type { Mutant } from '../mutant.ts';

const RERUNS = 'worker/miss-reruns';
const PAGES = 'cache/shared-pages';
const FILE = 'cache/cache-file';

function mutantsIn(
  arena: ArenaName,
  rows: readonly (readonly [string, string, string, string, string?])[],
): Mutant[] {
  return rows.map(([name, rule, file, find, replace = '']) => ({
    name,
    rule,
    arena,
    edits: [{ file: `compute-node/engine/${file}.ts`, find, replace }],
  }));
}

export const MISS_MUTANTS: readonly Mutant[] = [
  {
    name: 'rerun-after-analyze',
    rule: 'No rerun has the statistics of an earlier attempt. Two lines see to it: such a transaction blocks, and its rollback discards them.',
    arena: 'reruns',
    edits: [
      {
        file: `compute-node/engine/${RERUNS}.ts`,
        find: 'if (handle.changesStatistics) return null;',
        replace: '',
      },
      {
        file: 'compute-node/engine/worker/handle/sql-handle.ts',
        find: 'if (this.#authorizer.changesStatistics) this.#schema.distrust();',
        replace: '',
      },
    ],
  },
  ...mutantsIn('reruns', [
    [
      'rerun-after-output',
      'Only steps whose output has not been sent run again.',
      RERUNS,
      'if (!this.#output.canReturnTo(start.output)) return false;',
    ],
    [
      'rerun-keeps-counts',
      'A rerun restores last_insert_rowid() and the change counts.',
      RERUNS,
      'if (this.#unitCounts !== null) handle.restoreCounts(this.#unitCounts);',
    ],
    [
      'outcome-after-miss-counts',
      'After an interrupting miss, the outcome of the statement is dropped.',
      'worker/handle/step-guards',
      'if (interruption != null) throw interruption;',
      'if (interruption != null && rc !== ROW && rc !== DONE) throw interruption;',
    ],
    [
      'write-after-miss',
      'After an interrupting miss, nothing can be written or committed.',
      'worker/vfs/volume-file',
      'this.missPolicy?.forbidsWrites === true',
      'false',
    ],
    [
      'rerun-after-hidden-write',
      'A query that may have written inside a virtual table does not run again.',
      RERUNS,
      'if (isQuery && mayHaveWritten(handle, running.totalChanges)) return null;',
    ],
    [
      'rerun-without-statistics',
      'The loading of the schema and its statistics is never interrupted.',
      RERUNS,
      'if (isLoadingSchema(handle)) return null;',
    ],
    [
      'rerun-past-pragma',
      'A transaction that has run a PRAGMA is not rolled back for a rerun.',
      RERUNS,
      "if (kind === 'pragma' || kind === 'schema') this.#unit = null;",
    ],
    [
      'rerun-with-trace',
      'A connection with a trace is not rolled back for a rerun.',
      RERUNS,
      '!handle.leavesTrace && ',
    ],
    [
      'rerun-on-newer-snapshot',
      'A concurrent transaction keeps its snapshot across a rerun.',
      RERUNS,
      'connection, handle, hadSnapshot);',
      'connection, handle, false);',
    ],
    [
      'reruns-without-limit',
      'A statement runs again only a limited number of times.',
      RERUNS,
      'start.reruns >= MAX_RERUNS || start.discardedWork + work > MAX_DISCARDED_WORK',
      'false',
    ],
    [
      'rerun-restarts-timeout',
      'The attempts at a statement share its timeout.',
      RERUNS,
      ' - runningMsOf(before)',
    ],
    [
      'rerun-restarts-busy-timeout',
      'The attempts at a statement share its busy timeout.',
      'worker/write-permission',
      ' - (this.#meter?.earlier.lockMs ?? 0)',
    ],
  ]),
  ...mutantsIn('cache-file', [
    [
      'file-not-superseded',
      'A write ends the range of the version in the cache file.',
      PAGES,
      'this.#file?.index.supersede(page, lsn);',
    ],
    [
      'file-not-cleared',
      'Clearing the cache clears its file too.',
      PAGES,
      'this.slots.dropRowsFrom(0, part);\n      this.#file?.index.clear(part);',
      'this.slots.dropRowsFrom(0, part);',
    ],
    [
      'old-version-in-file',
      'Only the newest version of a page enters the cache file.',
      PAGES,
      ' || this.#through[slot] !== Number.POSITIVE_INFINITY',
    ],
    [
      'promoted-without-range',
      'A version keeps its range when it returns from the file to memory.',
      PAGES,
      'const through = file.index.throughIn(fileSlot);',
      'const through = Number.POSITIVE_INFINITY;',
    ],
    [
      'slot-not-checked-after-read',
      'A read of the cache file counts only if the slot has the same stamp afterwards.',
      'cache/file-pages',
      'if (index.stampOf(part, page, at) !== stamp) return false;',
    ],
    [
      'file-without-checksum',
      'A page from the cache file must have the checksum that the index holds.',
      'cache/file-pages',
      'if (pageChecksum(stored) !== checksum) return false;',
    ],
    [
      'lost-commit-kept',
      'A kept file lists only versions that are valid at its durable state.',
      FILE,
      'index.stampOf(part, page, state.lsn)',
      'index.stampOf(part, page, Number.POSITIVE_INFINITY)',
    ],
    [
      'changed-page-revived',
      'A revived file lacks the pages that changed while the volume was closed.',
      FILE,
      ' && !changed.has(page)',
    ],
    [
      'written-page-revived',
      'A revived file lacks the pages that were written while it was being revived.',
      FILE,
      ' && !pages.mayHaveBeenWritten(page)',
    ],
  ]),
];
