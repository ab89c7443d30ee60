/** Mutants of the metadata's moves. Each names the case in test/sim/repair that catches it. */
import { inCase, type Mutant } from '../mutant.ts';

const CASES = 'test/sim/repair/seat-cases.ts';
const LEARNERS = 'test/sim/repair/learner-cases.ts';
const MOVER = 'compute-node/operations/metadata-mover.ts';
const SEAT = 'storage-node/core/api/metadata-seat.ts';
const COPY = 'storage-node/core/registers/seat-copy.ts';
const REQUESTS = 'storage-node/core/requests.ts';
const NODE = 'storage-node/core/node.ts';

export const METADATA_SEAT_MUTANTS: readonly Mutant[] = [
  {
    name: 'outdated-place-served',
    rule: 'A node that knows of a move refuses requests for the metadata under an older place.',
    ...inCase(CASES, 'refuses an outdated'),
    edits: [
      { file: SEAT, find: 'if (stamp === undefined || !this.#isOwn(stamp)) {', replace: 'if (false) {' },
    ],
  },
  {
    name: 'outdated-place-peeked',
    rule: 'A combined peek is refused under an older place too.',
    ...inCase(CASES, 'refuses an outdated'),
    edits: [
      {
        file: REQUESTS,
        find: "    case 'peek':\n      break;",
        replace: "    case 'peek':\n      return null;",
      },
    ],
  },
  {
    name: 'place-not-stored',
    rule: "A storage node stores the metadata's new place.",
    ...inCase(CASES, 'refuses an outdated'),
    edits: [
      {
        file: NODE,
        find: '[...joinCluster(this, this.#registers, place.clusterId), ...ops]',
        replace: 'joinCluster(this, this.#registers, place.clusterId)',
      },
    ],
  },
  {
    name: 'new-holder-votes-at-once',
    rule: "A seat's new holder votes only once it has copied the metadata.",
    ...inCase(CASES, 'three other seats'),
    edits: [{ file: SEAT, find: '    return this.isCopying\n', replace: '    return false\n' }],
  },
  {
    name: 'seat-copied-from-two',
    rule: "A seat's new holder copies from three other seats.",
    ...inCase(CASES, 'three other seats'),
    edits: [{ file: COPY, find: 'complete.length < READ_QUORUM', replace: 'complete.length < 2' }],
  },
  {
    name: 'seat-copied-from-replaced-source',
    rule: "A seat's new holder counts a source only while that is its sponsor.",
    ...inCase(CASES, 'has been replaced since'),
    edits: [{ file: COPY, find: ' && terms.sponsor === ctx.peerNodes.get(peer).sponsor', replace: '' }],
  },
  {
    name: 'old-copy-counts-for-new-seat',
    rule: 'A copy counts only for the seat for which it was made.',
    ...inCase(CASES, 'a second time'),
    edits: [{ file: SEAT, find: 'since !== this.#copiedFor', replace: 'this.#copiedFor === 0' }],
  },
  {
    name: 'seat-ignores-forgetting-round',
    rule: "A seat's new holder reaches its sources' forgetting rounds before it votes.",
    ...inCase(CASES, 'does not revive'),
    edits: [{ file: COPY, find: '      yield* this.#reachRoundOf(peer);\n', replace: '' }],
  },
  {
    name: 'move-is-no-news',
    rule: 'After a move, heartbeats no longer confirm the names that were listed under the old place.',
    ...inCase(CASES, 'heartbeats report'),
    edits: [{ file: NODE, find: '    this.#registers.noteMove();\n', replace: '' }],
  },
  {
    name: 'copying-holder-confirms-names',
    rule: 'A node that is still copying the metadata confirms no names in its heartbeats.',
    ...inCase(CASES, 'heartbeats report'),
    edits: [{ file: REQUESTS, find: ' && !ctx.metadata.isCopying', replace: '' }],
  },
  {
    name: 'repair-spans-two-places',
    rule: "The repair of a node's registers starts again when the metadata moves.",
    ...inCase(CASES, 'lost disk starts again'),
    edits: [
      {
        file: 'storage-node/core/registers/repair.ts',
        find: 'if (this.#place === place) return;',
        replace: 'if (true) return;',
      },
    ],
  },
  {
    name: 'scan-spans-two-places',
    rule: 'A scan during which the metadata moves is repeated.',
    ...inCase(CASES, 'scans the new place'),
    edits: [
      {
        file: 'compute-node/cluster/io/listing/cached-registers.ts',
        find: 'if (acceptorsOf(this.#options.members).members === members) return members;',
        replace: 'return members;',
      },
    ],
  },
  {
    name: 'guessed-six-get-proposals',
    rule: 'A compute node proposes only to the six nodes that the cluster has named.',
    ...inCase(CASES, 'from any list'),
    edits: [
      {
        file: 'compute-node/cluster/io/find-metadata.ts',
        find: 'metadata.sight(decodeCluster(reply.acceptedValue));',
        replace: 'decodeCluster(reply.acceptedValue);',
      },
    ],
  },
  {
    name: 'first-six-have-no-addresses',
    rule: 'A compute node with a short list learns the addresses of the first six nodes.',
    ...inCase(CASES, 'from any list'),
    edits: [
      {
        file: 'compute-node/cluster/metadata-nodes.ts',
        find: 'listener({ clusterId, nodes })',
        replace: 'listener({ clusterId, nodes: [] })',
      },
    ],
  },
  {
    name: 'seat-moves-beside-three-votes',
    rule: 'A seat is given away only while four of the other five vote.',
    ...inCase(CASES, 'a seat stays'),
    edits: [
      {
        file: MOVER,
        find: 'const NEEDED_SEATS = WRITE_QUORUM;',
        replace: 'const NEEDED_SEATS = 3;',
      },
    ],
  },
  {
    name: 'seat-moves-before-copy',
    rule: 'A seat is given away only once its taker has copied the metadata as a learner.',
    ...inCase(LEARNERS, 'stays with its holder'),
    edits: [{ file: MOVER, find: '(learner.learnedSeats ?? 0) < NEEDED_SEATS', replace: 'false' }],
  },
  {
    name: 'two-seats-copy-at-once',
    rule: 'A seat is not given away while the new holder of another is still copying.',
    ...inCase(LEARNERS, 'while another is being copied'),
    edits: [{ file: MOVER, find: 'copying !== undefined && awaitsOthers', replace: 'false' }],
  },
  {
    name: 'learners-copy-counts',
    rule: "A seat's new holder asks its sources again under the new place, whatever it has copied as a learner.",
    ...inCase(LEARNERS, 'before it got the seat'),
    edits: [
      { file: COPY, find: 'if (!areInForce(ctx, peer, source.terms)) source.copy.renew();', replace: '' },
    ],
  },
  {
    name: 'position-outlasts-restart',
    rule: "A position in a node's changes is valid only until that node restarts.",
    ...inCase(LEARNERS, 'have restarted'),
    edits: [
      {
        file: 'storage-node/core/registers/listing.ts',
        find: 'since?.incarnation === incarnation ? since.change : 0',
        replace: 'since?.change ?? 0',
      },
    ],
  },
  {
    name: 'position-outlasts-forgetting',
    rule: 'A learner copies everything again once it has entered another forgetting round.',
    ...inCase(LEARNERS, 'forgetting rounds'),
    edits: [{ file: COPY, find: 'known?.round === round', replace: 'known !== undefined' }],
  },
  {
    name: 'position-outlasts-skipping',
    rule: 'A learner copies everything again from a source whose registers it has left out.',
    ...inCase(LEARNERS, 'had no seat'),
    edits: [
      {
        file: 'storage-node/core/registers/peer-copy.ts',
        find: 'if (this.#hasSkipped)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'drained-learner-gets-seat',
    rule: 'A node that is out of service gets no seat. Two lines check that.',
    ...inCase(LEARNERS, 'is drained'),
    edits: [
      { file: MOVER, find: ' || isOutOfService(cluster, to)', replace: '' },
      { file: MOVER, find: ' || isOutOfService(current, to)', replace: '' },
    ],
  },
];
