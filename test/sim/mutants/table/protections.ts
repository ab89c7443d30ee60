/** Mutants of the rules by which a cluster keeps its protections. */
import type { Mutant } from '../mutant.ts';

const FOLDER = 'compute-node/features/protections';

function mutant(name: string, rule: string, title: string, find: string, replace: string): Mutant {
  const hint = { file: `test/unit/${FOLDER}/rules.test.ts`, title };
  return { name, rule, arena: 'tests', hint, edits: [{ file: `${FOLDER}/rules.ts`, find, replace }] };
}

export const PROTECTION_MUTANTS: readonly Mutant[] = [
  mutant(
    'restart-opens-the-cluster',
    'A compute node that checks no tokens does not start in a cluster that requires them.',
    'required of every node',
    '(own === null && recorded === null)',
    'own === null',
  ),
  {
    name: 'late-override-opens-the-cluster',
    rule: 'An override that is recorded late holds only against the protection that its start found.',
    arena: 'tests',
    hint: { file: `test/unit/${FOLDER}/late-override.test.ts`, title: 'yields to tokens' },
    edits: [
      {
        file: `${FOLDER}/cluster-protections.ts`,
        find: '(name) => isUnchanged[name]',
        replace: '() => true',
      },
    ],
  },
  {
    name: 'override-acts-twice',
    rule: 'An override of tokens that an earlier start has had is refused.',
    arena: 'tests',
    hint: { file: `test/unit/${FOLDER}/late-override.test.ts`, title: 'not repeated by a supervisor' },
    edits: [
      { file: `${FOLDER}/token-overrides.ts`, find: '(overridden) > last', replace: '(overridden) >= last' },
    ],
  },
  {
    name: 'late-override-stays-unused',
    rule: 'A node uses up its override as soon as the storage nodes can record that.',
    arena: 'tests',
    hint: { file: `test/unit/${FOLDER}/late-override.test.ts`, title: 'not repeated by a supervisor' },
    edits: [
      {
        file: `${FOLDER}/cluster-protections.ts`,
        find: 'this.#isOverrideUsedUp ||= await useUpOverride(this.#options);',
        replace: '',
      },
    ],
  },
  mutant(
    'restart-ends-the-backup',
    "A compute node without a store uses the cluster's.",
    'taken from the record',
    'isOverridden ? undefined : recorded?.url',
    'undefined',
  ),
  mutant(
    'restart-shortens-the-backup',
    'Only an override weakens a backup.',
    'weakened only by an override',
    'refuseIfWeaker(backup, recorded);',
    '',
  ),
  mutant(
    'copy-takes-the-store',
    'A cluster that may be a copy writes to the recorded store only when told to.',
    'only when told',
    'if (!isAtHome) throw movedOrCopied(recorded);',
    '',
  ),
];
