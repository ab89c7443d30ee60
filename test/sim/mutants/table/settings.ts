/** The rules by which a PRAGMA setting stays with its client, and a lost one costs no rows. */
import type { Mutant } from '../mutant.ts';

const CLIENTS = 'test/integration/connection-settings.test.ts';
const PRAGMAS = 'test/unit/compute-node/engine/unfinished-pragmas.test.ts';
const PARENT_TESTS = 'test/unit/compute-node/engine/parent-tables.test.ts';
const SETTINGS = 'session/stream-settings.ts';
const STATE = 'session/connection-state.ts';
const PARENTS = 'engine/worker/handle/parent-tables.ts';
const PREPARER = 'engine/worker/handle/statement-preparer.ts';

function mutant(
  name: string,
  rule: string,
  [file, title]: readonly [string, string],
  [source, find, replace]: readonly [string, string, string],
): Mutant {
  return {
    name,
    rule,
    arena: 'tests',
    hint: { file, title },
    edits: [{ file: `compute-node/${source}`, find, replace }],
  };
}

export const SETTING_MUTANTS: readonly Mutant[] = [
  mutant(
    'failed-pragma-reaches-next-client',
    "A handle gets its client's foreign_keys, whatever SQLite has parsed before.",
    [PRAGMAS, 'any PRAGMA that fails to parse'],
    ['engine/worker/handle/foreign-keys.ts', 'this.enforce(database, this.#own ?? this.#ofVolume());', ''],
  ),
  mutant(
    'statement-outlives-foreign-keys',
    'A PRAGMA foreign_keys expires cached statements, even if it never runs.',
    [PRAGMAS, 'passes on no statement'],
    [PREPARER, 'this.#handle.expireStatements();', ''],
  ),
  mutant(
    'lone-off-accepted',
    'A call that only turns foreign keys off fails if a key has an action.',
    [CLIENTS, 'keeps a lone OFF'],
    [STATE, 'changesChildren(onDelete) || changesChildren(onUpdate)', 'false'],
  ),
  mutant(
    'open-transaction-accepted',
    'A call that would leave a transaction open fails.',
    [CLIENTS, 'counts on another: BEGIN'],
    [STATE, 'if (state.isInTransaction) {', 'if (false) {'],
  ),
  mutant(
    'hiding-table-accepted',
    'A call that would leave a temporary table in front of a real one fails.',
    [CLIENTS, 'counts on another: CREATE TEMP TABLE Author'],
    [STATE, 'await exists(name, next)', 'false'],
  ),
  mutant(
    'earlier-setting-ends-unseen',
    'A native client behind a proxy cannot end the stream that has its setting.',
    [CLIENTS, 'that the write would end'],
    [SETTINGS, '[...state.flags, ...earlier]', 'state.flags'],
  ),
  mutant(
    'unset-rowid-is-zero',
    'last_insert_rowid() fails on a connection that has not inserted.',
    [CLIENTS, 'counts on another: DELETE'],
    ['session/write-counts.ts', "unset.add('last_insert_rowid');", ';'],
  ),
  mutant(
    'drop-cascades-unasked',
    'DROP TABLE cascades only on a connection that has asked for foreign keys.',
    [PARENT_TESTS, 'keeps the child rows'],
    [PARENTS, '!this.#foreignKeys.areAskedFor &&', 'false &&'],
  ),
  mutant(
    'drop-ignores-restricting-key',
    'DROP TABLE fails if a key without an action forbids it.',
    [PARENT_TESTS, 'still fails'],
    [PARENTS, 'obstacle === undefined', 'true'],
  ),
  mutant(
    'new-parent-inherits-children',
    'A table gets a name only with the parents of the rows that refer to it.',
    [PARENT_TESTS, 'gives the name to no table'],
    [PARENTS, "keys.length === 0 || this.#exists('main', name)", 'true'],
  ),
  mutant(
    'url-settings-ignored',
    'A connection gets the settings of its URL before it writes.',
    [CLIENTS, 'settings to POST'],
    ['session/engine-link.ts', '!isReadRequest(request)', 'false'],
  ),
  mutant(
    'native-setting-not-kept',
    "The native client's next stream gets its foreign_keys.",
    [CLIENTS, 'keeps its setting from other clients'],
    ['server/http/take-stream.ts', ', native?.kept', ''],
  ),
  mutant(
    'native-transaction-closed',
    "The native client's stream outlasts a close inside a transaction.",
    [CLIENTS, 'prepared before BEGIN, and COMMIT'],
    ['server/http/native-client.ts', '!statements.some(endsTransaction)', 'false'],
  ),
];
