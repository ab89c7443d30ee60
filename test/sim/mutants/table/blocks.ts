/** Mutants of the blocks of a tenant's reads and writes. */
import type { Mutant } from '../mutant.ts';

const BLOCKS = 'compute-node/rights/blocks.ts';
const GUARD = 'compute-node/rights/guarded-connection.ts';
const WRITE_BLOCK = 'compute-node/engine/worker/write-block.ts';
const BLOCK_TESTS = 'test/unit/compute-node/rights/blocks.test.ts';
const ENGINE_TESTS = 'test/unit/compute-node/engine/write-block.test.ts';

export const BLOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'blocked-volume-is-read',
    rule: 'A connection runs nothing but ROLLBACK while reads are blocked.',
    arena: 'tests',
    hint: { file: BLOCK_TESTS, title: 'refuses batches' },
    edits: [{ file: GUARD, find: 'throw refusal;', replace: '' }],
  },
  {
    name: 'refused-transaction-stays-open',
    rule: 'A refusal rolls back the open transaction, so it cannot commit without the refused statement.',
    arena: 'tests',
    hint: { file: BLOCK_TESTS, title: 'commits no part' },
    edits: [{ file: GUARD, find: 'if (!this.isAutocommit)', replace: 'if (false)' }],
  },
  {
    name: 'missed-block-is-ignored',
    rule: 'A node that may have missed a block reads the tenants before it serves a request.',
    arena: 'tests',
    hint: { file: BLOCK_TESTS, title: 'catches up' },
    edits: [{ file: BLOCKS, find: 'return isFresh ? null : this.#catchingUp;', replace: 'return null;' }],
  },
  {
    name: 'block-spares-open-writers',
    rule: 'A block stops a transaction that is already writing.',
    arena: 'tests',
    hint: { file: ENGINE_TESTS, title: 'rolls back an idle' },
    edits: [{ file: WRITE_BLOCK, find: 'if (isWriting || ', replace: 'if (' }],
  },
  {
    name: 'blocked-transaction-goes-on',
    rule: 'The rest of a transaction that a block has rolled back is refused, even after the block.',
    arena: 'tests',
    hint: { file: ENGINE_TESTS, title: 'rolls back an idle' },
    edits: [{ file: WRITE_BLOCK, find: 'connection.lost = lostToBlock(blockedBy);', replace: '' }],
  },
];
