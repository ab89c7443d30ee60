/** Mutants of quorum sets during membership changes, and of damaged stores. */
import type { Mutant } from '../mutant.ts';

const QUORUM_SET = 'src/quorum/quorum-set.ts';
const PG_TRACKER = 'src/quorum/pg-tracker.ts';
const WRITER_MEMBERS = 'compute-node/log/write/writer-members.ts';
const PAGE_READ = 'storage-node/core/pages/page-read.ts';

export const QUORUM_SETS_AND_DAMAGE: readonly Mutant[] = [
  {
    name: 'membership-change-by-old-quorum-alone',
    rule: 'From the proposal on, writes, fences, installs and leases need 4/6 of the old set and 4/6 of the new.',
    arena: 'quorums',
    edits: [
      {
        file: QUORUM_SET,
        find: 'return new QuorumSet(proposed === null ? [members] : [members, proposed]);',
        replace: 'return new QuorumSet(proposed === null || proposed.length > 0 ? [members] : [members]);',
      },
    ],
  },
  {
    name: 'newcomer-counted-before-hydration',
    rule: 'A newcomer’s SCL counts only once it is hydrated, and a change ends only then.',
    arena: 'quorums',
    edits: [
      {
        file: PG_TRACKER,
        find: 'const counted = isHydrated ? scl : NO_LSN;',
        replace: 'const counted = scl;',
      },
      {
        file: WRITER_MEMBERS,
        find: 'if (!newcomers.every((node) => known.isHydrated(node) && known.sclOf(node) >= pgclBefore)) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'stricter-rule-only-once-committed',
    rule: 'Both member sets count from before the proposal leaves the writer.',
    arena: 'quorums',
    edits: [
      {
        file: 'compute-node/log/write/writer-manifests.ts',
        find: 'return this.#proposedConfigOf(pg) ?? config;',
        replace: 'return config;',
      },
    ],
  },
  {
    name: 'inventories-of-either-set',
    rule: 'Each member set needs three intact inventories: a record counts as never durable only if three of one set lack it.',
    arena: 'inventories',
    edits: [
      {
        file: 'compute-node/log/take-over/compute.ts',
        find: 'if (!quorum.isReadQuorum(isIntact))',
        replace: 'if (intact.size < 3)',
      },
    ],
  },
  {
    name: 'moved-register-begins-empty',
    rule: 'A register that moved continues from the value in its tombstone.',
    arena: 'registers',
    edits: [
      {
        file: 'compute-node/log/take-over/win-epoch.ts',
        find: 'return { value: learned.value ?? this.#before };',
        replace: 'return { value: learned.value };',
      },
      {
        file: 'compute-node/log/take-over/win-epoch.ts',
        find: 'this.result = { ...content, value: content.value ?? this.#before };',
        replace: 'this.result = content;',
      },
    ],
  },
  {
    name: 'damaged-pages-trusted',
    rule: 'Pages whose newest version the store may have lost are copied from peers before they are served.',
    arena: 'pages',
    edits: [{ file: PAGE_READ, find: 'if (!segment.suspectPages.covers(page)) return;', replace: 'return;' }],
  },
];
