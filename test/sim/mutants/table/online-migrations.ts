/** Mutants of `migrate --online`: green gets the rows that the migration would give, or there is no switch. */
import type { Mutant } from '../mutant.ts';

const ANALYSIS = 'compute-node/features/deploy/online/analysis.ts';
const UNCOMPARED = 'compute-node/features/deploy/online/uncompared.ts';
const ONLINE = 'client/features/migrate/online/online.ts';
const PENDING = 'client/features/migrate/online/pending.ts';
const INPUTS = 'compute-node/features/deploy/check/inputs.ts';
const UNCOVERED_TESTS = 'test/unit/compute-node/features/deploy/rules/uncovered.test.ts';
const TESTS = 'test/unit/client/features/migrate/online.test.ts';

export const ONLINE_MIGRATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'online-follows-undone-statements',
    rule: 'A migration with ROLLBACK TO is refused, because late rows would get the statements that it undoes.',
    arena: 'tests',
    hint: { file: TESTS, title: 'refuses ROLLBACK TO' },
    edits: [{ file: ANALYSIS, find: 'if (rollback !== undefined)', replace: 'if (false)' }],
  },
  {
    name: 'online-ignores-unproven-statements',
    rule: 'A late write to an input of an unproven statement stops the switch.',
    arena: 'tests',
    hint: { file: TESTS, title: 'late write to an input of: CREATE TABLE n AS SELECT min' },
    edits: [
      {
        file: ANALYSIS,
        find: 'return { request, warnings };',
        replace: 'return { request: { ...request, online: { ...request.online, unproven: [] } }, warnings };',
      },
    ],
  },
  {
    name: 'online-replay-skips-columns',
    rule: 'A replay compares every column that depends on neither random numbers nor the clock.',
    arena: 'tests',
    hint: { file: TESTS, title: 'prefers the statements to a map' },
    edits: [
      { file: UNCOMPARED, find: '({ value }) => value.isVolatile', replace: "({ name }) => name !== 'id'" },
    ],
  },
  {
    name: 'online-analysis-ignores-cascades',
    rule: 'The analysis runs each file with the setting of foreign keys that the file will have.',
    arena: 'tests',
    hint: { file: TESTS, title: 'late write to an input of: PRAGMA foreign_keys' },
    edits: [
      { file: PENDING, find: "? 'ON' : 'OFF'", replace: "? 'OFF' : 'OFF'" },
      { file: PENDING, find: '...script.before, ', replace: '' },
    ],
  },
  {
    name: 'online-ends-a-foreign-deployment',
    rule: 'The command ends only deployments that it began, and never one that was switched.',
    arena: 'tests',
    hint: { file: TESTS, title: 'leaves a deployment alone' },
    edits: [
      {
        file: ONLINE,
        find: "status?.live === 'blue' && status.label?.startsWith(LABEL_PREFIX) === true",
        replace: 'status !== null',
      },
    ],
  },
  {
    name: 'switch-ignores-uncovered-statements',
    rule: 'A switch needs a replay if green ran a statement that can write rows and that no map covers.',
    arena: 'tests',
    hint: { file: UNCOVERED_TESTS, title: 'needs a replay after: DELETE FROM main' },
    edits: [{ file: INPUTS, find: 'if (rules?.uncovered === undefined) return;', replace: 'return;' }],
  },
  {
    name: 'switch-ignores-inputs-of-uncovered-statements',
    rule: 'A write after the replay to a table that such a statement has read stops the switch.',
    arena: 'tests',
    hint: { file: UNCOVERED_TESTS, title: 'changes after the replay' },
    edits: [{ file: INPUTS, find: ' ?? rules?.uncovered;', replace: ';' }],
  },
];
