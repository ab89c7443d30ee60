/** Mutants of the rules that give each storage node's id one vote. */
import type { Mutant } from '../mutant.ts';

const VOTES = 'test/unit/compute-node/cluster/io/current-votes.test.ts';
const SUCCESSION = 'test/unit/storage-node/core/recovery/succession.test.ts';
const ROLLBACK_DETECTION = 'storage-node/core/recovery/rollback-detection.ts';
const REPLACEMENT = {
  faultCount: 0,
  scenario: {
    replacement: 'after',
    storageNodes: 6,
    spareNodes: 0,
    computeNodes: 2,
    volumes: 1,
    workload: { clients: 5, pauseMs: 600, writes: 0.7 },
  },
} as const;

export const REPLACEMENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'replaced-node-votes',
    rule: 'No reply of an outdated incarnation is delivered.',
    arena: 'cluster',
    hint: REPLACEMENT,
    edits: [
      {
        file: 'compute-node/cluster/io/votes/current-votes.ts',
        find: 'crashVector === undefined) return true',
        replace: 'crashVector !== null) return true',
      },
    ],
  },
  {
    name: 'empty-disk-succeeds-without-sponsors',
    rule: 'An empty disk succeeds its predecessor only once three peers are intact.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'once they have them again' },
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'if (this.#waitsForIntactPeers(ctx)) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'waiting-disk-forgets-its-predecessor',
    rule: 'An empty disk that has heard of its predecessor also waits after a restart.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'without the survivors' },
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'ctx.isSuspect && !this.#suspicion.couldRecover(ctx)',
        replace: "this.#highest !== '' && ctx.isSuspect && !this.#suspicion.couldRecover(ctx)",
      },
    ],
  },
  {
    name: 'replacement-ties-with-a-restart',
    rule: 'A replacement is later than an unannounced restart of its predecessor.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'no peer has heard' },
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'isSuccessor ? REPLACEMENT_STEP : 1',
        replace: '1',
      },
    ],
  },
  {
    name: 'late-response-outbids-a-replacement',
    rule: "A node stops when a peer's late first response names its replacement.",
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'which comes late' },
    edits: [
      {
        file: 'storage-node/core/recovery/memory-exchange.ts',
        find: ' || isReplacementOf(recalled, ctx.incarnation)',
        replace: '',
      },
    ],
  },
  {
    name: 'replaced-acknowledgement-stays',
    rule: "A writer withdraws a replaced node's acknowledgements.",
    arena: 'tests',
    hint: { file: VOTES, title: 'a commit does not' },
    edits: [
      {
        file: 'compute-node/log/write/io/log-activity.ts',
        find: 'this.#options.writer.withdraw(node);',
        replace: '',
      },
    ],
  },
  {
    name: 'replaced-promise-stays',
    rule: "A lease withdraws a replaced node's promise.",
    arena: 'tests',
    hint: { file: VOTES, title: 'a lease does not' },
    edits: [
      {
        file: 'compute-node/log/write/io/log-activity.ts',
        find: 'this.#options.confirmation.withdraw(node);',
        replace: '',
      },
    ],
  },
  {
    name: 'replaced-install-stays',
    rule: 'A takeover begins again when one of its voters is replaced.',
    arena: 'tests',
    hint: { file: VOTES, title: 'a takeover does not' },
    edits: [
      {
        file: 'compute-node/log/take-over/io/send-calls.ts',
        find: "'crashVector' in body",
        replace: 'false',
      },
    ],
  },
  {
    name: 'replaced-acceptance-stays',
    rule: 'Calls fail if a vote that was sent with them is withdrawn.',
    arena: 'tests',
    hint: { file: VOTES, title: 'a register does not' },
    edits: [
      {
        file: 'compute-node/cluster/io/votes/current-votes.ts',
        find: '(votes.withdrawn.get(method) ?? 0) > countAtStart',
        replace: 'false',
      },
    ],
  },
  {
    name: 'sponsor-responds-before-sync',
    rule: 'A sponsor stores an incarnation before it responds.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'only once it has stored' },
    edits: [
      {
        file: 'storage-node/core/recovery/memory-exchange.ts',
        find: "if (isCallerSettled && ctx.clusterId !== '')",
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'replaced-node-runs-on',
    rule: 'A running node stops when it learns of a successor.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'a running node stops' },
    edits: [
      {
        file: 'storage-node/core/recovery/succession.ts',
        find: '!isLaterIncarnation(recalled, ctx.incarnation)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'segment-recovers-from-any-peer',
    rule: "A replacement's segments recover only from sponsors.",
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'replaced too' },
    edits: [
      { file: 'storage-node/core/members/gossip.ts', find: 'isIntact && mayCount', replace: 'isIntact' },
    ],
  },
  {
    name: 'registers-recover-from-any-peer',
    rule: "A replacement's registers recover only from sponsors.",
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'replaced too' },
    edits: [
      {
        file: 'storage-node/core/registers/repair.ts',
        find: ': node.sponsor !== null)',
        replace: ': true)',
      },
    ],
  },
  {
    name: 'crash-vector-not-inherited',
    rule: 'A replacement takes over the crash vectors of its sponsors.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'replaced too' },
    edits: [
      {
        file: 'storage-node/core/recovery/succession.ts',
        find: 'node !== ctx.options.nodeId',
        replace: 'false',
      },
    ],
  },
  {
    name: 'replaced-sponsor-stays',
    rule: 'A recovery discards the reports of a sponsor that has been replaced.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'turned out to be' },
    edits: [
      {
        file: 'storage-node/core/recovery/succession.ts',
        find: 'this.#suspicion.forgetReportsOf(ctx, node.nodeId);',
        replace: '',
      },
    ],
  },
  {
    name: 'replacement-counts-at-once',
    rule: 'A replacement counts for commits only once it has caught up.',
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'counts for commits' },
    edits: [
      { file: 'storage-node/core/writes/take-over.ts', find: 'ctx.isRecovering ?', replace: 'false ?' },
    ],
  },
  {
    name: 'replacement-forgets-promise',
    rule: "A replacement adopts its sponsors' highest promise.",
    arena: 'tests',
    hint: { file: SUCCESSION, title: 'adopts a promise' },
    edits: [
      {
        file: 'storage-node/core/segment/trust.ts',
        find: 'compareEpochs(promised, this.peersPromise) > 0',
        replace: 'false',
      },
    ],
  },
];
