/** The rules for rows and packed images outside the extent layer. */
import { inCase, type Mutant } from '../mutant.ts';

const CASES = 'test/support/storage/row-cases.ts';
const ROUND_ROWS = 'storage-node/core/pages/round-rows.ts';

export const ROW_MUTANTS: readonly Mutant[] = [
  {
    name: 'head-older-than-row',
    rule: 'The cached head of a page is dropped when the page gets a row.',
    ...inCase(CASES, 'alternate'),
    edits: [{ file: ROUND_ROWS, find: 'chains.heads.drop(rows.pageAt(i));', replace: '' }],
  },
  {
    name: 'version-older-than-row',
    rule: 'The cached version of a page is dropped when the page gets a newer row.',
    ...inCase(CASES, 'alternate'),
    edits: [{ file: ROUND_ROWS, find: 'cache.dropOlder(name, rows.pageAt(i), rows.lsnAt(i));', replace: '' }],
  },
  {
    name: 'row-head-ignores-entries',
    rule: "A row follows its page's newest record, even if that is an ordinary entry.",
    ...inCase(CASES, 'alternate'),
    edits: [
      {
        file: 'storage-node/core/pages/row-heads.ts',
        find: 'ordinary.mayReach(page, imageLsn) || ',
        replace: '',
      },
    ],
  },
  {
    name: 'rows-without-marks',
    rule: 'The history under an image that is a row gets collected.',
    ...inCase(CASES, 'collects the history'),
    edits: [{ file: ROUND_ROWS, find: ', ...wideMarks(keys, rows)', replace: '' }],
  },
  {
    name: 'row-not-verified',
    rule: 'A row is read only if it passes its checksum.',
    ...inCase('test/support/storage/extent-cases.ts', 'reports a damaged body'),
    edits: [
      {
        file: 'storage-node/core/api/rows.ts',
        find: 'checksumOf(key, value, body, crc32) === checksum',
        replace: 'true',
      },
    ],
  },
  {
    name: 'scanned-row-not-verified',
    rule: "A scan that reads a block of rows verifies each one's checksum.",
    ...inCase(CASES, 'scans no damaged row'),
    edits: [
      {
        file: 'storage-node/core/api/values.ts',
        find: 'rows.isIntactAt(index, bytes, seed, this.#crc32)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'rewound-row-scanned',
    rule: 'A scan uses a block of the newest rows only if it sees them all.',
    ...inCase(CASES, 'a backtrack has rewound'),
    edits: [
      {
        file: 'storage-node/core/pages/store-search.ts',
        find: 'if (lsn > fromLsn || !isVisible(path, segment.volume, lsn)) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'damaged-row-sent',
    rule: 'A copy sends only rows that pass their checksums.',
    ...inCase(CASES, 'sends no damaged row'),
    edits: [
      {
        file: 'storage-node/core/pages/page-copies.ts',
        find: 'rows.isIntactAt(i, block, seed, this.#crc32)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'damaged-block-taken',
    rule: 'A block of rows is verified on arrival.',
    ...inCase(CASES, 'takes no damaged block'),
    edits: [
      { file: 'src/log/page-rows.ts', find: '!rows.isIntactAt(i, bytes, seed, crc32)', replace: 'false' },
    ],
  },
  {
    name: 'missing-rows-unnoticed',
    rule: 'The digest of a bulk load reveals missing rows.',
    ...inCase(CASES, 'takes no damaged block'),
    edits: [{ file: 'src/log/page-rows.ts', find: '(before + checksum + 1) >>> 0', replace: 'before' }],
  },
  {
    name: 'commit-overtakes-extent',
    rule: "A volume's records keep their order while an extent is written.",
    ...inCase(CASES, 'delays only the volume'),
    edits: [{ file: 'storage-node/driver/extent-intake.ts', find: ' && before === undefined', replace: '' }],
  },
  {
    name: 'commit-waits-for-neighbour',
    rule: "No commit waits for another volume's extent.",
    ...inCase(CASES, 'delays only the volume'),
    edits: [
      {
        file: 'storage-node/driver/extent-intake.ts',
        find: 'const before = this.#waiting.get(volume);',
        replace: 'const [before] = this.#waiting.values();',
      },
    ],
  },
];
