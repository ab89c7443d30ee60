/** The rules by which a PRAGMA setting stays with its client, and a lost one costs no rows. */
import type { Mutant } from '../mutant.ts';

const CLIENTS = 'test/integration/connection-settings.test.ts';
const PRAGMAS = 'test/unit/compute-node/engine/unfinished-pragmas.test.ts';
const PARENT_TESTS = 'test/unit/compute-node/engine/dropped-parents.test.ts';
const SETTINGS = 'session/stream-settings.ts';
const STATE = 'session/connection-state.ts';
const PARENTS = 'engine/worker/handle/dropped-parents.ts';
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
    'A call that ends with foreign keys off fails, whatever else it does.',
    [CLIENTS, 'counts on another: PRAGMA foreign_keys = OFF'],
    [STATE, "return isOn && (WRITES.test(verb) || verb === 'DROP');", 'return true;'],
  ),
  mutant(
    'start-up-script-counts-as-dump',
    'Only a dump may end with foreign keys off on an empty volume.',
    [CLIENTS, 'loads a dump'],
    [STATE, 'isDump(statements) &&', ''],
  ),
  mutant(
    'rust-setting-left-to-base-url',
    "A setting is left to base_url only if the client's every call follows it.",
    [CLIENTS, 'that transaction'],
    ['server/http/native-client.ts', 'isGo || PACKAGE_VERSION.test(version)', 'true'],
  ),
  mutant(
    'rust-transaction-leaves-setting',
    "Rust's transaction() fails while its program keeps a setting in base_url.",
    [CLIENTS, 'while it keeps a setting'],
    ['server/http/rust-transactions.ts', 'this.#clients.set(this.#key, true);', ';'],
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
    ['session/rehearsal.ts', 'isHiding: hides === 1', 'isHiding: false'],
  ),
  mutant(
    'earlier-setting-ends-unseen',
    'A native client behind a proxy cannot end the stream that has its setting.',
    [CLIENTS, 'an ON that the write would end'],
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
    [PARENT_TESTS, 'outside a transaction'],
    [PARENTS, '!hasActions || this.#foreignKeys.areAskedFor', 'true'],
  ),
  mutant(
    'drop-leaves-orphans',
    'A transaction that has dropped a parent commits only without its children, or with a successor.',
    [PARENT_TESTS, 'leaves children behind'],
    [PARENTS, 'if (unsettled.length === 0) return;', 'return;'],
  ),
  mutant(
    'new-parent-inherits-children',
    'A table that is created under a dropped name is no successor.',
    [PARENT_TESTS, 'leaves children behind'],
    [PARENTS, "fate === 'created' || ", ''],
  ),
  mutant(
    'copied-children-count-as-gone',
    'The rows of a child that was read may outlive it.',
    [PARENT_TESTS, 'leaves children behind'],
    [PARENTS, 'children.size > 0 || mayBeCopied', 'children.size > 0'],
  ),
  mutant(
    'drop-outlives-its-rollback',
    'A ROLLBACK TO also undoes what the rule has noted.',
    [PARENT_TESTS, 'leaves children behind'],
    [PARENTS, 'remember(() => children.set(table, parents));', ''],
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
