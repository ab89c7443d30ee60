/** Mutants of quiet segments, progress numbers and their relay, beats, VDL notices and trains. */
import { inCase, type Mutant } from '../mutant.ts';

const QUIET_CASES = 'test/support/log/lease-cases/quiet-cases.ts';
const LEASE_CASES = 'test/support/log/lease-cases/cases.ts';
const RELAY_CASES = 'test/support/log/lease-cases/relay-cases.ts';
const BEAT_CASES = 'test/support/log/lease-cases/beat-cases.ts';
const CORE = 'storage-node/core';
const QUIET = `${CORE}/segment/quiet-segments.ts`;
const EXCHANGE = `${CORE}/recovery/memory-exchange.ts`;
const HEARTBEATS = `${CORE}/writes/heartbeats.ts`;
const PACE = `${CORE}/recovery/progress-pace.ts`;
const BEATS = 'compute-node/cluster/io/heartbeats.ts';
const RELAY = 'compute-node/cluster/progress-relay.ts';
const IDLENESS = 'compute-node/log/write/writer-idleness.ts';
const JOURNAL = 'storage-node/adapters/journal.ts';
const JOURNAL_TESTS = 'test/unit/storage-node/adapters/journal.test.ts';
const TRAINS = 'compute-node/cluster/io/trains.ts';
const TRAIN_TESTS = 'test/unit/compute-node/cluster/io/trains.test.ts';

/** `edit` has the file, the text to find and its replacement. `where` has the case or the test. */
function mutant(
  name: string,
  rule: string,
  title: string,
  edit: [string, string, string],
  where = QUIET_CASES,
): Mutant {
  const [file, find, replace] = edit;
  const edits = [{ file, find, replace }];
  if (!where.endsWith('.test.ts')) return { name, rule, ...inCase(where, title), edits };
  return { name, rule, arena: 'tests', hint: { file: where, title }, edits };
}

export const QUIET_SEGMENTS: readonly Mutant[] = [
  mutant('progress-not-counted', 'Unannounced records raise the progress number.', 'two old disk images', [
    QUIET,
    'this.unannouncedBoxcars += 1;',
    '',
  ]),
  mutant(
    'progress-not-reported',
    'A progress number that a peer has not confirmed in time is a reason to call it.',
    'a storage node of 0.10.0',
    [EXCHANGE, 'if (link.progress < this.#pace.owed) return true;', ''],
    RELAY_CASES,
  ),
  mutant(
    'progress-not-durable',
    'A progress number is durable before a peer gets it.',
    'makes no node suspect',
    [EXCHANGE, 'ctx.persist([progress.advance()], []);', 'progress.advance();'],
  ),
  mutant(
    'progress-of-peers-not-durable',
    'Peers keep a progress number in their hard state.',
    'across their restarts',
    [`${CORE}/recovery/peer-memory.ts`, 'encodeText(String(progress))', 'null'],
  ),
  mutant(
    'progress-sent-before-recollection',
    'A peer gets no progress number until it has told the one that it remembers.',
    'makes no node suspect',
    [EXCHANGE, 'isSettled && link.asksAfter === null ?', 'isSettled ?'],
  ),
  mutant(
    'progress-compared-with-the-present',
    'A remembered number is compared with the one from the start.',
    'returns late still exposes',
    [
      `${CORE}/recovery/progress-number.ts`,
      'this.#recalled > this.#accountedFor',
      'this.#recalled > this.#value',
    ],
  ),
  mutant(
    'progress-starts-over',
    'After a loss, the progress number continues above the remembered one.',
    'continues above',
    [`${CORE}/recovery/progress-number.ts`, 'this.#value = Math.max(this.#value, this.#recalled);', ''],
  ),
  mutant(
    'progress-ignored-with-old-items',
    'A peer that has missed forgetting rounds is still believed about the progress number.',
    'missed forgetting rounds',
    [`${CORE}/recovery/round-watch.ts`, 'incarnation, progress, after', 'incarnation, after'],
  ),
  mutant(
    'relay-saves-no-call',
    'A confirmation through the writer saves the call.',
    'a flow of commits',
    [EXCHANGE, 'link.progress = Math.max(link.progress, remembered);', '{}'],
    RELAY_CASES,
  ),
  mutant(
    'relay-ends-early',
    'The relay goes on until the last number is confirmed.',
    'commits with pauses',
    [RELAY, 'BEATS_AFTER_APPEND = 3', 'BEATS_AFTER_APPEND = 2'],
    RELAY_CASES,
  ),
  mutant(
    'relayed-number-dropped',
    'A peer remembers a relayed number.',
    'relayed numbers alone',
    [EXCHANGE, 'this.memory.takeProgress(nodeId, number);', ''],
    RELAY_CASES,
  ),
  mutant(
    'relay-trusted-for-ever',
    'A relayed number is owed to each peer that has not confirmed it in time.',
    'does not reach',
    [PACE, 'this.#owed = Math.max(this.#owed, this.#relayed[0].number);', ''],
    RELAY_CASES,
  ),
  mutant(
    'relay-outlives-its-writer',
    'The last numbers of a writer that has died reach the peers in time.',
    'writer has died',
    [PACE, 'RELAY_MS = 500', 'RELAY_MS = 1_500'],
    RELAY_CASES,
  ),
  mutant(
    'progress-waits-for-a-relay',
    'The progress number also rises without a relay.',
    'a writer of 0.10.0',
    [PACE, 'nowMs - this.#uncoveredSinceMs >= HEARTBEAT_MS', 'false'],
    RELAY_CASES,
  ),
  mutant(
    'higher-confirmation-counts',
    'A confirmation above the own number is ignored.',
    'has not reached',
    [EXCHANGE, ' && remembered <= progress.value', ''],
    RELAY_CASES,
  ),
  mutant(
    'outdated-confirmation-counts',
    "A confirmation counts only from the peer's current incarnation.",
    'earlier incarnation of the peer',
    [
      EXCHANGE,
      'if (!this.memory.isCurrent(nodeId, incarnation)) continue;\n      this',
      'if (this.memory.isCurrent(nodeId, incarnation)) this',
    ],
    RELAY_CASES,
  ),
  mutant(
    'outdated-number-taken',
    "A relayed number counts only from the node's current incarnation.",
    'a replaced process',
    [EXCHANGE, 'if (!this.memory.isCurrent(nodeId, incarnation)) continue;', ''],
    RELAY_CASES,
  ),
  mutant(
    'progress-offered-before-durable',
    'The reply that offers a number waits for the journal.',
    'offered only once',
    [
      HEARTBEATS,
      'ctx.persist(ops, [\n    {\n      to,',
      '((_, [one]) => (ops.length > 0 ? ctx.persist(ops, [one]) : ctx.reply(to, one.reply)))(ops, [\n    {\n      to,',
    ],
    RELAY_CASES,
  ),
  mutant(
    'progress-confirmed-before-durable',
    'A relayed number is durable before the peer confirms it.',
    'confirms a relayed number',
    [EXCHANGE, 'this.memory.writeProgress(ctx);', ''],
    RELAY_CASES,
  ),
  mutant(
    'progress-offered-before-recollection',
    'A number is offered only for peers that have told what they remember.',
    'response was lost',
    [EXCHANGE, '.filter(({ asksAfter }) => asksAfter === null)', ''],
    RELAY_CASES,
  ),
  mutant(
    'one-half-gets-every-beat',
    'The halves of the nodes take turns.',
    'goes to half',
    [BEATS, 'this.#half = 1 - this.#half;', ''],
    BEAT_CASES,
  ),
  mutant(
    'halves-change-with-a-failure',
    'A node stays in its half when another goes down.',
    'one or two go down',
    [
      BEATS,
      'this.#links.keys().filter((_, index)',
      'this.#links.keys().filter((node) => this.#links.get(node)?.stream.isUp).filter((_, index)',
    ],
    BEAT_CASES,
  ),
  mutant(
    'beats-rest-beside-a-hung-node',
    'Beats do not rest while a node owes an answer.',
    'hangs just after',
    [BEATS, '!this.#links.keys().some((node) => this.health.owesAnswer(node))', 'true'],
    BEAT_CASES,
  ),
  mutant(
    'beats-too-rare-for-a-lease',
    'Two rare beats fit into a lease term.',
    'two nodes hang',
    [BEATS, 'CALM_INTERVALS = 2', 'CALM_INTERVALS = 5'],
    BEAT_CASES,
  ),
  mutant(
    'beats-leave-alone',
    'A beat leaves with an append while appends flow.',
    'while appends flow',
    [BEATS, 'this.#beat(true);', '{}'],
    BEAT_CASES,
  ),
  mutant(
    'rest-delays-the-vdl',
    'A log that wakes brings a rare beat forward.',
    'after a rest',
    [BEATS, 'this.#hastenBeat();', '{}'],
    BEAT_CASES,
  ),
  mutant(
    'barrier-passes-a-write',
    'An empty barrier waits for the write in flight.',
    'passes a barrier at once',
    [
      JOURNAL,
      'ops.length === 0 && this.#queue.length === 0 && !this.#isWriting',
      'ops.length === 0 && this.#queue.length === 0',
    ],
    JOURNAL_TESTS,
  ),
  mutant(
    'barrier-passes-the-queue',
    'An empty barrier waits for the queued writes.',
    'passes a barrier at once',
    [
      JOURNAL,
      'ops.length === 0 && this.#queue.length === 0 && !this.#isWriting',
      'ops.length === 0 && !this.#isWriting',
    ],
    JOURNAL_TESTS,
  ),
  mutant(
    'unsettled-records-stay-quiet',
    'Peers learn the watermark of records that stay above the VDL.',
    'lack a quorum',
    [QUIET, 'if (segment.vdl < scl) this.#announce(segment);', ''],
  ),
  mutant(
    'orphans-not-fetched',
    'Peers fetch the records of a writer that died before it sent their VDL.',
    'dies at once',
    [QUIET, 'segment.markOrphaned();', '{}'],
  ),
  mutant(
    'quiet-outlives-its-writer',
    'Progress is announced when the writer falls silent.',
    'dies a little later',
    [QUIET, 'writer === null || ', 'writer !== null && '],
  ),
  mutant(
    'quiet-beside-an-unreached-peer',
    'Progress is announced while the writer cannot reach a peer.',
    'only its peers can reach',
    [QUIET, ' || this.#cutOffWriters.has(writer)', ''],
  ),
  mutant('gap-stays-quiet', 'A segment that lacks records announces that.', 'fills a gap at once', [
    QUIET,
    ' || !isHealthy(segment)) {',
    ') {',
  ]),
  mutant(
    'quiet-without-end',
    'A segment of a busy node is quiet for a limited time.',
    'no grant, summary or round',
    [QUIET, ' || nowMs - sinceMs >= limits.quietMs', ''],
  ),
  mutant(
    'quiet-without-bound',
    'The records of quiet segments take bounded memory.',
    'bounded amount of memory',
    [QUIET, ' && this.#bytes <= maxBytes', ''],
  ),
  mutant('notice-of-another-epoch', 'A notice counts only from the promised epoch.', 'a notice counts only', [
    HEARTBEATS,
    ' || !sameEpoch(epoch, segment.promised)',
    '',
  ]),
  mutant(
    'notice-before-install',
    'A notice counts only once its epoch is installed.',
    'a notice counts only',
    [HEARTBEATS, '!segment.isInEpoch || ', ''],
  ),
  mutant(
    'notice-without-standing-lease',
    'A new session begins with a full entry.',
    'in a lost heartbeat',
    [
      'compute-node/log/write/io/log-activity.ts',
      'if (this.#leases.get(node)?.isStanding !== true) return true;',
      '',
    ],
    LEASE_CASES,
  ),
  mutant('backlogs-coalesce-at-once', 'The backlogs from before a restart take turns.', 'a few at a time', [
    `${CORE}/recovery/recovery.ts`,
    'ctx.quiet.onLoaded(segment)',
    'void segment',
  ]),
  mutant('notice-to-a-lagging-node', 'A lagging node is asked for its SCL.', 'acknowledges nothing', [
    IDLENESS,
    'lane.scl < lane.sentAtNotice ||',
    '',
  ]),
  mutant('notices-hide-the-backlog', 'The writer asks for the backlog after much redo.', 'after much redo', [
    IDLENESS,
    '> GRANT_AFTER_BYTES',
    '> Infinity',
  ]),
  mutant(
    'boxcar-overtakes-its-train',
    'Appends keep their order.',
    'keeps the order',
    [TRAINS, 'this.depart();\n      this.#options.send', 'this.#options.send'],
    TRAIN_TESTS,
  ),
  mutant(
    'train-without-quorum-blocks',
    'A train without a quorum holds up the others only briefly.',
    'gets no quorum',
    [TRAINS, 'this.#groupCommit.leftMs(waiting, this.#crowd, nowMs)', 'this.#running.length'],
    TRAIN_TESTS,
  ),
];
