/** Any compute node answers for any volume: followers, forwarded programs, and who takes a volume over. */
import type { Mutant } from '../mutant.ts';
import { REPLICAS, REPLICAS_IN_PEACE, NEWCOMERS, RIVALS } from './biases.ts';

const READ_REPLICAS = 'compute-node/volumes/routing/read-replicas.ts';
const REPLICA_LOG = 'compute-node/log/replica/io/replica-log.ts';
const FEED = 'compute-node/log/replica/feed.ts';
const SERVED_FEED = 'compute-node/peers/served-feed.ts';
const LINK = 'compute-node/peers/link.ts';
const REMOTE_CONNECTION = 'compute-node/peers/remote-connection.ts';
const ROUTED_CONNECTION = 'compute-node/volumes/routing/routed-connection.ts';
const TAKE_OVER = 'compute-node/log/take-over/io/run.ts';
const SHARED_PAGES = 'compute-node/engine/shared-pages.ts';

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'replica-requests-before-the-read-arrives',
    rule: 'For a strong read at a follower the holder is asked after the read has arrived: it shares no question that is under way.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [
      {
        file: READ_REPLICAS,
        find: 'this.#next ??= this.#requesting.then(() => {',
        replace:
          'if (this.#next === null) return this.#requesting;\n    this.#next ??= this.#requesting.then(() => {',
      },
    ],
  },
  {
    name: 'primary-responds-to-replicas-unconfirmed',
    rule: 'Before it tells a follower how far the volume is durable, a holder confirms that no newer writer can have served.',
    arena: 'cluster',
    hint: REPLICAS,
    edits: [
      {
        file: SERVED_FEED,
        find: 'return this.#log.confirmReadable().then(',
        replace: 'return Promise.resolve().then(',
      },
    ],
  },
  {
    name: 'vdl-covers-a-change-before-it-is-reported',
    rule: 'What a follower keeps of a page ends before the VDL that it shows covers the change.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [
      {
        file: REPLICA_LOG,
        find: 'for (const listener of this.#changeListeners) listener({ firstLsn, pages });',
        replace: '',
      },
      {
        file: REPLICA_LOG,
        find: 'for (const listener of this.#vdlListeners) listener(this.#vdl);',
        replace:
          'for (const listener of this.#vdlListeners) listener(this.#vdl);\n    for (const listener of this.#changeListeners) listener({ firstLsn, pages });',
      },
    ],
  },
  {
    name: 'fetch-under-way-outlives-a-change',
    rule: 'A change also ends the validity of what is being fetched when it is told: that page is the old one.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [{ file: SHARED_PAGES, find: '    this.#written[bucket] = lsn;\n', replace: '' }],
  },
  {
    name: 'feed-begins-above-vdl',
    rule: 'A feed begins once all is durable that was handed over before: nobody is told of that.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [{ file: FEED, find: 'return vdl >= this.#startLsn;', replace: 'return true;' }],
  },
  {
    name: 'replica-outlives-its-primary',
    rule: 'A follower ends when its holder says no more: it could not tell how old it is.',
    arena: 'cluster',
    hint: REPLICAS,
    edits: [{ file: LINK, find: 'for (const { onEnd } of feeds) onEnd(reason);', replace: 'void feeds;' }],
  },
  {
    name: 'write-retried-when-its-link-broke',
    rule: 'A program is begun anew only when nothing of it can have lasted: what was sent may have been committed. Who forwards it says so, and who repeats it looks whether it only reads: both are taken out.',
    arena: 'cluster',
    hint: REPLICAS,
    edits: [
      {
        file: REMOTE_CONNECTION,
        find: 'const isUnknown = mayCommit(run.program, run.wasAutocommit);',
        replace: 'const isUnknown = false;',
      },
      {
        file: ROUTED_CONNECTION,
        find: "return hasEnded && isTidemarkError(error, 'UNAVAILABLE') && batch.isRead();",
        replace: "return hasEnded && isTidemarkError(error, 'UNAVAILABLE');",
      },
    ],
  },
  {
    name: 'broken-link-taken-for-a-refusal',
    rule: 'What a program has done when its link breaks nobody knows: its client is told that the outcome is unknown.',
    arena: 'cluster',
    hint: REPLICAS,
    edits: [
      {
        file: REMOTE_CONNECTION,
        find: 'const isUnknown = mayCommit(run.program, run.wasAutocommit);',
        replace: 'const isUnknown = false;',
      },
    ],
  },
  {
    name: 'replica-does-not-hold-the-gc-horizon',
    rule: 'The history that a follower reads at is kept as long as it says so.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [
      { file: SERVED_FEED, find: 'past.holdReadPoint(id, at, HOLD_MS);', replace: '' },
      { file: SERVED_FEED, find: 'this.#log.past.holdReadPoint(id, lsn, HOLD_MS);', replace: '' },
    ],
  },
  {
    name: 'live-primary-deposed-without-a-request',
    rule: 'A take-over that nobody has ordered yields to a holder that lives.',
    arena: 'cluster',
    hint: NEWCOMERS,
    edits: [
      {
        file: TAKE_OVER,
        find: 'if (!hasEnded) throw new VolumeHeld(name.name, primary);',
        replace: 'if (!hasEnded) return 0;',
      },
    ],
  },
  {
    name: 'deposed-primary-takes-it-back-at-once',
    rule: 'Who was deposed gives its successor time to be heard, unless it is told to take the volume back.',
    arena: 'cluster',
    hint: RIVALS,
    edits: [
      {
        file: 'compute-node/volumes/open.ts',
        find: 'this.#takeoverBackoff.rivalWaitMs(name.volume)',
        replace: '0',
      },
    ],
  },
  {
    name: 'staleness-counted-from-the-response',
    rule: 'What a holder has told a follower is as old as the question: the answer may have been long on its way.',
    arena: 'staleness',
    edits: [
      {
        file: READ_REPLICAS,
        find: '{ lsn, requestedAtMs };',
        replace: '{ lsn, requestedAtMs: this.#clock.now().monotonicMs };',
      },
    ],
  },
];
