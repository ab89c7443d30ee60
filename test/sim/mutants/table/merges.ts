/** Mutants of the rules that keep merges and row restores from writing wrong rows. */
import type { Mutant } from '../mutant.ts';

function tested(
  name: string,
  rule: string,
  [test, title]: string[],
  [file, find, replace]: string[],
): Mutant {
  return {
    ...{ name, rule, arena: 'tests' },
    hint: { file: `test/unit/compute-node/features/diff/${test}.test.ts`, title: title! },
    edits: [{ file: `compute-node/features/diff/${file}`, find: find!, replace: replace! }],
  };
}

export const MERGE_MUTANTS: readonly Mutant[] = [
  tested(
    'merge-ignores-journals',
    'A merge fails if the journals of its sides differ.',
    ['missed-rows', 'whatever the options are'],
    ['migration/versions.ts', 'if (behind.length === 0) return;', 'return;'],
  ),
  tested(
    'merge-trusts-schema-change',
    "A schema change without a record does not meet the other side's rows undeclared.",
    ['missed-rows', 'matched none'],
    ['merge/starting-point.ts', 'if (steps.length === 0) return false;', 'return false;'],
  ),
  tested(
    'restore-defaults-replaced-column',
    'A row restore asks if a new column may have replaced a dropped one.',
    ['restore-rows', 'may have a new name'],
    ['migration/follow-table.ts', '[...fates, ...added]', 'fates'],
  ),
  tested(
    'restore-checks-first-table',
    'A different row in any table prevents the whole restore.',
    ['restore-rows', 'together or not at all'],
    [
      'restore-rows.ts',
      'total.different === total.overwritten',
      'tables[0]?.different === tables[0]?.overwritten',
    ],
  ),
];
