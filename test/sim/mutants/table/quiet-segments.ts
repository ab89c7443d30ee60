/** Mutants of quiet segments, progress numbers, VDL notices and trains. */
import { inCase, type Mutant } from '../mutant.ts';

const QUIET_CASES = 'test/support/log/lease-cases/quiet-cases.ts';
const LEASE_CASES = 'test/support/log/lease-cases/cases.ts';
const CORE = 'storage-node/core';
const QUIET = `${CORE}/segment/quiet-segments.ts`;
const EXCHANGE = `${CORE}/recovery/memory-exchange.ts`;
const HEARTBEATS = `${CORE}/writes/heartbeats.ts`;
const IDLENESS = 'compute-node/log/write/writer-idleness.ts';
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
    'A new progress number is a reason to call each peer.',
    'two old disk images',
    [EXCHANGE, 'if (link.progress < this.#rollbackDetection.progress.value) return true;', ''],
  ),
  mutant(
    'progress-not-durable',
    'A progress number is durable before a peer gets it.',
    'makes no node suspect',
    [
      EXCHANGE,
      'ctx.persist([this.#rollbackDetection.progress.advance()], []);',
      'this.#rollbackDetection.progress.advance();',
    ],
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
    [TRAINS, 'ahead.leftAtMs + MAX_HOLD_MS - nowMs', 'MAX_HOLD_MS'],
    TRAIN_TESTS,
  ),
];
