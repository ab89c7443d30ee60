/** Mutants of the rules by which an import, an export, a sync or ALTER COLUMN is right or fails. */
import type { Mutant } from '../mutant.ts';

const CHECK = 'compute-node/features/import/check-database.ts';
const FILES = 'test/unit/compute-node/features/import/computed-indexes.test.ts';
const POSITION = 'compute-node/features/embedded-replicas/position.ts';
const POSITIONS = 'test/unit/compute-node/features/embedded-replicas/position.test.ts';
const LIBSQL = 'compute-node/features/embedded-replicas/libsql';
const UNPROVEN = 'test/unit/compute-node/features/embedded-replicas/libsql/unproven-indexes.test.ts';

export const IMPORTS: readonly Mutant[] = [
  {
    name: 'unlisted-function-goes-to-libsql',
    rule: 'An index goes to libSQL only if all its functions and operators are in the allow-list.',
    arena: 'tests',
    hint: { file: UNPROVEN, title: 'printf' },
    edits: [
      {
        file: `${LIBSQL}/doubts.ts`,
        find: 'ALLOW_LIST.get(name);',
        replace: "ALLOW_LIST.get(name) ?? ALLOW_LIST.get('IN');",
      },
    ],
  },
  {
    name: 'unproven-row-goes-to-libsql',
    rule: 'An index goes to libSQL only if the operands in all its rows are in their domains.',
    arena: 'tests',
    hint: { file: UNPROVEN, title: 'is refused from the first row' },
    edits: [
      {
        file: `${LIBSQL}/unproven-indexes.ts`,
        find: 'if (doubt !== null) rowChecks',
        replace: "if (doubt === '') rowChecks",
      },
    ],
  },
  {
    name: 'export-trusts-stored-columns',
    rule: 'In an export, an indexed STORED column needs the proof too, because an UPDATE computes it again.',
    arena: 'tests',
    hint: { file: UNPROVEN, title: 'which an export may not have' },
    edits: [
      {
        file: `${LIBSQL}/indexed-tables.ts`,
        find: " || (hidden === STORED && use === 'write')",
        replace: '',
      },
    ],
  },
  {
    name: 'alter-column-changes-values',
    rule: 'ALTER COLUMN refuses a conversion that does not read back as it was.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/engine/alter-column.test.ts', title: 'refuses to change the' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/alter-column.ts',
        find: 'rows.verifyValuesStay();',
        replace: '',
      },
    ],
  },
  {
    name: 'import-keeps-stale-column',
    rule: 'An import computes a stored column again if this SQLite gives other values.',
    arena: 'tests',
    hint: { file: FILES, title: 'computes a stored column again' },
    edits: [{ file: CHECK, find: '...recomputeStoredColumns(this.#lib, db),', replace: '' }],
  },
  {
    name: 'import-enforces-broken-keys',
    rule: 'A file that violates its foreign keys is imported only with an option.',
    arena: 'tests',
    hint: { file: FILES, title: 'needs an option' },
    edits: [{ file: CHECK, find: 'if (!isDecided) refuseBrokenKeys(notes);', replace: '' }],
  },
  {
    name: 'replica-remembers-an-lsn',
    rule: "An embedded replica's position names one state, even if the volume uses its LSNs again.",
    arena: 'tests',
    hint: { file: POSITIONS, title: 'knows no position of another history' },
    edits: [
      {
        file: POSITION,
        find: '(!directory.level.hasNewFormats) return current',
        replace: '(true) return current',
      },
      {
        file: POSITION,
        find: '(!directory.level.hasNewFormats) return pointAt',
        replace: '(true) return pointAt',
      },
    ],
  },
  {
    name: 'replica-gets-the-nearest-state',
    rule: 'A position that the volume never had gets all pages.',
    arena: 'tests',
    hint: { file: POSITIONS, title: 'knows no position of another history' },
    edits: [{ file: POSITION, find: 'state?.micros === position', replace: 'state !== null' }],
  },
];
