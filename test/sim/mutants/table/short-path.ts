/** The rules by which small batches run on the main thread (docs/internals/short-path.md). */
import type { Mutant } from '../mutant.ts';

const ENGINE = 'compute-node/engine';
const ATTEMPTS = `${ENGINE}/short-path/attempt-runner.ts`;
const VOLUME = `${ENGINE}/short-path/short-volume.ts`;
const CHECK = `${ENGINE}/short-path/program-check.ts`;
const CONNECTION = `${ENGINE}/volume/client-connection.ts`;
const REGULAR = 'compute-node/server/http/regular-clients.ts';
const GUARD = 'compute-node/features/tenants/guarded-connection.ts';

const rules = (title: string) => ({ file: 'test/integration/short-path/rules.test.ts', title });
const regular = (title: string) => ({ file: 'test/integration/short-path/regular-clients.test.ts', title });
const SAME = { file: 'test/integration/short-path/same-results.test.ts', title: 'generated programs' };
const TWO_WRITERS = {
  file: 'test/unit/compute-node/engine/short-path/two-writers.test.ts',
  title: 'wrong version',
};

type Row = readonly [
  name: string,
  rule: string,
  hint: { file: string; title: string },
  file: string,
  find: string,
  replace: string,
];

const ROWS: readonly Row[] = [
  [
    'writes-beside-thread',
    'The main thread writes only while the writer thread is at rest.',
    rules('beside a transaction'),
    VOLUME,
    '!threads.writer.isQuiet || threadOptions',
    'threadOptions',
  ],
  [
    'no-handover',
    "The writer thread gets the main thread's commits before its next work.",
    rules('build on'),
    VOLUME,
    'if (head <= told) return null;',
    'if (head >= told) return null;',
  ],
  [
    'stale-version-hides-durable',
    'The writer thread drops its durable versions before it adopts newer ones.',
    TWO_WRITERS,
    `${ENGINE}/worker/volume-state.ts`,
    '    this.advance();\n    for (const { page, lsn, data }',
    '    for (const { page, lsn, data }',
  ],
  [
    'thread-vouches-beyond-head',
    'A thread vouches for a version only up to the head that it knows.',
    TWO_WRITERS,
    `${ENGINE}/cache/shared-pages.ts`,
    'Math.min(through, head) : through',
    'through : through',
  ],
  [
    'skipped-commit-keeps-versions',
    'The main thread drops its versions when it skips a commit.',
    TWO_WRITERS,
    `${ENGINE}/short-path/short-pages.ts`,
    'if (this.#submitted.length === 0) return;',
    'if (this.#submitted.length >= 0) return;',
  ],
  [
    'reads-above-vdl',
    'A batch that only reads runs at VDL.',
    SAME,
    VOLUME,
    'plan.writes ? this.pages.head : this.vdl',
    'this.pages.head',
  ],
  [
    'released-before-durable',
    "A regular client's result waits until what it shows is durable.",
    rules('without a stream'),
    CONNECTION,
    'success.changes === null && lsn <= volume.vdl',
    'success.changes === null',
  ],
  [
    'released-unconfirmed',
    "A regular client's read is confirmed.",
    rules('without a stream'),
    CONNECTION,
    'then(onConfirmed, () => null)',
    'then(onConfirmed, onConfirmed)',
  ],
  [
    'commit-repeated',
    'A commit whose outcome is unknown does not run again.',
    rules('without a stream'),
    CONNECTION,
    'if (success.changes === null) return null;',
    'if (error !== null) return null;',
  ],
  [
    'commits-twice',
    'Nothing runs after the commit of an attempt.',
    SAME,
    `${ENGINE}/short-path/plan.ts`,
    " || (writes && transaction === 'none')",
    '',
  ],
  [
    'keeps-unsubmitted-pages',
    'A handle whose commit is not submitted is closed.',
    rules('leaves no trace'),
    ATTEMPTS,
    'this.#staged !== null || mayHaveLostSchema',
    'mayHaveLostSchema',
  ],
  [
    'keeps-old-schema',
    'A change of the schema closes the handles, and forgets the checks.',
    rules('change of the schema'),
    ATTEMPTS,
    'if (cookie !== this.#cookie) this.close();',
    '',
  ],
  [
    'loses-client-state',
    "The writer thread gets the client's state back.",
    rules('carries a client'),
    CONNECTION,
    'if (memory != null) {',
    'if (memory === undefined && run < 0) {',
  ],
  [
    'ignores-pragmas',
    'A client with settings stays in the writer thread.',
    rules('carries a client'),
    VOLUME,
    "if (memory?.pragmas != null || memory?.autoVacuum != null) return this.#decline('kind');",
    '',
  ],
  [
    'ignores-block',
    'The main thread writes nothing under a block.',
    rules('under a block'),
    `${ENGINE}/volume/engine.ts`,
    ' && !this.#isBlocked && !this.#recordsFates',
    ' && !this.#recordsFates',
  ],
  [
    'omits-fates',
    'The main thread writes nothing in a deployment.',
    rules('under a block'),
    `${ENGINE}/volume/engine.ts`,
    ' && !this.#isBlocked && !this.#recordsFates',
    ' && !this.#isBlocked',
  ],
  [
    'ignores-max-size',
    "The main thread obeys the volume's maximum size.",
    rules('under a block'),
    ATTEMPTS,
    'return this.bytes ?? Number.POSITIVE_INFINITY;',
    'return Number.POSITIVE_INFINITY;',
  ],
  [
    'hides-time',
    'The main thread reads no clock that a concurrent transaction must know.',
    rules('reads no clock'),
    ATTEMPTS,
    'text.program.readsClock && !mayReadClock',
    'text.program.readsClock && !mayReadClock && i < 0',
  ],
  [
    'calls-any-function',
    'An attempt calls only listed functions.',
    rules('in a CHECK'),
    CHECK,
    'FUNCTIONS.get(call) ?? Number.POSITIVE_INFINITY',
    'FUNCTIONS.get(call) ?? 1',
  ],
  [
    'values-of-any-size',
    'A heavy program gets short values.',
    rules('LIKE on a long value'),
    ATTEMPTS,
    'text.program?.valueBytes ?? 0',
    'ATTEMPT.valueBytes',
  ],
  [
    'literal-becomes-null',
    'A program is unfit if a blob literal in it exceeds its limit.',
    { file: 'test/integration/short-path/lowered-limits.test.ts', title: 'literal in a view' },
    CHECK,
    'Math.max(PAGE_SIZE_BYTES, literalBytes)',
    'PAGE_SIZE_BYTES',
  ],
  [
    'no-deadline',
    'An attempt ends at its deadline.',
    rules('at the deadline'),
    `${ENGINE}/short-path/main-sqlite.ts`,
    'performance.now() > this.#deadlineMs',
    'performance.now() < 0',
  ],
  [
    'wastes-without-end',
    'A volume that wastes the thread is paused.',
    rules('pauses a volume'),
    VOLUME,
    'if (this.#path.isWarm) this.#wasted',
    'if (tookMs < 0) this.#wasted',
  ],
  [
    'client-of-any-token',
    'Only a request with the same headers belongs to a regular client.',
    regular('another token'),
    REGULAR,
    'if (!IGNORED.test(name))',
    "if (!IGNORED.test(name) && name !== 'authorization')",
  ],
  [
    'client-outlives-token',
    "A regular client ends with its token's lifetime.",
    regular('lifetime'),
    REGULAR,
    'this.#auth.nowMs() < expiresAtMs',
    'expiresAtMs > 0',
  ],
  [
    'client-outlives-key',
    "A regular client ends with its token's key.",
    regular("token's key"),
    REGULAR,
    'watchKey(signed, () => this.#forget(key))',
    'watchKey(signed, () => {})',
  ],
  [
    'client-reads-under-block',
    'A regular client reads nothing under a block.',
    regular('obeys a block'),
    GUARD,
    "if (this.#blocks.catchUp() !== null || this.#blocks.refusal(this.name, 'read') !== null) return null;",
    '',
  ],
];

export const SHORT_PATH_MUTANTS: readonly Mutant[] = [
  ...ROWS.map(
    ([name, rule, hint, file, find, replace]): Mutant => ({
      name: `short-path-${name}`,
      rule,
      arena: 'tests',
      hint,
      edits: [{ file, find, replace }],
    }),
  ),
  {
    name: 'short-path-reader-writes',
    rule: 'A client that may only read makes no attempt to write, and gets a read-only handle. The mutant removes both.',
    arena: 'tests',
    hint: SAME,
    edits: [
      { file: VOLUME, find: ' || threadOptions.readonly', replace: '' },
      {
        file: ATTEMPTS,
        find: 'handle.role === role && handle.readonly === readonly',
        replace: '!handle.readonly',
      },
    ],
  },
];
