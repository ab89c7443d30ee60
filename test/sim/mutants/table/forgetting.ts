/** Mutants of forgetting dropped volumes. Each names the case in test/sim/forget that catches it. */
import { inCase, type Mutant } from '../mutant.ts';

const FORGETTING_CASES = 'test/sim/forget/cases.ts';

export const FORGETTING_MUTANTS: readonly Mutant[] = [
  {
    name: 'no-ballot-floor',
    rule: 'An empty name or record rejects ballots below the floor.',
    ...inCase(FORGETTING_CASES, 'stalled proposer'),
    edits: [
      {
        file: 'storage-node/core/registers/acceptor.ts',
        find: 'if (!this.round.isBelowFloor(ballot) ||',
        replace: 'if (true ||',
      },
    ],
  },
  {
    name: 'forgotten-volume-installed',
    rule: 'A volume gets its first segment on a node only while its record is live.',
    ...inCase(FORGETTING_CASES, 'paused primary'),
    edits: [
      {
        file: 'storage-node/core/forget/forgetting.ts',
        find: 'if (round.value.number === 0 ||',
        replace: 'if (true ||',
      },
    ],
  },
  {
    name: 'creator-ignores-missing-record',
    rule: 'A creation fails if its record is gone when the name is written.',
    ...inCase(FORGETTING_CASES, 'stalled creator'),
    edits: [
      {
        file: 'compute-node/cluster/io/directory.ts',
        find: 'if (record === null || content',
        replace: 'if (content',
      },
    ],
  },
  {
    name: 'record-written-late',
    rule: 'A creator does not retry its record after a long pause.',
    ...inCase(FORGETTING_CASES, 'long after'),
    edits: [{ file: 'compute-node/cluster/io/registers.ts', find: ' && !isLate()', replace: '' }],
  },
  {
    name: 'reused-name-forgotten',
    rule: 'A round spares a value that is newer than the listed tombstone.',
    ...inCase(FORGETTING_CASES, 'used again'),
    edits: [
      {
        file: 'storage-node/core/registers/reached-round.ts',
        find: '(order || acceptedVersion - listed.acceptedVersion) <= 0',
        replace: 'true',
      },
    ],
  },
  {
    name: 'promise-above-floor-forgotten',
    rule: 'A name stays on a node that has promised more than the floor.',
    ...inCase(FORGETTING_CASES, 'used again'),
    edits: [
      {
        file: 'storage-node/core/forget/erase.ts',
        find: 'round.isBelowFloor(item.promised)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'tombstone-on-four-suffices',
    rule: 'A tombstone is forgotten only if all six acceptors hold it.',
    ...inCase(FORGETTING_CASES, 'all six'),
    edits: [
      {
        file: 'compute-node/timelines/forget/tombstones.ts',
        find: 'replies.every(agrees)',
        replace: 'replies.filter(agrees).length >= 4',
      },
    ],
  },
  {
    name: 'round-without-all-nodes',
    rule: 'A round begins only when every node has acknowledged the previous one.',
    ...inCase(FORGETTING_CASES, 'node is down'),
    edits: [
      {
        file: 'compute-node/timelines/forget/rounds.ts',
        find: 'if (isNeeded || !isTidemarkError',
        replace: 'if (!isTidemarkError',
      },
    ],
  },
  {
    name: 'list-without-empty-round',
    rule: 'An empty round precedes each list.',
    ...inCase(FORGETTING_CASES, 'node is down'),
    edits: [
      {
        file: 'compute-node/timelines/forget/rounds.ts',
        find: '[empty, batch, empty]',
        replace: '[batch, empty]',
      },
    ],
  },
  {
    name: 'round-overwrites-rival',
    rule: 'A batch is void if a round was committed since it was chosen.',
    ...inCase(FORGETTING_CASES, 'after a rival'),
    edits: [
      {
        file: 'compute-node/timelines/forget/rounds.ts',
        find: 'decodeRound(current).number === previous.number',
        replace: 'true',
      },
    ],
  },
  {
    name: 'forgotten-taken-for-lost',
    rule: 'A node disregards what peers recall of the items that its round lists.',
    ...inCase(FORGETTING_CASES, 'middle of a round'),
    edits: [
      {
        file: 'storage-node/core/recovery/rollback-detection.ts',
        find: 'if (registers.round.forgets(claim)) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'listed-items-remembered',
    rule: 'A node does not remember an item that its round lists.',
    ...inCase(FORGETTING_CASES, 'middle of a round'),
    edits: [
      {
        file: 'storage-node/core/recovery/round-watch.ts',
        find: 'if (round.isEmpty ||',
        replace: 'if (true ||',
      },
    ],
  },
  {
    name: 'outdated-peer-believed',
    rule: 'A node ignores the items of a peer that is two rounds behind.',
    ...inCase(FORGETTING_CASES, 'old disk images'),
    edits: [
      { file: 'storage-node/core/recovery/round-watch.ts', find: 'round + 1 < this.own', replace: 'false' },
    ],
  },
  {
    name: 'missed-rounds-unnoticed',
    rule: 'A node that is two rounds behind catches up.',
    ...inCase(FORGETTING_CASES, 'old disk images'),
    edits: [
      {
        file: 'storage-node/core/recovery/round-watch.ts',
        find: 'this.#highest > this.own + 1',
        replace: 'false',
      },
    ],
  },
  {
    name: 'one-witness-suffices',
    rule: 'A register that one bootstrap node lacks may still exist.',
    ...inCase(FORGETTING_CASES, 'too few nodes'),
    edits: [
      {
        file: 'storage-node/core/forget/witnesses.ts',
        find: 'for (const key of [...absent])',
        replace: 'for (const key of [] as string[])',
      },
    ],
  },
  {
    name: 'two-witnesses-suffice',
    rule: 'Only three bootstrap nodes can say that a register is gone.',
    ...inCase(FORGETTING_CASES, 'too few nodes'),
    edits: [
      {
        file: 'storage-node/core/forget/witnesses.ts',
        find: 'if (empty >= READ_QUORUM && ctx.metadata',
        replace: 'if (empty >= 2 && ctx.metadata',
      },
    ],
  },
  {
    name: 'votes-while-behind',
    rule: 'A node that has missed a round does not vote.',
    ...inCase(FORGETTING_CASES, 'too few nodes'),
    edits: [{ file: 'storage-node/core/node.ts', find: 'this.#forgetting.whyBehind() ?? ', replace: '' }],
  },
  {
    name: 'outdated-claims-kept',
    rule: 'A starting node asks its peers again after it has caught up.',
    ...inCase(FORGETTING_CASES, 'old disk images'),
    edits: [{ file: 'storage-node/core/forget/forgetting.ts', find: 'this.#onCaughtUp();', replace: '' }],
  },
  {
    name: 'old-name-survives-catch-up',
    rule: 'A node that catches up adopts the newer value of a name.',
    ...inCase(FORGETTING_CASES, 'one node has kept'),
    edits: [
      {
        file: 'storage-node/core/forget/catch-up.ts',
        find: 'ctx.persist(registers.merge(key, found), []);',
        replace: '',
      },
    ],
  },
  {
    name: 'name-repaired-from-outsider',
    rule: 'A repair takes names and records only from the bootstrap nodes.',
    ...inCase(FORGETTING_CASES, 'outside the bootstrap'),
    edits: [
      {
        file: 'storage-node/core/registers/reached-round.ts',
        find: 'this.value.number > 0 &&',
        replace: 'false &&',
      },
    ],
  },
  {
    name: 'journal-revives-forgotten',
    rule: 'Startup replays no journal entry of a forgotten segment.',
    ...inCase(FORGETTING_CASES, 'power cut'),
    edits: [
      { file: 'storage-node/core/recovery/recovery.ts', find: 'bySegment.delete(name);', replace: ';' },
    ],
  },
  {
    name: 'forgotten-before-flush',
    rule: 'A tombstone goes only once the deletion of its data is durable.',
    ...inCase(FORGETTING_CASES, 'power cut'),
    edits: [
      { file: 'storage-node/core/forget/erase.ts', find: 'yield* writeStoreDurably([]);', replace: '' },
    ],
  },
  {
    name: 'damage-revives-forgotten',
    rule: 'A node with a damaged store looks for segments that were forgotten.',
    ...inCase(FORGETTING_CASES, 'damaged store'),
    edits: [
      {
        file: 'storage-node/core/forget/forgetting.ts',
        find: '(damaged || suspectRanges.length > 0)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'damaged-journal-believed',
    rule: 'A node with a damaged journal catches up before its peers believe it.',
    ...inCase(FORGETTING_CASES, 'two nodes down'),
    edits: [{ file: 'storage-node/core/forget/forgetting.ts', find: 'this.#fallBehind();', replace: ';' }],
  },
  {
    name: 'catch-up-ends-at-restart',
    rule: 'A node that is still suspect catches up again after a restart.',
    ...inCase(FORGETTING_CASES, 'repair is interrupted'),
    edits: [
      {
        file: 'storage-node/core/forget/forgetting.ts',
        find: ' || hardState.has(HARD_STATE.markSuspect)',
        replace: '',
      },
    ],
  },
  {
    name: 'referenced-volume-forgotten',
    rule: "A dropped volume stays while another volume's mode names it.",
    ...inCase(FORGETTING_CASES, 'others still read'),
    edits: [
      {
        file: 'compute-node/timelines/forget/forgetter.ts',
        find: 'referenced.has(volumeOf(key))',
        replace: 'false',
      },
    ],
  },
  {
    name: 'reserved-name-forgotten',
    rule: 'A reserved name stays.',
    ...inCase(FORGETTING_CASES, 'others still read'),
    edits: [
      {
        file: 'compute-node/timelines/forget/forgetter.ts',
        find: 'isFree(decodeName(value))',
        replace: 'true',
      },
    ],
  },
  {
    name: 'replica-transaction-forgotten',
    rule: 'The listing of an embedded replica outlives its volume by a day.',
    ...inCase(FORGETTING_CASES, 'others still read'),
    edits: [
      { file: 'compute-node/timelines/forget/forgetter.ts', find: 'if (isAbandoned && ', replace: 'if (' },
    ],
  },
  {
    name: 'listed-item-recalled',
    rule: 'A node does not recall an item that its round lists.',
    ...inCase(FORGETTING_CASES, 'round unfinished'),
    edits: [
      {
        file: 'storage-node/core/recovery/memory-exchange.ts',
        find: 'registers.round.forgets(item)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'memory-kept-under-tombstone',
    rule: 'A node that catches up remembers nothing under a tombstone.',
    ...inCase(FORGETTING_CASES, 'late cleanup'),
    edits: [
      {
        file: 'storage-node/core/forget/catch-up.ts',
        find: 'if (!isLiveRecord(value))',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'ignored-report-not-repeated',
    rule: 'A node repeats the reports that its peers ignored.',
    ...inCase(FORGETTING_CASES, 'repeats a report'),
    edits: [{ file: 'storage-node/core/recovery/memory-exchange.ts', find: ' && !isIgnored', replace: '' }],
  },
  {
    name: 'drop-awaits-draining-node',
    rule: 'A drop does not wait for a draining node.',
    ...inCase(FORGETTING_CASES, 'ends a drop'),
    edits: [
      {
        file: 'compute-node/timelines/cleanup.ts',
        find: '!isOutOfService(cluster, node)',
        replace: 'true',
      },
    ],
  },
];
