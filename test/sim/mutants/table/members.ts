/** Mutants of PG membership, and of when a newcomer starts to count. */
import type { Mutant } from '../mutant.ts';

const MEMBERSHIP = 'storage-node/core/members/membership.ts';
const PAGE_BATCH = 'storage-node/core/pages/page-batch.ts';
const COPIES = 'storage-node/core/pages/page-copies.ts';
const TRUST = 'storage-node/core/segment/trust.ts';

export const MEMBERS: readonly Mutant[] = [
  {
    name: 'newcomer-votes-before-hydration',
    rule: 'A node that joins a PG after its first configuration counts in no quorum until it is hydrated.',
    arena: 'members',
    edits: [
      {
        file: MEMBERSHIP,
        find: 'const isBorn = known === null && configVersion <= FIRST_CONFIG_VERSION;',
        replace: 'const isBorn = true;',
      },
    ],
  },
  {
    name: 'requested-back-and-believed',
    rule: 'A node that is proposed again, and missed that it had left, is treated like any other newcomer.',
    arena: 'members',
    edits: [
      {
        file: MEMBERSHIP,
        find: 'const ops = isNewcomer ? rejoin(ctx, segment, config.configVersion) : [];',
        replace: 'const ops: DurableOp[] = [];',
      },
    ],
  },
  {
    name: 'hydrated-when-copied',
    rule: 'Copying pages does not finish hydration: a newcomer counts only when it has everything that three intact members had.',
    arena: 'members',
    edits: [
      {
        file: TRUST,
        find: '    this.#hydration.endCopy();\n    this.#quarantine = damaged();',
        replace: '    this.#hydration = null;\n    this.#quarantine = null;',
      },
    ],
  },
  {
    name: 'hydrated-by-old-records',
    rule: 'Log records from before a copy began do not finish hydration, especially not at startup.',
    arena: 'members',
    edits: [
      {
        file: TRUST,
        find: 'if (this.#hydration !== null && !(this.#hydration.isCopied && this.#hydration.isComplete)) return null;',
        replace: 'if (this.#hydration?.isCopied === true && !this.#hydration.isComplete) return null;',
      },
    ],
  },
  {
    name: 'hydrated-by-one-peer',
    rule: 'Hydration needs three peers: one may lack durable records, but three of six overlap every write quorum.',
    arena: 'members',
    edits: [{ file: TRUST, find: 'const CLEARING_PEERS = 3;', replace: 'const CLEARING_PEERS = 1;' }],
  },
  {
    name: 'cut-admitted-in-hydration',
    rule: 'A copy does not accept a page entry whose LSN is in no run.',
    arena: 'members',
    edits: [{ file: PAGE_BATCH, find: '|| runOf(this.#manifest.runs, lsn) === null', replace: '' }],
  },
  {
    name: 'no-tombstone',
    rule: 'A node that has left a PG serves no message of a configuration in which it was a member.',
    arena: 'members',
    edits: [
      {
        file: MEMBERSHIP,
        find: 'if (known === null || known.left === null || configVersion > known.left.configVersion) return null;',
        replace: 'if (known !== null || known === null) return null;',
      },
    ],
  },
  {
    name: 'copy-goes-on-in-the-middle',
    rule: 'A copy continues with the part of a bundle beyond the cursor, because sources have different bundle boundaries.',
    arena: 'copies',
    edits: [{ file: COPIES, find: 'if (!(yield* this.#rest(cursor))) return this.#end();', replace: '' }],
  },
];
