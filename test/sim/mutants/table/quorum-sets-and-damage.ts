/** Mutants of quorum sets during membership changes, and of damaged stores. */
import type { Mutant } from '../mutant.ts';

const QUORUM_SET = 'src/quorum/quorum-set.ts';
const PG_TRACKER = 'src/quorum/pg-tracker.ts';
const WRITER_MEMBERS = 'compute-node/log/write/writer-members.ts';
const PAGE_READ = 'storage-node/core/pages/page-read.ts';

function inWriterTest(title: string): Pick<Mutant, 'arena' | 'hint'> {
  return { arena: 'tests', hint: { file: 'test/unit/compute-node/log/write/writer-members.test.ts', title } };
}

export const QUORUM_SETS_AND_DAMAGE: readonly Mutant[] = [
  {
    name: 'needed-segment-left-behind',
    rule: 'A writer stops sending to a segment only if four others of its PG are ahead of it.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/log/write/log-budgets.test.ts', title: 'lacks its quorum' },
    edits: [
      {
        file: 'compute-node/log/write/writer-pg.ts',
        find: 'return quorum.isWriteQuorum((node) => ahead.some((other) => other.nodeId === node));',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'newcomer-blocks-quorum',
    rule: 'A newcomer that is copying is in no quorum, so any two nodes may be down meanwhile.',
    ...inWriterTest('by four of the old six'),
    edits: [
      {
        file: QUORUM_SET,
        find: 'new QuorumSet([members], proposed ?? [])',
        replace: 'new QuorumSet(proposed === null ? [members] : [members, proposed])',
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
        find: 'known.isHydrated(node) && known.sclOf(node) >= before',
        replace: 'true',
      },
    ],
  },
  {
    name: 'absent-newcomer-promoted',
    rule: 'A newcomer that has caught up becomes a member only while it takes records.',
    ...inWriterTest('has gone down'),
    edits: [{ file: WRITER_MEMBERS, find: ' && takesRecords(node)', replace: '' }],
  },
  {
    name: 'old-refusal-stalls-move',
    rule: 'A refusal of records that the newcomer has copied since does not hold up the change.',
    ...inWriterTest('refused while it copied'),
    edits: [{ file: WRITER_MEMBERS, find: ' || (link.isUp && hasEveryRecord)', replace: '' }],
  },
  {
    name: 'membership-change-by-old-quorum-alone',
    rule: 'The new six count from before the manifest that keeps them leaves the writer.',
    ...inWriterTest('counts both sets until'),
    edits: [{ file: WRITER_MEMBERS, find: 'manifests.countNewSix(pg, areReady);', replace: '' }],
  },
  {
    name: 'membership-change-by-new-quorum-alone',
    rule: 'The old six count until the manifest that keeps the new six is committed.',
    ...inWriterTest('counts both sets until'),
    edits: [
      {
        file: 'compute-node/log/write/writer-manifests.ts',
        find: 'new QuorumSet([members, proposed])',
        replace: 'new QuorumSet([proposed], members)',
      },
    ],
  },
  {
    name: 'new-six-lack-records',
    rule: 'A change completes only when four of the new six have every complete record.',
    ...inWriterTest('lack what is complete'),
    edits: [{ file: WRITER_MEMBERS, find: 'areReady && isComplete', replace: 'areReady' }],
  },
  {
    name: 'dropped-parent-keeps-stale-newcomer',
    rule: 'A newcomer that a writer added copies again once the volume is dropped.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/operations/dropped-members.test.ts', title: 'copies again' },
    edits: [
      {
        file: 'compute-node/operations/dropped-members.ts',
        find: 'return sameEpoch(epoch, headRun(runs).epoch);',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'inventories-of-either-set',
    rule: 'A newcomer’s inventory proves no absence: a record counts as never durable only if three members lack it.',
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
