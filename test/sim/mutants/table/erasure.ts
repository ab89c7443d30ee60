/** The rules by which a dropped volume's bytes are erased, and nothing else is. */
import type { Mutant } from '../mutant.ts';

const JOURNAL = 'storage-node/adapters/journal.ts';
const STORE = 'storage-node/adapters/level-store.ts';
const LIFETIME = 'compute-node/timelines/lifetime.ts';
const JOURNAL_TESTS = 'test/unit/storage-node/adapters/journal.test.ts';
const STORE_TESTS = 'test/unit/storage-node/store-erasure.test.ts';
const EXPIRING_TESTS = 'test/unit/compute-node/features/backup/expiring-clones.test.ts';
const COPY_TESTS = 'test/unit/compute-node/timelines/leftover-copies.test.ts';

export const ERASURE_MUTANTS: readonly Mutant[] = [
  {
    name: 'erasure-overwrites-live-entries',
    rule: 'An erasure overwrites only the journal entries that a checkpoint has released.',
    arena: 'tests',
    hint: { file: JOURNAL_TESTS, title: 'erases old entries' },
    edits: [{ file: JOURNAL, find: 'this.#ring.spentIn(first, end)', replace: '[{ from: first, to: end }]' }],
  },
  {
    name: 'erasure-deletes-live-key',
    rule: 'An erasure repeats the deletion only of a key that has no value.',
    arena: 'tests',
    hint: { file: STORE_TESTS, title: 'loses no live value' },
    edits: [
      { file: STORE, find: 'if ((await this.#db.get(first)) !== undefined) return false;', replace: '' },
    ],
  },
  {
    name: 'value-file-deleted-before-flush',
    rule: 'A value file is deleted only when the values that have moved out of it are durable.',
    arena: 'tests',
    hint: {
      file: 'test/unit/storage-node/old-formats/value-files/migration.test.ts',
      title: 'loses nothing in a power cut',
    },
    edits: [
      {
        file: 'storage-node/old-formats/value-files/migration.ts',
        find: 'await store.flush();',
        replace: '',
      },
    ],
  },
  {
    name: 'erasure-forgotten-in-restart',
    rule: 'An erasure follows every restart.',
    arena: 'tests',
    hint: { file: 'test/unit/storage-node/driver/eraser.test.ts', title: 'after a restart' },
    edits: [{ file: 'storage-node/driver/eraser.ts', find: 'options.isNewDirectory ?', replace: 'true ?' }],
  },
  {
    name: 'erasure-drops-clone-of-user',
    rule: "Only Tidemark's own copies are dropped with their source.",
    arena: 'tests',
    hint: { file: COPY_TESTS, title: 'has taken over' },
    edits: [{ file: LIFETIME, find: "purpose !== 'user'", replace: 'true' }],
  },
  {
    name: 'kept-clone-gets-no-backup',
    rule: 'A clone that was made to expire is backed up once a user keeps it.',
    arena: 'tests',
    hint: { file: EXPIRING_TESTS, title: 'from when a user keeps it' },
    edits: [{ file: LIFETIME, find: 'skipsBackup && mayExpire', replace: 'skipsBackup' }],
  },
  {
    name: 'backup-of-expiring-clone-stops',
    rule: 'The backup of a clone that was made to expire continues once it has begun.',
    arena: 'tests',
    hint: { file: EXPIRING_TESTS, title: 'never lets a backup stop' },
    edits: [
      {
        file: 'compute-node/features/backup/upload/exclusions.ts',
        find: '({ wantsBackup: undefined })',
        replace: '({})',
      },
    ],
  },
];
