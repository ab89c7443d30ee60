/** The rules by which clients share SQLite handles and their cached statements. */
import type { Mutant } from '../mutant.ts';

const HANDLE = 'compute-node/engine/worker/handle/sql-handle.ts';
const POOL = 'compute-node/engine/worker/handle-pool.ts';
const CONNECTION = 'compute-node/engine/worker/connection.ts';
const BUDGET = 'compute-node/engine/worker/sqlite/statement-budget.ts';
const INPUTS = 'compute-node/engine/worker/sqlite/plan-inputs.ts';
const HANDLE_TESTS = 'test/unit/compute-node/engine/shared-handles.test.ts';
const PLAN_TESTS = 'test/unit/compute-node/engine/kept-plans.test.ts';
const STRICT_NAMES = 'compute-node/engine/worker/sqlite/strict-names.ts';
const QUOTED_TEXT = 'compute-node/engine/worker/handle/quoted-text.ts';
const NAME_TESTS = 'test/unit/compute-node/engine/strict-names.test.ts';

export const HANDLE_MUTANTS: readonly Mutant[] = [
  {
    name: 'quoted-name-compiled-as-text',
    rule: 'A double-quoted word of a client is a name.',
    arena: 'tests',
    hint: { file: NAME_TESTS, title: 'as on a file' },
    edits: [{ file: STRICT_NAMES, find: 'this.#strictly(prepare);', replace: 'prepare();' }],
  },
  {
    name: 'quoted-name-recompiled-as-text',
    rule: 'That also holds when SQLite compiles a cached statement again.',
    arena: 'tests',
    hint: { file: NAME_TESTS, title: 'in a cached statement' },
    edits: [
      { file: STRICT_NAMES, find: 'this.#strictly(() => step(statement));', replace: 'step(statement);' },
    ],
  },
  {
    name: 'stored-name-compiled-as-text',
    rule: 'That also holds in views and triggers, once the schema has no text in double quotes.',
    arena: 'tests',
    hint: { file: NAME_TESTS, title: 'in the stored SQL' },
    edits: [
      { file: STRICT_NAMES, find: 'if (!this.#connection.hasStrictNames) return;', replace: 'return;' },
    ],
  },
  {
    name: 'new-name-rewritten-as-text',
    rule: 'Double quotes are rewritten only in a schema whose newest header lacks the mark.',
    arena: 'tests',
    hint: { file: NAME_TESTS, title: 'that has waited for it' },
    edits: [{ file: QUOTED_TEXT, find: 'connection.file.hasStrictNames || ', replace: '' }],
  },
  {
    name: 'rolled-back-rewrite-is-marked',
    rule: 'A schema is marked only if the rewrite of its double quotes has committed.',
    arena: 'tests',
    hint: { file: NAME_TESTS, title: 'stays text after' },
    edits: [{ file: QUOTED_TEXT, find: 'if (this.#hasRewritten) this.forget();', replace: '' }],
  },
  {
    name: 'stored-rowid-is-zero',
    rule: 'Stored SQL cannot read a last rowid that no insert has set.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/engine/last-write.test.ts', title: 'has not inserted' },
    edits: [
      { file: HANDLE, find: 'memory?.lastInsertRowid ?? NO_ROWID', replace: 'memory?.lastInsertRowid ?? 0n' },
    ],
  },
  {
    name: 'stored-changes-are-zero',
    rule: 'Stored SQL cannot read a number of changes that no write has set.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/engine/last-write.test.ts', title: 'only after a write' },
    edits: [
      {
        file: HANDLE,
        find: 'memory?.changes ?? NO_CHANGES',
        replace: 'memory?.changes ?? { last: 0n, total: 0n }',
      },
    ],
  },
  {
    name: 'handle-passes-counts-on',
    rule: 'A handle shows each client its own last rowid and change counts.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'effect of INSERT' },
    edits: [{ file: HANDLE, find: '    this.restoreCounts(memory);\n', replace: '' }],
  },
  {
    name: 'returned-handle-takes-counts',
    rule: 'A connection keeps its last rowid and change counts when it returns its handle.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'effect of INSERT' },
    edits: [{ file: CONNECTION, find: 'this.#memory = handle?.memory ?? this.#memory;', replace: '' }],
  },
  {
    name: 'handle-passes-setting-on',
    rule: "A handle with a client's setting serves no other client.",
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'effect of PRAGMA case_sensitive_like' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/authorizer.ts',
        find: 'else this.leavesTrace = true;',
        replace: '',
      },
    ],
  },
  {
    name: 'handle-passes-temp-table-on',
    rule: 'A handle with a temporary table stays with its client.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'effect of CREATE TEMP' },
    edits: [
      {
        file: 'compute-node/engine/worker/handle/step-guards.ts',
        find: "sqlite_temp_schema') > 0;",
        replace: "sqlite_temp_schema') < 0; this.hasChangedSchema = false;",
      },
    ],
  },
  {
    name: 'handle-passes-rights-on',
    rule: 'A handle serves only clients of its role.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'their own rights' },
    edits: [{ file: POOL, find: 'const key = keyOf(kind);', replace: "const key = '';" }],
  },
  {
    name: 'renewed-client-sees-statements',
    rule: 'A renewed connection sees no statement of its previous client.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'only their own statements' },
    edits: [{ file: CONNECTION, find: 'this.client = Symbol();', replace: '' }],
  },
  {
    name: 'surplus-evicts-newcomer',
    rule: 'The largest holder of surplus statements loses one first.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'largest holder' },
    edits: [{ file: BUDGET, find: 'largest = other;', replace: 'largest = holder;' }],
  },
  {
    name: 'surplus-has-no-limit',
    rule: 'The surplus statements of a thread stay within their budget.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'largest holder' },
    edits: [{ file: BUDGET, find: 'this.#lib.surplusBytes > limitBytes', replace: 'false' }],
  },
  {
    name: 'surplus-takes-sql-memory',
    rule: 'Surplus statements take no memory from a running statement.',
    arena: 'tests',
    hint: { file: HANDLE_TESTS, title: 'all its memory' },
    edits: [
      {
        file: 'compute-node/engine/worker/sqlite/sqlite-library.ts',
        find: 'bytes - (lib?.surplusBytes ?? 0)',
        replace: 'bytes',
      },
    ],
  },
  {
    name: 'plan-outlives-its-arguments',
    rule: 'A statement is compiled again if the planner would see another argument.',
    arena: 'tests',
    hint: { file: PLAN_TESTS, title: 'WHERE c = 1 AND a =' },
    edits: [{ file: INPUTS, find: 'this.#masks.expire(this.#statement.pointer);', replace: '' }],
  },
  {
    name: 'limit-hides-other-use',
    rule: 'A parameter counts as a limit only if it is nothing else.',
    arena: 'tests',
    hint: { file: PLAN_TESTS, title: 'LIMIT :n' },
    edits: [
      {
        file: 'compute-node/engine/sql/parameter-uses.ts',
        find: "=== use ? use : 'other'",
        replace: '&& use',
      },
    ],
  },
  {
    name: 'binding-outlives-its-run',
    rule: "A statement's bindings are cleared after each run.",
    arena: 'tests',
    hint: { file: PLAN_TESTS, title: 'keeps no argument' },
    edits: [
      {
        file: 'compute-node/engine/worker/sqlite/statement.ts',
        find: 'this.#lib.c.sqlite3_clear_bindings(this.pointer);',
        replace: ';',
      },
    ],
  },
];
