/** Mutants of the rules that make up for what LevelDB does not promise. */
import { inCase, type Mutant } from '../mutant.ts';

const LEVELDB_CASES = 'test/support/storage/leveldb-cases.ts';
const STORE = 'storage-node/adapters/level-store.ts';
const TURNS = 'storage-node/adapters/level-turns.ts';
const RANGE = 'storage-node/adapters/level-range.ts';

export const LEVELDB_MUTANTS: readonly Mutant[] = [
  {
    name: 'leveldb-flush-overlaps-a-write',
    rule: 'A flush begins while no write is in LevelDB, which would take it into its group.',
    ...inCase(LEVELDB_CASES, 'waits for room'),
    edits: [{ file: STORE, find: "this.#write('flushing'", replace: "this.#run('flushing'" }],
  },
  {
    name: 'leveldb-flush-without-proof',
    rule: 'A flush succeeds only if the older write-ahead logs are gone.',
    ...inCase(LEVELDB_CASES, 'cannot create the next log'),
    edits: [{ file: STORE, find: ') <= lastLog)', replace: ') < 0)' }],
  },
  {
    name: 'leveldb-write-after-failure',
    rule: 'No write follows a failed one, which may have left half a record in the log.',
    ...inCase(LEVELDB_CASES, 'after a failed batch'),
    edits: [{ file: TURNS, find: 'this.#next.then(work)', replace: 'this.#next.then(work, work)' }],
  },
  {
    name: 'leveldb-snapshot-spans-writes',
    rule: 'A read overlaps at most one write, so that no table keeps two versions of a key for it.',
    ...inCase(LEVELDB_CASES, 'a slow read'),
    edits: [{ file: TURNS, find: 'Promise.allSettled(this.#reads)', replace: 'undefined' }],
  },
  {
    name: 'leveldb-write-during-compaction',
    rule: 'No write runs during a manual compaction, between whose inputs its table could land.',
    ...inCase(LEVELDB_CASES, 'during a manual compaction'),
    edits: [{ file: STORE, find: "this.#write('compacting'", replace: "this.#run('compacting'" }],
  },
  {
    name: 'leveldb-limit-hides-error',
    rule: 'A range that stops at its limit fails if LevelDB has skipped a table.',
    ...inCase(LEVELDB_CASES, 'with a limit'),
    edits: [{ file: RANGE, find: 'iterator._nextv(Math.min(', replace: 'iterator.nextv(Math.min(' }],
  },
  {
    name: 'leveldb-budget-hides-error',
    rule: 'A range that stops at its budget of bytes fails if LevelDB has skipped a table.',
    ...inCase(LEVELDB_CASES, 'with a budget'),
    edits: [{ file: RANGE, find: 'await endEarly(iterator, stop, lastFetch);', replace: '' }],
  },
];
