/** Mutants of combined peeks, and of the peeks that fences carry. */
import type { Mutant } from '../mutant.ts';

const READER = 'compute-node/cluster/io/combined-peeks.ts';
const NODE = 'storage-node/core/peek.ts';
const ACCEPTOR = 'storage-node/core/registers/acceptor.ts';
const PROPOSER = 'src/register/proposer.ts';
const SURVEY = 'compute-node/cluster/io/primary-survey.ts';
const FENCE = 'compute-node/log/take-over/fence.ts';
const TESTS = 'test/unit/compute-node/cluster/combined-peeks.test.ts';

export const PEEK_MUTANTS: readonly Mutant[] = [
  {
    name: 'peek-joins-round-in-flight',
    rule: 'A reader gets only replies to calls that were sent after it asked.',
    arena: 'tests',
    hint: { file: TESTS, title: 'earlier round' },
    edits: [
      {
        file: READER,
        find: 'resolve } of readers)',
        replace: 'resolve } of [...readers, ...this.#waiting.splice(0)])',
      },
    ],
  },
  {
    name: 'peek-believes-highest-value',
    rule: 'Peeked content counts only if four acceptors agree on it.',
    arena: 'tests',
    hint: { file: TESTS, title: 'four acceptors agree' },
    edits: [
      {
        file: PROPOSER,
        find: 'conflict ? null : committed',
        replace: 'conflict ? null : summarize(peeks).highest',
      },
    ],
  },
  {
    name: 'refused-peek-counts-as-empty',
    rule: 'A refused peek is no vote.',
    arena: 'tests',
    hint: { file: TESTS, title: 'refused register' },
    edits: [{ file: PROPOSER, find: 'peeks.filter(({ refusal }) => refusal === null)', replace: 'peeks' }],
  },
  {
    name: 'peek-not-durable',
    rule: 'A combined peek reports only durable state.',
    arena: 'tests',
    hint: { file: TESTS, title: 'once it is durable' },
    edits: [
      {
        file: NODE,
        find: "ctx.persist([], [{ to, reply: { method: 'peek', body: found } }]);",
        replace: "ctx.reply(to, { method: 'peek', body: found });",
      },
    ],
  },
  {
    name: 'peek-of-lost-value',
    rule: 'An acceptor refuses a peek at a value that it has lost.',
    arena: 'tests',
    hint: { file: TESTS, title: 'lost state' },
    edits: [{ file: ACCEPTOR, find: 'registers.lostOf(key) === null', replace: 'true' }],
  },
  {
    name: 'peek-of-untrusted-acceptor',
    rule: 'An acceptor that may not vote refuses every peek.',
    arena: 'tests',
    hint: { file: TESTS, title: 'lost state' },
    edits: [{ file: ACCEPTOR, find: 'registerRefusal(ctx, registers, key) ??', replace: '' }],
  },
  {
    name: 'survey-by-other-nodes',
    rule: "Only four reports of a volume's own segments replace its survey.",
    arena: 'tests',
    hint: { file: TESTS, title: 'replaces a survey' },
    edits: [
      { file: SURVEY, find: 'ofMembers.length < WRITE_QUORUM', replace: 'reports.length < WRITE_QUORUM' },
    ],
  },
  {
    name: 'fence-peek-of-non-acceptor',
    rule: "A fence's peek counts only if the node is an acceptor of the register.",
    arena: 'tests',
    hint: { file: TESTS, title: 'not acceptors' },
    edits: [{ file: FENCE, find: '.filter(({ node }) => acceptors.includes(node))', replace: '' }],
  },
  {
    name: 'takeover-waits-for-dead-peek',
    rule: 'A takeover waits for no further peek once four segments have promised.',
    arena: 'tests',
    hint: { file: TESTS, title: 'silent acceptor' },
    edits: [{ file: FENCE, find: '!hasQuorum && ', replace: '' }],
  },
];
