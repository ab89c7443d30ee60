/** Mutants of the write path: acknowledgement, durability and completeness. */
import type { Mutant } from '../mutant.ts';
import { FAILOVERS, GROWTH, ZOMBIES } from './biases.ts';

const TRACKER = 'src/quorum/volume-tracker.ts';
const PG_TRACKER = 'src/quorum/pg-tracker.ts';
const HELD_LOG = 'storage-node/core/segment/held-log.ts';
const DRIVER = 'storage-node/driver/driver.ts';
const SEGMENT = 'storage-node/core/segment/segment.ts';
const WRITER = 'compute-node/log/write/writer.ts';

export const WRITE_PATH: readonly Mutant[] = [
  {
    name: 'ack-at-vcl',
    rule: 'VDL is the highest CPL at or below VCL, not VCL: half an MTR is never durable.',
    arena: 'cluster',
    edits: [{ file: TRACKER, find: 'if (slot & 1) vdl = next;', replace: 'vdl = next;' }],
  },
  {
    name: 'ack-before-sync',
    rule: 'A storage node responds only after the journal entry is synced.',
    arena: 'cluster',
    edits: [
      {
        file: DRIVER,
        find: 'journal.append(ops, () => this.#onDurable(whenDurable));',
        replace: 'journal.append(ops, () => undefined); this.#onDurable(whenDurable);',
      },
    ],
  },
  {
    name: 'scl-skips-gap',
    rule: 'SCL follows the backlinks: a segment claims no record beyond a gap.',
    arena: 'cluster',
    edits: [
      {
        file: HELD_LOG,
        find: 'if (piece.records.prevLsn !== this.scl) break;',
        replace: '',
      },
    ],
  },
  {
    name: 'pgcl-is-maximum',
    rule: 'PGCL is what four of six SCLs have reached, not the highest one.',
    arena: 'cluster',
    edits: [
      {
        file: PG_TRACKER,
        find: 'this.#deciders.reachedByWriteQuorum((node) => this.sclOf(node)) as Lsn',
        replace: 'Math.max(...this.#deciders.nodes.map((node) => this.sclOf(node))) as Lsn',
      },
    ],
  },
  {
    name: 'write-quorum-of-three',
    rule: 'Writes need four of six segments, so that any three inventories overlap them.',
    arena: 'cluster',
    edits: [
      {
        file: PG_TRACKER,
        find: 'this.#deciders.reachedByWriteQuorum((node) => this.sclOf(node)) as Lsn',
        replace: 'this.#deciders.reachedByReadQuorum((node) => this.sclOf(node)) as Lsn',
      },
    ],
  },
  {
    name: 'restarted-segment-keeps-its-acks',
    rule: 'When an incarnation changes, the live writer forgets that segment’s earlier acknowledgements.',
    arena: 'cluster',
    edits: [
      {
        file: PG_TRACKER,
        find: '    if (member.incarnation !== incarnation) {',
        replace: '    if (member.incarnation === null) {',
      },
    ],
  },
  {
    name: 'vcl-ignores-other-pgs',
    rule: 'VCL covers a record only when a write quorum of its own PG holds it and all before it.',
    arena: 'cluster',
    edits: [
      {
        file: TRACKER,
        find: 'if (this.#stateOf((slot >>> 1) as PgIndex).tracker.pgcl < next) break;',
        replace: 'if (this.#pgs.every(({ tracker }) => tracker.pgcl < next)) break;',
      },
    ],
  },
  {
    name: 'every-record-a-cpl',
    rule: 'Only the last record of an MTR is a CPL: an MTR is never torn at a batch boundary.',
    arena: 'cluster',
    edits: [
      { file: WRITER, find: 'const isCpl = endsMtr && i === count - 1;', replace: 'const isCpl = true;' },
    ],
  },
  {
    name: 'resend-duplicates',
    rule: 'A resent record is recognised as known, not treated as new.',
    arena: 'pages',
    edits: [
      {
        file: HELD_LOG,
        find: "return isSame && sameEpoch(next.birthEpoch, birthEpoch) ? 'known' : 'conflict';",
        replace: "return isSame && sameEpoch(next.birthEpoch, birthEpoch) ? 'new' : 'conflict';",
      },
    ],
  },
  {
    name: 'later-mtr-overtakes-one-that-waits',
    rule: 'While an MTR waits for its PG, every later MTR waits behind it.',
    arena: 'cluster',
    hint: GROWTH,
    edits: [
      {
        file: 'compute-node/log/write/writer-configuration.ts',
        find: 'return !held.isEmpty || highestPg >= manifests.committedCount;',
        replace: 'return highestPg >= manifests.committedCount;',
      },
    ],
  },
  {
    name: 'uncommitted-pg-written',
    rule: 'Records for a new PG go out only after the manifest naming it is committed.',
    arena: 'cluster',
    hint: GROWTH,
    edits: [
      {
        file: WRITER,
        find: 'this.#configuration.onNotCommitted(event.version, nowMs);',
        replace: 'this.#configuration.onCommitted(event.version, nowMs);',
      },
    ],
  },
  {
    name: 'deposed-writer-goes-on',
    rule: 'Proof of a higher epoch permanently ends the writer’s own epoch.',
    arena: 'cluster',
    hint: ZOMBIES,
    edits: [
      {
        file: 'compute-node/log/write/writer-epoch.ts',
        find: 'if (compareEpochs(refusal.promised, this.#writerEpoch.epoch) <= 0) return false;',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'coalescing-above-vdl',
    rule: 'Only durable records are brought into page form.',
    arena: 'cluster',
    edits: [
      {
        file: SEGMENT,
        find: 'return Math.min(this.#vdl, this.scl) as Lsn;',
        replace: 'return this.scl;',
      },
      {
        file: SEGMENT,
        find: 'assert(coalesced <= this.#vdl,',
        replace: 'assert(true,',
      },
    ],
  },
  {
    name: 'commit-time-goes-back',
    rule: 'Commits are stamped max(previous + 1, now), even across failovers.',
    arena: 'cluster',
    hint: FAILOVERS,
    edits: [
      {
        file: WRITER,
        find: 'Math.max(this.#lastCommitTimeMicros + 1, now.wallMicros)',
        replace: 'now.wallMicros',
      },
    ],
  },
];
