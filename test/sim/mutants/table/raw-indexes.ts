/** Mutants of the rules that keep a source's deleted rows from the clients of its clones. */
import type { Mutant } from '../mutant.ts';

const READS = 'compute-node/engine/worker/sqlite/raw-index-reads.ts';
const READ_TESTS = 'test/unit/compute-node/engine/raw-index-reads.test.ts';
const SCRUB = 'compute-node/features/mask/scrub-indexes.ts';
const SCRUB_TESTS = 'test/unit/compute-node/engine/scrub-indexes.test.ts';

export const RAW_INDEX_MUTANTS: readonly Mutant[] = [
  {
    name: 'clone-takes-client-for-module',
    rule: "A client's statement cannot read a raw index by having the text of a module's.",
    arena: 'tests',
    hint: { file: READ_TESTS, title: 'however it is written' },
    edits: [{ file: READS, find: '!isOfEngine && ', replace: '' }],
  },
  {
    name: 'clone-trusts-stored-sql',
    rule: "A view, a trigger or a content table cannot read a raw index, even for Tidemark's own statement.",
    arena: 'tests',
    hint: { file: READ_TESTS, title: 'by stored SQL' },
    edits: [{ file: READS, find: "return 'stored';", replace: "return 'direct';" }],
  },
  {
    name: 'clone-keeps-raw-statement',
    rule: 'A handle that has read a raw index for Tidemark serves no client afterwards.',
    arena: 'tests',
    hint: { file: READ_TESTS, title: 'gives its statement to no client' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/hidden-indexes.ts',
        find: 'authorizer.leavesTrace = true;\n    return false;',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'scrub-only-optimizes',
    rule: 'A scrub merges all segments of a full-text index into a new last level.',
    arena: 'tests',
    hint: { file: SCRUB_TESTS, title: 'removes the words' },
    edits: [{ file: SCRUB, find: "x'${structure.toHex()}'", replace: 'block' }],
  },
  {
    name: 'scrub-keeps-cells',
    rule: 'A scrub clears the unused cells of an R-tree.',
    arena: 'tests',
    hint: { file: SCRUB_TESTS, title: 'clears the cells' },
    edits: [{ file: SCRUB, find: 'yield* clearUnusedCells(index);', replace: 'return;' }],
  },
];
