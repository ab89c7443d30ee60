/** Mutants of standing leases and resting logs. */
import { inCase, type Mutant } from '../mutant.ts';

const LEASE_CASES = 'test/support/log/lease-cases/cases.ts';
const ACTIVITY = 'compute-node/log/write/io/log-activity.ts';
const HEARTBEATS = 'compute-node/cluster/io/heartbeats.ts';
const IDLENESS = 'compute-node/log/write/writer-idleness.ts';
const LEASES = 'storage-node/core/api/leases.ts';
const NODE_HEARTBEATS = 'storage-node/core/writes/heartbeats.ts';
const SEGMENT = 'storage-node/core/segment/segment.ts';
const SESSION = 'compute-node/cluster/heartbeat-session.ts';

export const STANDING_LEASES: readonly Mutant[] = [
  {
    name: 'renewed-before-recheck',
    rule: 'A storage node rechecks the changed segments before it renews standing leases.',
    ...inCase(LEASE_CASES, 'a fence just before'),
    edits: [{ file: NODE_HEARTBEATS, find: '  recallChanged(ctx, changed);\n', replace: '' }],
  },
  {
    name: 'promise-recalls-nothing',
    rule: 'A promise of a newer epoch recalls the standing lease.',
    ...inCase(LEASE_CASES, 'a fence just before'),
    edits: [
      {
        file: SEGMENT,
        find: 'this.#promised = epoch;\n    this.onChange(this);',
        replace: 'this.#promised = epoch;',
      },
    ],
  },
  {
    name: 'recall-applied-after-renewal',
    rule: 'A reply does not renew the leases that it recalls.',
    ...inCase(LEASE_CASES, 'a fence just before'),
    edits: [
      {
        file: SESSION,
        find: 'for (const volume of reply.recalled',
        replace: 'this.renewal = sent;\n    for (const volume of reply.recalled',
      },
    ],
  },
  {
    name: 'recall-not-reported',
    rule: 'The next reply of the session reports a recall.',
    ...inCase(LEASE_CASES, 'a fence just before'),
    edits: [
      { file: LEASES, find: 'this.#standing.get(volume)?.session.recalled.push(volume);', replace: '' },
    ],
  },
  {
    name: 'recalled-lease-ends-at-once',
    rule: 'A recalled lease holds for a term after its last renewal.',
    ...inCase(LEASE_CASES, 'a fence just before'),
    edits: [{ file: LEASES, find: 'if (lease !== undefined) this.#leases.set(volume, lease);', replace: '' }],
  },
  {
    name: 'refusal-keeps-lease-standing',
    rule: 'The answer to an entry replaces the standing lease of its volume.',
    ...inCase(LEASE_CASES, 'a refused entry'),
    edits: [{ file: SESSION, find: 'this.#endLease(grant.volume);', replace: '' }],
  },
  {
    name: 'session-survives-missed-reply',
    rule: 'A session ends when a reply is missed, because that reply may have recalled a lease.',
    ...inCase(LEASE_CASES, 'a missed reply'),
    edits: [
      { file: SESSION, find: 'if (previous !== (this.renewal?.sequence ?? 0)) return false;', replace: '' },
    ],
  },
  {
    name: 'session-survives-lost-leaves',
    rule: 'A session ends when a request is lost. Each side’s count reveals that, so both checks are removed.',
    ...inCase(LEASE_CASES, 'lost leaves'),
    edits: [
      { file: SESSION, find: 'if (previous !== (this.renewal?.sequence ?? 0)) return false;', replace: '' },
      { file: SESSION, find: 'if (previous !== reply.previous) return false;', replace: '' },
    ],
  },
  {
    name: 'session-survives-broken-stream',
    rule: 'A session ends with its stream, and the next one wakes the resting logs.',
    ...inCase(LEASE_CASES, 'when its stream returns'),
    edits: [{ file: HEARTBEATS, find: 'link.session?.close();\n    link.session = null;', replace: '' }],
  },
  {
    name: 'suspect-node-keeps-session',
    rule: 'A session ends when the storage node has forgotten it, as a suspect node has.',
    ...inCase(LEASE_CASES, 'turns suspect'),
    edits: [{ file: SESSION, find: 'if (previous !== reply.previous) return false;', replace: '' }],
  },
  {
    name: 'late-heartbeat-joins-session',
    rule: 'A late heartbeat of an old session renews nothing and takes no recall.',
    ...inCase(LEASE_CASES, 'a late heartbeat'),
    edits: [
      {
        file: LEASES,
        find: 'sequence <= known.sequence)) return null;',
        replace: 'sequence <= known.sequence)) return known;',
      },
    ],
  },
  {
    name: 'leaves-not-sent',
    rule: 'A log that ends without a release gives up its standing leases.',
    ...inCase(LEASE_CASES, 'without a release'),
    edits: [{ file: HEARTBEATS, find: 'session?.leave(member.volume);', replace: 'void session;' }],
  },
  {
    name: 'quarantine-recalls-nothing',
    rule: 'A quarantine recalls the standing lease.',
    ...inCase(LEASE_CASES, 'quarantined segments'),
    edits: [{ file: NODE_HEARTBEATS, find: 'segment.isQuarantined,', replace: '' }],
  },
  {
    name: 'removal-recalls-nothing',
    rule: 'The removal of a segment recalls the standing lease.',
    ...inCase(LEASE_CASES, 'a removed segment'),
    edits: [{ file: 'storage-node/core/node.ts', find: 'this.#unchecked.add(segment)', replace: 'segment' }],
  },
  {
    name: 'drop-recalls-nothing',
    rule: 'A drop recalls the standing lease.',
    ...inCase(LEASE_CASES, 'learns of a drop'),
    edits: [{ file: NODE_HEARTBEATS, find: 'segment.isDropped,', replace: '' }],
  },
  {
    name: 'rests-before-vdl-is-sent',
    rule: 'A log rests only after it has sent the VDL to every PG.',
    ...inCase(LEASE_CASES, 'every PG learns'),
    edits: [{ file: IDLENESS, find: ' || lane.reportedVdl < tracker.settledLsn', replace: '' }],
  },
  {
    name: 'lost-vdl-not-resent',
    rule: 'A new session reports the VDL of every PG again.',
    ...inCase(LEASE_CASES, 'in a lost heartbeat'),
    edits: [{ file: ACTIVITY, find: 'this.#sessions.get(node) !== session', replace: 'false' }],
  },
  {
    name: 'straggler-never-retried',
    rule: 'A log that rests while a connected node is behind sets an alarm.',
    ...inCase(LEASE_CASES, 'is behind'),
    edits: [{ file: ACTIVITY, find: 'clock.now().monotonicMs + this.#retryMs', replace: 'Infinity' }],
  },
];
