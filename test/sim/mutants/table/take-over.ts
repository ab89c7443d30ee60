/** Mutants of the takeover: fence, compute, re-replicate, commit, install. */
import { inCase, type Mutant } from '../mutant.ts';
import { FAILOVERS, GROWTH, ZOMBIES } from './biases.ts';

const LEASE_CASES = 'test/support/log/lease-cases/cases.ts';
const SLEEP_CASES = 'test/sim/volumes/sleep-cases.ts';
const COMPUTE = 'compute-node/log/take-over/compute.ts';
const FENCE = 'compute-node/log/take-over/fence.ts';
const MANIFEST = 'compute-node/cluster/manifests.ts';
const REPLICATE = 'compute-node/log/take-over/replicate.ts';
const TAKE_OVER = 'compute-node/log/take-over/take-over.ts';
const DRIVER = 'compute-node/log/take-over/io/run.ts';
const RIVAL_TESTS = 'test/unit/compute-node/log/take-over/rivals.test.ts';
const APPEND = 'storage-node/core/writes/append.ts';
const NODE_MEMBERSHIP = 'storage-node/core/members/membership.ts';
const GOSSIP = 'storage-node/core/members/gossip.ts';
const HEARTBEATS = 'storage-node/core/writes/heartbeats.ts';
const MANIFESTS = 'storage-node/core/segment/manifests.ts';
const ADMISSION = 'storage-node/core/segment/admission.ts';
const LOG_REPLAY = 'storage-node/core/recovery/log-replay.ts';
const SEGMENT = 'storage-node/core/segment/segment.ts';
const TRACKER = 'src/quorum/volume-tracker.ts';
const VISIBILITY = 'src/timeline/visibility.ts';

/** These edits respond to a sender of an older epoch as if nothing newer had been promised. */
const OLD_EPOCH_REPORTED_IN_HEARTBEATS = [
  { file: HEARTBEATS, find: 'if (newer !== undefined) return refused(stale(newer));', replace: '' },
  {
    file: HEARTBEATS,
    find: 'sameEpoch(segment.promised, epoch) && isInstalledAt(segment.manifest?.value ?? null, epoch)',
    replace: 'compareEpochs(epoch, segment.promised) <= 0',
  },
] as const;

/** These edits add a `lax` flag that admits records of no run. Each mutant adds the edit that sets it. */
const LAX_ADMISSION = [
  {
    file: ADMISSION,
    find: '  held: HeldRecords,\n): Admission {',
    replace: '  held: HeldRecords,\n  lax = false,\n): Admission {',
  },
  {
    file: ADMISSION,
    find: 'if (run === null || !sameEpoch(run.epoch, birthEpoch)) {',
    replace: 'if (!lax && (run === null || !sameEpoch(run.epoch, birthEpoch))) {',
  },
  { file: ADMISSION, find: "standing === 'known' || run.id !== openRun", replace: "standing === 'known'" },
  { file: ADMISSION, find: 'openRun = run.id;', replace: 'openRun = 0;' },
  {
    file: SEGMENT,
    find: 'sift(boxcar: PackedBoxcar): Admission {',
    replace: 'sift(boxcar: PackedBoxcar, lax = false): Admission {',
  },
  {
    file: SEGMENT,
    find: 'return sift(boxcar, this, this.#manifest.value, this.#held);',
    replace: 'return sift(boxcar, this, this.#manifest.value, this.#held, lax);',
  },
] as const;

export const TAKE_OVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'recovery-tears-mtr',
    rule: 'A recovered volume ends at a CPL.',
    arena: 'take-over',
    edits: [{ file: COMPUTE, find: 'if (record.isCpl || isInside(span, record.lsn))', replace: '' }],
  },
  {
    name: 'recovery-takes-maximum-instead-of-chain',
    rule: 'Recovery follows the chain without gaps; the highest LSN found proves nothing.',
    arena: 'take-over',
    edits: [
      {
        file: COMPUTE,
        find: 'for (let next = owners.get(vcl + 1); next !== undefined; next = owners.get(vcl + 1)) {',
        replace: 'for (const next of [...owners.values()].sort((a, b) => a.record.lsn - b.record.lsn)) {',
      },
      { file: COMPUTE, find: 'if (record.prevLsn !== tailsAtVcl[position]) {', replace: 'if (false) {' },
    ],
  },
  {
    name: 'recovery-by-fourth-highest-scl',
    rule: 'Recovery takes the union of the inventories, not the fourth-highest SCL.',
    arena: 'take-over',
    edits: [
      {
        file: COMPUTE,
        find: 'for (const entry of segment.entries ?? []) {',
        replace:
          'const fourth = reports.segments.map((each) => each.scl).sort((a, b) => b - a)[3] ?? 0;\n    for (const entry of (segment.entries ?? []).filter((each) => each.lsn <= fourth)) {',
      },
    ],
  },
  {
    name: 'recovery-does-not-mask-by-runs',
    rule: 'The union of inventories is masked by the manifest’s runs: a ghost does not exist. (The gap of LAL between runs keeps ghosts out of it, too.)',
    arena: 'take-over',
    edits: [
      {
        file: MANIFEST,
        find: 'firstLsn: toLsn(found.vdl + lal + 1),',
        replace: 'firstLsn: toLsn(found.vdl + 1),',
      },
      {
        file: COMPUTE,
        find: 'if (!admits(manifest.runs, entry.lsn, entry.birthEpoch)) continue;',
        replace: '',
      },
    ],
  },
  {
    name: 'recovery-with-two-inventories',
    rule: 'At least three intact inventories: only three of six meet every write quorum.',
    arena: 'take-over',
    edits: [
      {
        file: COMPUTE,
        find: 'if (!quorum.isReadQuorum(isIntact))',
        replace: 'if (quorum.least(isIntact) < 2)',
      },
      {
        file: COMPUTE,
        find: 'if (!quorum.isWriteQuorum(hasPromised)) return',
        replace: 'if (quorum.least(hasPromised) < 2) return',
      },
    ],
  },
  {
    name: 'recovery-before-fence',
    rule: 'A promise stops the older writer at once: nothing is added to an inventory that was reported.',
    arena: 'take-over',
    edits: [
      {
        file: APPEND,
        find: 'if (order < 0) return stale(segment);',
        replace: 'if (order < 0 && segment.isInEpoch) return stale(segment);',
      },
    ],
  },
  {
    name: 'old-epoch-served',
    rule: 'A node that has promised a newer epoch gives an older one neither a lease nor an SCL.',
    ...inCase(LEASE_CASES, 'of its successor'),
    edits: [
      ...OLD_EPOCH_REPORTED_IN_HEARTBEATS,
      {
        file: 'storage-node/core/api/leases.ts',
        find: 'if (known !== undefined && !sameEpoch(known.epoch, epoch) && known.untilMs > nowMs) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'scl-reported-to-older-writer',
    rule: 'A segment that has promised a newer epoch reports no SCL to older writers. A writer also ignores an SCL beyond what it sent, and a refusal ends its epoch. The mutant removes all three.',
    arena: 'cluster',
    hint: ZOMBIES,
    edits: [
      ...OLD_EPOCH_REPORTED_IN_HEARTBEATS,
      {
        file: 'compute-node/log/write/writer-epoch.ts',
        find: 'if (compareEpochs(refusal.promised, this.#writerEpoch.epoch) <= 0) return false;',
        replace: 'return false;',
      },

      {
        file: TRACKER,
        find: 'if (state === undefined || scl > state.lastSentLsn) return this.#point;',
        replace: 'if (state === undefined) return this.#point;',
      },
      {
        file: 'compute-node/log/write/writer-counting.ts',
        find: 'if (scl > tracker.lastSentLsnOf(pg)) return;',
        replace: '',
      },
    ],
  },
  {
    name: 'gossip-admitted-before-install',
    rule: 'Between promise and install, a segment admits nothing by gossip and reports nothing to the deposed writer.',
    ...inCase(SLEEP_CASES, 'a fenced segment'),
    edits: [
      ...OLD_EPOCH_REPORTED_IN_HEARTBEATS,
      { file: GOSSIP, find: 'if (segment.isInEpoch) {', replace: 'if (true) {' },
      {
        file: 'storage-node/core/members/gossip-needs.ts',
        find: 'if (!segment.isInEpoch) return false;',
        replace: '',
      },
    ],
  },
  {
    name: 'cut-admitted-in-append',
    rule: 'An LSN in no run is never admitted: an append of an older epoch changes nothing.',
    arena: 'take-over',
    edits: [
      ...LAX_ADMISSION,
      { file: APPEND, find: 'if (order < 0) return stale(segment);', replace: '' },
      {
        file: APPEND,
        find: 'if (!body.recovery && !isInstalledAt(manifest.value, body.epoch)) {',
        replace: 'if (false) {',
      },
      {
        file: APPEND,
        find: 'admission = segment.sift(unpackBoxcar(body.boxcar, ctx.crc32));',
        replace: 'admission = segment.sift(unpackBoxcar(body.boxcar, ctx.crc32), true);',
      },
    ],
  },
  {
    name: 'cut-admitted-in-gossip',
    rule: 'Gossip admits by runs: a ghost that a straggler still holds does not come back.',
    ...inCase(SLEEP_CASES, 'no cut records'),
    edits: [
      ...LAX_ADMISSION,
      {
        file: GOSSIP,
        find: 'const admission = segment.sift(unpackBoxcar(bytes, ctx.crc32));',
        replace: 'const admission = segment.sift(unpackBoxcar(bytes, ctx.crc32), true);',
      },
    ],
  },
  {
    name: 'journal-replayed-without-admission',
    rule: 'Records that the journal or the store has at startup pass the same admission check.',
    arena: 'pages',
    edits: [
      ...LAX_ADMISSION,
      {
        file: LOG_REPLAY,
        find: 'const admission = segment.sift(unpackBoxcar(bytes, ctx.crc32));',
        replace: 'const admission = segment.sift(unpackBoxcar(bytes, ctx.crc32), true);',
      },
    ],
  },
  {
    name: 'cut-not-made',
    rule: 'Installing a manifest cuts the records that are in none of its runs.',
    arena: 'pages',
    edits: [
      {
        file: SEGMENT,
        find: 'lsn <= sealedTail || admits(value.runs, lsn, birthEpoch)',
        replace: 'lsn <= sealedTail || birthEpoch.number >= 0',
      },
    ],
  },
  {
    name: 'lsn-reused',
    rule: 'A new run opens past every LSN the old writer could have used; a record of another birth epoch does not exist.',
    arena: 'take-over',
    edits: [
      {
        file: MANIFEST,
        find: 'firstLsn: toLsn(found.vdl + lal + 1),',
        replace: 'firstLsn: toLsn(found.vdl + 1),',
      },
      {
        file: VISIBILITY,
        find: 'return run !== null && sameEpoch(run.epoch, birthEpoch);',
        replace: 'return run !== null;',
      },
      {
        file: ADMISSION,
        find: 'if (run === null || !sameEpoch(run.epoch, birthEpoch)) {',
        replace: 'if (run === null) {',
      },
    ],
  },
  {
    name: 'birth-epoch-unchecked',
    rule: 'A record whose birth epoch differs from its run’s is a ghost, even if its LSN is in the run. The mutant also lets the LSNs of runs overlap.',
    arena: 'take-over',
    edits: [
      {
        file: MANIFEST,
        find: 'firstLsn: toLsn(found.vdl + lal + 1),',
        replace: 'firstLsn: toLsn(found.vdl + 2),',
      },
      {
        file: VISIBILITY,
        find: 'return run !== null && sameEpoch(run.epoch, birthEpoch);',
        replace: 'return run !== null;',
      },
      {
        file: ADMISSION,
        find: 'if (run === null || !sameEpoch(run.epoch, birthEpoch)) {',
        replace: 'if (run === null) {',
      },
    ],
  },
  {
    name: 'birth-epoch-refused-as-authority',
    rule: 'A record’s birth epoch is checked against its run only: recovery carries old records to nodes of a new epoch.',
    arena: 'take-over',
    edits: [
      {
        file: APPEND,
        find: 'admission = segment.sift(unpackBoxcar(body.boxcar, ctx.crc32));',
        replace:
          "const boxcar = unpackBoxcar(body.boxcar, ctx.crc32);\n    if (compareEpochs(boxcar.birthEpoch, segment.promised) < 0) return { because: refusal('STALE_EPOCH', 'an old record'), isOurs: false };\n    admission = segment.sift(boxcar);",
      },
    ],
  },
  {
    name: 'first-lsn-used-twice',
    rule: 'No LSN is allocated twice: a run in which nothing was found is closed, not reopened at its first LSN.',
    arena: 'take-over',
    edits: [
      {
        file: MANIFEST,
        find: '  assert(head.lastLsn === null, `the head run of volume ${before.volume} is closed`);',
        replace:
          '  if (found.vdl < head.firstLsn) return { ...before, epoch, runs: [...before.runs.slice(0, -1), { ...head, epoch }] };',
      },
    ],
  },
  {
    name: 'stale-manifest-accepted',
    rule: 'A manifest older than the installed one never takes effect.',
    arena: 'cluster',
    hint: GROWTH,
    edits: [
      {
        file: NODE_MEMBERSHIP,
        find: 'if (segment.isInForce && compareEpochs(manifest.epoch, segment.promised) < 0) return [];',
        replace: '',
      },
      {
        file: NODE_MEMBERSHIP,
        find: 'if (compareManifests(manifest, known.value) <= 0) return [];',
        replace: '',
      },
      { file: NODE_MEMBERSHIP, find: 'if (fault !== null) {', replace: 'if (false) {' },
      {
        file: NODE_MEMBERSHIP,
        find: 'if (segment.manifest !== null && compareManifests(value, segment.manifest.value) <= 0) return [];',
        replace: '',
      },
    ],
  },
  {
    name: 'cut-installed-before-commit',
    rule: 'Nothing is cut before the manifest that cuts it is committed.',
    arena: 'installs',
    edits: [
      {
        file: TAKE_OVER,
        find: 'if (!this.#register.isCommitted) return;',
        replace: 'if (!this.#register.isCommitted && this.#next === null) return;',
      },
    ],
  },
  {
    name: 'fenced-before-the-register-is-won',
    rule: 'Only the winner of the manifest register fences, and it uses the manifest that it learned there.',
    arena: 'cluster',
    hint: FAILOVERS,
    edits: [
      {
        file: TAKE_OVER,
        find: '    if (learned === null) return;',
        replace:
          '    if (learned === null) {\n      this.#fencing ??= new Fencing(this.#context, this.#options.origin);\n      this.#fencing.decide();\n      return;\n    }',
      },
    ],
  },
  {
    name: 'no-re-replication',
    rule: 'What fewer than four segments hold is re-replicated before the manifest is committed.',
    arena: 'take-over',
    edits: [
      {
        file: REPLICATE,
        find: 'if (!this.#decidePg(position, records)) isDone = false;',
        replace: 'this.#decidePg(position, records);',
      },
    ],
  },
  {
    name: 'installed-newer-manifest-ignored',
    rule: 'A candidate adopts an installed manifest that is newer than the one in the register.',
    arena: 'take-over',
    edits: [
      {
        file: FENCE,
        find: 'if (isNewerManifest(installed, this.newerInstalled ?? this.#manifest)) this.newerInstalled = installed;',
        replace: '',
      },
      {
        file: TAKE_OVER,
        find: 'if (!this.#register.isCommitted) return;',
        replace: 'if (!this.#register.isCommitted && this.#next === null) return;',
      },
    ],
  },
  {
    name: 'opened-with-three-installs',
    rule: 'The volume opens only when four segments of every PG have installed the manifest.',
    arena: 'take-over',
    edits: [
      {
        file: 'compute-node/log/take-over/install.ts',
        find: 'return QuorumSet.of(config).isWriteQuorum((node) => nodes.has(node));',
        replace: 'return nodes.size > 0;',
      },
    ],
  },
  {
    name: 'static-writer-id',
    rule: 'The writer id of an epoch is fresh and random for every attempt.',
    arena: 'cluster',
    hint: FAILOVERS,
    edits: [
      {
        file: DRIVER,
        find: 'writerId: random.id(WRITER_ID_CHARS)',
        replace: "writerId: 'w'.repeat(WRITER_ID_CHARS)",
      },
    ],
  },
  {
    name: 'rivals-never-wait-longer',
    rule: "The time for a rival's takeover doubles with each takeover that did not finish.",
    arena: 'tests',
    hint: { file: RIVAL_TESTS, title: 'every takeover is slow' },
    edits: [{ file: DRIVER, find: 'Math.max(0, unfinishedEpochs - 1))', replace: '0)' }],
  },
  {
    name: 'rival-superseded-after-its-install',
    rule: "The time for a rival's takeover does not shrink when the rival installs its manifest.",
    arena: 'tests',
    hint: { file: RIVAL_TESTS, title: 'every takeover is slow' },
    edits: [{ file: DRIVER, find: 'Math.max(openingMs, ', replace: 'Math.max(0, ' }],
  },
  {
    name: 'watermarks-not-clamped',
    rule: 'Installing a manifest clamps watermarks to what is admitted, or a quarantine of cut records never ends.',
    arena: 'take-over',
    edits: [
      {
        file: SEGMENT,
        find: 'this.#watermark = manifest.clamp(this.#watermark);',
        replace: '',
      },
    ],
  },
  {
    name: 'rewritten-history-accepted',
    rule: 'A segment refuses a manifest that rewrites history: a closed run keeps its end.',
    arena: 'pages',
    edits: [
      {
        file: MANIFESTS,
        find: 'if (run.lastLsn !== null && same.lastLsn !== run.lastLsn)\n      return `its run ${run.id} was closed at a different LSN`;',
        replace: '',
      },
    ],
  },
];
