/** Mutants of the cluster's time. */
import { WRONG_CLOCK_SCENARIO } from '../../faults/wrong-clock.ts';
import type { Edit, Mutant } from '../mutant.ts';

const CLOCK = 'compute-node/cluster/io/time/cluster-clock.ts';
const TESTS = 'test/unit/compute-node/cluster/cluster-clock.test.ts';

function tested(name: string, rule: string, title: string, edit: Edit): Mutant {
  return { name, rule, arena: 'tests', hint: { file: TESTS, title }, edits: [edit] };
}

export const CLOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'clock-of-machine-trusted',
    rule: "A compute node whose clock is wrong stamps and expires by the cluster's time.",
    arena: 'cluster',
    hint: { scenario: WRONG_CLOCK_SCENARIO, faultCount: 0 },
    edits: [{ file: CLOCK, find: 'now.wallMicros - offsetMicros', replace: 'now.wallMicros' }],
  },
  tested('clock-of-minority-trusted', "The cluster's time needs four storage nodes.", 'too few nodes', {
    file: CLOCK,
    find: 'votes.length >= WRITE_QUORUM',
    replace: 'votes.length > 0',
  }),
  tested('clock-moved-by-tie', "Half of the responding clocks cannot move the cluster's time.", 'a tie', {
    file: CLOCK,
    find: 'this.#originIn(medianOf(votes))',
    replace: 'medianOf(votes).earliest',
  }),
  tested(
    'clock-jump-hidden-from-leases',
    "Leases see the jumps of the machine's own clock.",
    'shows it to leases',
    { file: CLOCK, find: ', machineMicros: now.wallMicros', replace: '' },
  ),
];
