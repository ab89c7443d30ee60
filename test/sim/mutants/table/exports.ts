/** Mutants of the import of the console's exports. */
import type { Mutant } from '../mutant.ts';

export const EXPORT_MUTANTS: readonly Mutant[] = [
  {
    name: 'any-quotes-declare-text',
    rule: 'Only a file with the header of an export is read as one.',
    arena: 'tests',
    hint: { file: 'test/unit/cli/features/import/text/exports.test.ts', title: 'is read as before' },
    edits: [
      {
        file: 'cli/features/import/text/export-format.ts',
        find: '(i !== plain)) ? names : null',
        replace: '(i !== plain)) ? names : names',
      },
    ],
  },
];
