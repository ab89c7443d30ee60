/** Mutants of summaries, and of what wakes a sleeping segment or a resting core. */
import { inCase, type Edit, type Mutant } from '../mutant.ts';

const SLEEP_CASES = 'test/sim/volumes/sleep-cases.ts';
const CORE = 'storage-node/core';
const SUMMARIES = `${CORE}/members/summaries.ts`;

/** The text before each call of `onChange` in segment.ts. */
const BEFORE_ON_CHANGE: Readonly<Record<string, string>> = {
  records: 'if (admission.pieces.length === 0) return [];\n    if (!isFromWriter) ',
  round: 'this.log.remember(round, forgotten);\n    ',
  promise: 'this.#promised = epoch;\n    ',
  vdl: 'this.#tail = tail;\n    if (!isFromWriter) ',
  orphans: 'this.#orphanedLsn = this.scl;\n    ',
  manifest: 'this.#manifest = manifest;\n    ',
  retention: 'this.#retentionBytes = bytes;\n    ',
  flush: 'this.log.spareThrough) ',
  'page-scan': 'this.storedPages.isLearningDue) ',
  watermark: 'this.#watermark = watermark;\n    ',
  suspicion: 'this.#trust.markSuspect();\n    ',
  conflict: 'this.#trust.distrust(reason);\n    ',
  'catch-up': 'promised: Epoch | null): DurableOp[] {\n    ',
  hydration: 'this.#trust.hydrate(id);\n    ',
  rebase: 'this.#remains = null;\n    ',
  leaving: 'this.#left = left;\n    ',
  rejoining: 'this.#left = null;\n    ',
};

function mutant(name: string, rule: string, title: string, edit: Edit): Mutant {
  return { name, rule, ...inCase(SLEEP_CASES, title), edits: [edit] };
}

export const SLEEP_MUTANTS: readonly Mutant[] = [
  mutant(
    'summary-vdl-of-another-epoch',
    "A summary's VDL counts only under the same installed epoch.",
    'another epoch',
    {
      file: SUMMARIES,
      find: 'if (order === 0 && segment.isInEpoch)',
      replace: 'if (segment.isInEpoch)',
    },
  ),
  mutant('summary-vdl-of-another-run', "A summary's VDL counts only with the same head run.", 'another run', {
    file: SUMMARIES,
    find: ' || headRun - headRunOf(segment)',
    replace: '',
  }),
  mutant('former-host-not-told', 'A former host gets one more summary.', 'told by its former peers', {
    file: `${CORE}/recovery/own-state.ts`,
    find: 'entry.formerHosts.includes(peer)',
    replace: 'false',
  }),
  mutant(
    'omitted-segment-sleeps',
    'A segment asks a peer that has reported all but this segment.',
    'restarted since',
    {
      file: `${CORE}/members/gossip-needs.ts`,
      find: 'return isUp && hasReportedAll',
      replace: 'return false && hasReportedAll',
    },
  ),
  mutant('no-review-of-sleepers', 'All segments are reviewed when a peer changes its state.', 'stays away', {
    file: `${CORE}/background/scheduler.ts`,
    find: 'this.#reviewNext();',
    replace: '',
  }),
  mutant('unannounced-suspect-pages', 'A suspect page wakes its segment.', 'the scrub finds', {
    file: `${CORE}/node.ts`,
    find: 'segment.onChange(segment);',
    replace: '',
  }),
  mutant('rests-with-held-reply', 'A core needs ticks while it holds a reply.', 'while it holds a reply', {
    file: `${CORE}/node.ts`,
    find: '!this.#held.isEmpty ||',
    replace: '',
  }),
  mutant('rests-with-quiet-segment', 'A core needs ticks while a segment is quiet.', 'quiet or awake', {
    file: `${CORE}/node.ts`,
    find: 'this.quiet.needsTick ||',
    replace: '',
  }),
  {
    name: 'rests-with-awake-segment',
    rule: 'A core needs ticks while a segment is awake.',
    arena: 'cluster',
    edits: [{ file: `${CORE}/node.ts`, find: 'this.#scheduler.needsTick ||', replace: '' }],
  },
  mutant('rests-with-unreported-change', 'A core needs ticks until a change is reported.', 'have a change', {
    file: `${CORE}/recovery/memory-exchange.ts`,
    find: ' && this.#hasNews(ctx, link)) return true;',
    replace: ' && false) return true;',
  }),
  mutant(
    'rests-with-unwritten-memory',
    "A core needs ticks until a peer's report is stored.",
    'have a change',
    {
      file: `${CORE}/recovery/memory-exchange.ts`,
      find: 'this.memory.hasUnwritten || ',
      replace: '',
    },
  ),
  mutant('never-rests', 'A call that only shows that the node is up needs no quick ticks.', 'come to rest', {
    file: `${CORE}/recovery/memory-exchange.ts`,
    find: ' && this.#hasNews(ctx, link)) return true;',
    replace: ') return true;',
  }),
  ...Object.entries(BEFORE_ON_CHANGE).map(([change, before]) =>
    mutant(`unannounced-${change}`, 'Every change of a segment calls `onChange`.', 'is announced', {
      file: `${CORE}/segment/segment.ts`,
      find: `${before}this.onChange(this);`,
      replace: `${before}{}`,
    }),
  ),
];
