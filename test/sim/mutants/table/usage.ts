/** Mutants of the counting of usage: everything counts once, and for its own tenant. */
import type { Mutant } from '../mutant.ts';

const STORE = 'compute-node/features/tenants/usage/store.ts';
const OUTBOX = 'compute-node/features/tenants/usage/outbox.ts';
const STEPS = 'compute-node/features/tenants/usage/steps.ts';
const STORE_TESTS = 'test/unit/compute-node/features/tenants/usage/store.test.ts';
const USAGE_TESTS = 'test/unit/compute-node/features/tenants/usage/usage.test.ts';

export const USAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'usage-flush-renumbered',
    rule: 'A flush with an unknown outcome is repeated under the same number.',
    arena: 'tests',
    hint: { file: STORE_TESTS, title: 'of faults (seed 1)' },
    edits: [
      {
        file: OUTBOX,
        find: 'add(this.#inbox, this.#unconfirmed)',
        replace: 'add(this.#inbox, { ...this.#unconfirmed, sequence: ++this.#sequence })',
      },
    ],
  },
  {
    name: 'usage-flush-repeated-without-its-mark',
    rule: "A flush is given up if its writer's mark may have been displaced.",
    arena: 'tests',
    hint: { file: STORE_TESTS, title: 'never repeats the flush' },
    edits: [{ file: STORE, find: "? 'unknown' : 'absent'", replace: "? 'absent' : 'absent'" }],
  },
  {
    name: 'usage-folded-twice',
    rule: 'A ledger takes each generation of an inbox once.',
    arena: 'tests',
    hint: { file: STORE_TESTS, title: 'of faults (seed 1)' },
    edits: [{ file: STORE, find: 'if (ledger.generation >= generation) return null;', replace: '' }],
  },
  {
    name: 'usage-read-twice-during-a-fold',
    rule: 'A reader skips the frozen rows that the ledger already has.',
    arena: 'tests',
    hint: { file: STORE_TESTS, title: 'of faults (seed 1)' },
    edits: [{ file: STORE, find: 'ledger.generation < generation - 1 ? frozen : []', replace: 'frozen' }],
  },
  {
    name: 'usage-counted-by-name',
    rule: 'The tenants that have had one name keep separate usage.',
    arena: 'tests',
    hint: { file: USAGE_TESTS, title: 'tenants apart' },
    edits: [{ file: STEPS, find: 'return `${name} ${tenantId}`;', replace: 'return name;' }],
  },
];
