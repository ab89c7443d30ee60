/** Who holds a PG, and from when on a newcomer is believed. */
import type { Mutant } from '../mutant.ts';

const MEMBERSHIP = 'storage-node/core/members/membership.ts';
const PAGE_BATCH = 'storage-node/core/pages/page-batch.ts';
const COPIES = 'storage-node/core/pages/page-copies.ts';
const TRUST = 'storage-node/core/segment/trust.ts';

export const MEMBERS: readonly Mutant[] = [
  {
    name: 'newcomer-votes-before-hydration',
    rule: 'Who comes to a PG under a later configuration than its first vouches for nothing before it is hydrated.',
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
    rule: 'Who is to follow again, and has missed that it left, is as new as any other.',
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
    rule: 'A copy of pages is not the end of the log: a newcomer counts when it holds all that three whole members held.',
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
    rule: 'What the log has from before a copy began ends no hydration, least of all at a start.',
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
    rule: 'One peer may itself lack what is durable: three of six meet every write quorum.',
    arena: 'members',
    edits: [{ file: TRUST, find: 'const CLEARING_PEERS = 3;', replace: 'const CLEARING_PEERS = 1;' }],
  },
  {
    name: 'cut-admitted-in-hydration',
    rule: 'A page entry at an LSN that is in no run is not taken over in a copy.',
    arena: 'members',
    edits: [{ file: PAGE_BATCH, find: '|| runOf(this.#manifest.runs, lsn) === null', replace: '' }],
  },
  {
    name: 'no-tombstone',
    rule: 'A node that has left a PG answers no message of a configuration in which it was a member.',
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
    rule: 'What a bundle has beyond the cursor is part of the rest: sources differ in where bundles begin.',
    arena: 'copies',
    edits: [{ file: COPIES, find: 'if (!(yield* this.#rest(cursor))) return this.#end();', replace: '' }],
  },
];
