/**
 * Mutants of sealing: when old runs may be sealed, which ones merge, and how segments that missed it recover.
 */
import { inCase, type Mutant } from '../mutant.ts';

const HISTORY_CASES = 'test/support/compute/history-cases.ts';
const SEALED_RUNS = 'src/timeline/sealed-runs.ts';

export const SEALED_RUN_MUTANTS: readonly Mutant[] = [
  {
    name: 'sealed-by-one',
    rule: 'A run is sealed only when a write quorum of every PG has it in page form, so that the other segments can copy it.',
    ...inCase(HISTORY_CASES, 'a run is sealed only when four nodes have it in page form'),
    edits: [
      {
        file: 'compute-node/log/take-over/seal.ts',
        find: 'QuorumSet.of(config).reachedByWriteQuorum((node) => sealableLsn(config.pg, node))',
        replace: 'Math.max(...QuorumSet.of(config).nodes.map((node) => sealableLsn(config.pg, node))) as Lsn',
      },
    ],
  },
  {
    name: 'slept-through-sealing',
    rule: 'A segment that lacks sealed records is hydrated, because its peers no longer send those records.',
    arena: 'pages',
    edits: [
      {
        file: 'storage-node/core/members/membership.ts',
        find: 'if (!isInForce || coalesced >= sealedTail',
        replace: 'if (isInForce || coalesced >= sealedTail',
      },
    ],
  },
  {
    name: 'one-run-over-a-backtrack',
    rule: 'Runs merge only if the second continues from the exact end of the first, or if no read point sees either.',
    arena: 'pages',
    edits: [{ file: SEALED_RUNS, find: 'if (!before.next.includes(run.id)) return null;', replace: '' }],
  },
  {
    name: 'old-names-of-runs-forgotten',
    rule: 'Pins, clones and open readers can still refer to runs that were merged.',
    arena: 'pages',
    edits: [
      {
        file: 'src/timeline/visibility.ts',
        find: 'return run !== undefined && (run.id === id || isSealed(run)) ? run : null;',
        replace: 'return run !== undefined && run.id === id ? run : null;',
      },
    ],
  },
];
