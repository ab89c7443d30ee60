/** Mutants of peer memory, which detects nodes that were rolled back to old disk images. */
import type { Mutant } from '../mutant.ts';

const ROLLBACK_DETECTION = 'storage-node/core/recovery/rollback-detection.ts';
const SUSPECT_NODE = 'storage-node/core/recovery/suspect-node.ts';
const MEMORY = 'storage-node/core/recovery/peer-memory.ts';
const ITEMS = 'storage-node/core/registers/memory-items.ts';
const EXCHANGE = 'storage-node/core/recovery/memory-exchange.ts';
const REGISTERS = 'storage-node/core/registers/acceptor.ts';
const SEGMENT = 'storage-node/core/segment/segment.ts';
const RECOVERY = 'storage-node/core/recovery/recovery.ts';

export const PEERS_MEMORY: readonly Mutant[] = [
  {
    name: 'peers-not-queried-after-restart',
    rule: 'A starting node votes and acknowledges only after its peers have reported what it may have forgotten.',
    arena: 'memory',
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'if (!this.#hasEnoughResponses(ctx)) {',
        replace: 'if (ctx.now.monotonicMs < 0) {',
      },
    ],
  },
  {
    name: 'votes-while-peers-are-queried',
    rule: 'While a node queries its peers, it neither promises nor acknowledges.',
    arena: 'memory',
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'if (!this.isSettled) return unverified(`storage node ${ctx.options.nodeId}`);',
        replace: '',
      },
    ],
  },
  {
    name: 'old-image-believed',
    rule: 'A node becomes suspect if its peers remember something about it that it does not know.',
    arena: 'memory',
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'if (lapses.length > 0 || isOldImage || isRolledBack) {',
        replace: 'if (lapses.length < 0) {',
      },
    ],
  },
  {
    name: 'promise-forgotten-with-the-disk',
    rule: 'A promise that the peers remember is in force again before the node votes.',
    arena: 'memory',
    edits: [
      {
        file: SEGMENT,
        find: 'const ops = compareEpochs(promised, this.#promised) > 0 ? this.promise(promised) : [];',
        replace: 'const ops: DurableOp[] = [];',
      },
    ],
  },
  {
    name: 'register-acceptor-rolled-back',
    rule: 'A rolled-back acceptor votes only after three others have reported their state to it.',
    arena: 'memory',
    edits: [
      { file: SUSPECT_NODE, find: 'this.#registers.isTrusted = false;', replace: '' },
      {
        file: REGISTERS,
        find: 'this.#lost.set(key, { acceptedBallot, acceptedVersion });',
        replace: '',
      },
    ],
  },
  {
    name: 'lost-value-denied',
    rule: 'An acceptor that lost an accepted value never reports an older state.',
    arena: 'memory',
    edits: [{ file: REGISTERS, find: 'if (registers.lostOf(body.key) !== null) {', replace: 'if (false) {' }],
  },
  {
    name: 'rolled-back-segment-takes-appends',
    rule: 'A rolled-back segment stays in quarantine until it has everything that it had acknowledged.',
    arena: 'memory',
    edits: [
      {
        file: SUSPECT_NODE,
        find: 'for (const segment of ctx.segments.all()) segment.markSuspect();',
        replace: '',
      },
    ],
  },
  {
    name: 'suspect-state-lost-at-restart',
    rule: 'A node stays suspect across restarts until it is repaired.',
    arena: 'memory',
    edits: [
      {
        file: SUSPECT_NODE,
        find: "return [{ kind: 'guard', key: HARD_STATE.markSuspect, value: encodeText(why) }];",
        replace: 'return [];',
      },
    ],
  },
  {
    name: 'memory-of-peers-not-durable',
    rule: 'Peer memory survives a restart of the node that keeps it.',
    arena: 'memory',
    edits: [
      {
        file: MEMORY,
        find: 'const groups = [this.#nodeOps, ...changes];',
        replace: 'const groups: DurableOp[][] = [];',
      },
    ],
  },
  {
    name: 'old-image-overwrites-memory',
    rule: 'Reports from a rolled-back node never reduce what its peers remember of it.',
    arena: 'memory',
    edits: [
      {
        file: EXCHANGE,
        find: 'const updates = isSettled && !link.hasFailed ? this.#updatesFor(link) : emptyUpdate(link.reported);',
        replace: 'this.own.refresh(ctx); const updates = this.#updatesFor(link);',
      },
      {
        file: ITEMS,
        find: 'if (known === undefined) return reported;',
        replace: 'if (true) return reported;',
      },
    ],
  },
  {
    name: 'reported-before-durable',
    rule: 'A node reports only durable state about itself, so a crash cannot look like a rollback.',
    arena: 'memory',
    edits: [{ file: EXCHANGE, find: '{ isBehindDisk: isSettled },', replace: '{ isBehindDisk: false },' }],
  },
  {
    name: 'cut-taken-for-forgotten',
    rule: 'Records that a committed manifest cut do not count as lost.',
    arena: 'memory',
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'return runs === undefined ? claim : { ...claim, watermark: clampToRuns(runs, pg, claim.watermark) };',
        replace: 'return claim;',
      },
    ],
  },
  {
    name: 'incarnation-used-again',
    rule: 'A node’s incarnation is above every one that it or a peer knows of.',
    arena: 'memory',
    edits: [
      {
        file: ROLLBACK_DETECTION,
        find: 'const highest = Math.max(this.#lastCounter, incarnationCounter(this.#highest));',
        replace: 'const highest = this.#lastCounter;',
      },
    ],
  },
  {
    name: 'promise-from-the-store-only',
    rule: 'A promise is kept in the hard state, so it survives a restart before the install.',
    arena: 'memory',
    edits: [
      {
        file: RECOVERY,
        find: 'const promise = read(hardStates.promise, decodeEpoch) ?? NO_EPOCH;',
        replace: 'const promise = NO_EPOCH;',
      },
      // Peer memory would otherwise compensate for the lost promise.
      {
        file: ROLLBACK_DETECTION,
        find: 'if (lapses.length > 0 || isOldImage || isRolledBack) {',
        replace: 'if (lapses.length < 0) {',
      },
    ],
  },
];
