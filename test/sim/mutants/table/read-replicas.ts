/** Mutants of serving any volume from any compute node: read replicas, forwarded batches and takeovers. */
import type { Mutant } from '../mutant.ts';
import { REPLICAS, REPLICAS_IN_PEACE, NEWCOMERS } from './biases.ts';

const READ_REPLICAS = 'compute-node/volumes/routing/read-replicas.ts';
const REPLICA_LOG = 'compute-node/log/replica/io/replica-log.ts';
const FEED = 'compute-node/log/replica/feed.ts';
const SERVED_FEED = 'compute-node/peers/served-feed.ts';
const LINK = 'compute-node/peers/link.ts';
const REMOTE_CONNECTION = 'compute-node/peers/remote-connection.ts';
const ROUTED_CONNECTION = 'compute-node/volumes/routing/routed-connection.ts';
const TAKE_OVER = 'compute-node/log/take-over/io/run.ts';
const SHARED_PAGES = 'compute-node/engine/cache/shared-pages.ts';

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'replica-requests-before-the-read-arrives',
    rule: 'A strong read on a read replica queries the primary after the read arrived, and never shares a request already in flight.',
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
    rule: 'Before a primary reports VDL to a read replica, it confirms that no newer writer can have served.',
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
    rule: 'A read replica invalidates a cached page before its VDL covers the change.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [
      {
        file: REPLICA_LOG,
        find: 'for (const listener of this.#changeListeners) listener(changed);',
        replace: '',
      },
      {
        file: REPLICA_LOG,
        find: 'for (const listener of this.#vdlListeners) listener(this.#vdl);',
        replace:
          'for (const listener of this.#vdlListeners) listener(this.#vdl);\n    for (const listener of this.#changeListeners) listener(changed);',
      },
    ],
  },
  {
    name: 'fetch-in-flight-outlives-a-change',
    rule: 'A reported change also invalidates a fetch in flight, which returns the old page.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [{ file: SHARED_PAGES, find: '    this.#written[bucket] = lsn;\n', replace: '' }],
  },
  {
    name: 'feed-begins-above-vdl',
    rule: 'A feed starts only when all earlier submissions are durable, because it never reports their changes.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [{ file: FEED, find: 'return vdl >= this.#startLsn;', replace: 'return true;' }],
  },
  {
    name: 'replica-outlives-its-primary',
    rule: 'A read replica closes when its feed ends, because it can no longer know how stale it is.',
    arena: 'cluster',
    hint: REPLICAS,
    edits: [{ file: LINK, find: 'for (const { onEnd } of feeds) onEnd(reason);', replace: 'void feeds;' }],
  },
  {
    name: 'write-retried-when-its-link-broke',
    rule: 'A batch is retried only if it cannot have committed. The forwarder reports an unknown outcome, and the retry checks that the batch only reads. The mutant removes both.',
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
    rule: 'If the link breaks during a batch that may commit, the client gets an unknown outcome.',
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
    rule: 'History is retained for as long as a read replica reports that it reads there.',
    arena: 'cluster',
    hint: REPLICAS_IN_PEACE,
    edits: [
      { file: SERVED_FEED, find: 'past.holdReadPoint(id, at, HOLD_MS);', replace: '' },
      { file: SERVED_FEED, find: 'this.#log.past.holdReadPoint(id, lsn, HOLD_MS);', replace: '' },
    ],
  },
  {
    name: 'live-primary-deposed-without-a-request',
    rule: 'A takeover that was not requested yields to a live primary.',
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
    rule: 'A deposed primary gives its successor time to become known, unless it is ordered to take the volume back.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/volumes/open.test.ts', title: 'are left to a successor' },
    edits: [
      {
        file: 'compute-node/volumes/opener.ts',
        find: 'this.#takeoverBackoff.rivalWaitMs(name.volume)',
        replace: '0',
      },
    ],
  },
  {
    name: 'staleness-counted-from-the-response',
    rule: 'Staleness counts from when the read replica sent its request, because the response may have been delayed.',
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
