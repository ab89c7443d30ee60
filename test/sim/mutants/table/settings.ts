/** The rules by which a PRAGMA setting stays with its client, and a lost one costs no rows. */
import type { Mutant } from '../mutant.ts';

const CLIENTS = 'test/integration/connection-settings.test.ts';
const PRAGMAS = 'test/unit/compute-node/engine/unfinished-pragmas.test.ts';
const SETTINGS = 'session/stream-settings.ts';
const GUARD = 'session/rebuild-guard.ts';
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
    ['engine/worker/handle/foreign-keys.ts', '(this.#own ?? this.#ofVolume()) ? 1 : 0', 'QUERY'],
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
    [SETTINGS, 'offAt >= 0 && this.endsWithCall !== null', 'false'],
  ),
  mutant(
    'refused-off-forgotten',
    'A rebuild is guarded after a refused PRAGMA.',
    [CLIENTS, 'ignores the refusal'],
    [SETTINGS, "guard.note(['off']);", ''],
  ),
  mutant(
    'lost-off-forgotten',
    'A rebuild is guarded after a stream has ended with foreign keys off.',
    [CLIENTS, 'would do harm'],
    [SETTINGS, 'guard?.note(this.#stepsAtEnd);', ';'],
  ),
  mutant(
    'second-off-ends-guard',
    'Another OFF does not end the guard of a rebuild that copies rows.',
    [CLIENTS, 'ignores the refusal'],
    [GUARD, "create: 'created', copy: 'copied'", "create: 'created'"],
  ),
  mutant(
    'rename-hides-parent',
    'The guard follows a parent that is renamed before it is dropped.',
    [CLIENTS, 'would do harm'],
    [GUARD, 'former(table)', 'table'],
  ),
  mutant(
    'replacing-client-ends-guard',
    'The ON of a client that replaces another ends no rebuild.',
    [CLIENTS, 'replacement of the client'],
    [SETTINGS, 'mayReplace && keys !== false', 'false'],
  ),
  mutant(
    'guard-stays-at-one-node',
    'Every compute node guards the rebuild of a native client behind a proxy.',
    [CLIENTS, 'at another compute node'],
    [SETTINGS, 'guard.shared(query, check)', 'check()'],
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
