/** The rules by which the proxy doubles no write, and no stream goes on without what it has lost. */
import type { Mutant } from '../mutant.ts';

const FILE = 'test/integration/features/proxy/repetitions.test.ts';
const HTTP = 'client/features/proxy/http-relay.ts';
const STREAMS = 'client/features/proxy/socket-streams.ts';
const SESSION = 'compute-node/session/session-stream.ts';
const REPETITION = 'compute-node/session/repetition.ts';

function mutant(
  name: string,
  rule: string,
  title: string,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  return { name, rule, arena: 'tests', hint: { file: FILE, title }, edits: [{ file, find, replace }] };
}

export const PROXY_MUTANTS: readonly Mutant[] = [
  mutant(
    'proxy-resends-request',
    'SQL that a lost node may have run is sent again only as a repetition.',
    'does not double the write of a batch',
    [HTTP, "this.#isRepeated = this.#kind === 'sql';", ''],
  ),
  mutant('proxy-resends-message', 'The same holds on a WebSocket.', 'does not double the write of a batch', [
    STREAMS,
    "if (stream.repetition !== repetition) to.tell({ type: 'repeat', stream: id, repetition });",
    '',
  ]),
  mutant(
    'proxy-resends-admin-request',
    'A change through the admin API is not sent twice.',
    'sends an admin POST',
    [HTTP, " || this.#kind === 'other' ||", ' ||'],
  ),
  mutant(
    'proxy-passes-refused-repetition',
    "A repetition's response counts only if the node confirms it.",
    'the refusal of a repetition',
    [HTTP, "if (this.#isRepeated && !(REPEATED_HEADER in reply.headers)) return 'lost';", ''],
  ),
  mutant(
    'repetition-may-write',
    'A repetition runs with the role read.',
    'does not double the write of a batch',
    [SESSION, 'options.connect(this.#repetition !== null)', 'options.connect()'],
  ),
  mutant(
    'repetition-reports-own-error',
    'A repetition with a failed step does not count.',
    'does not report an error',
    [SESSION, 'keepsNothing && !isSpoiled() &&', 'keepsNothing &&'],
  ),
  mutant('repetition-skips-write', 'A repetition with a skipped step does not count.', 'skips a step', [
    REPETITION,
    "?? '') !== 'rollback';",
    "?? '') === 'begin';",
  ]),
  mutant(
    'repetition-acknowledges-idle-drop',
    'A repetition of DROP IF EXISTS does not count.',
    'does not acknowledge a write',
    [SESSION, ' && !maintainsSchema(request)', ''],
  ),
  mutant(
    'commit-in-flight-called-lost',
    'A request that may have committed is not reported as a lost transaction.',
    'does not call a transaction lost',
    [REPETITION, ' && !mayCommit(batch, !wasInTransaction)', ''],
  ),
  mutant(
    'statement-before-commit-called-lost',
    'Nor is one that has a COMMIT behind it.',
    'does not call a statement lost',
    [STREAMS, 'stream.isCrowded ||= stream.running > 1;', ''],
  ),
  mutant(
    'stored-commit-called-lost',
    'Nor is one whose lost stream has stored a COMMIT.',
    'whose stored COMMIT',
    ['compute-node/server/http/streams.ts', '!sqls.mayEndTransaction &&', ''],
  ),
  mutant(
    'resumed-stream-forgets-transaction',
    'The node that continues a stream is told of its lost transaction.',
    'runs no later statement',
    [STREAMS, 'stream: id, holds, cursor }', "stream: id, holds: 'nothing', cursor }"],
  ),
  mutant(
    'repetition-hides-lost-state',
    'A failed repetition leaves the lost state to be reported.',
    'says that its state is lost',
    [SESSION, 'if (hadState) this.#noteLostStream();', ''],
  ),
  mutant('proxy-widens-role', "The next node gets the first hello's max_role.", 'keeps the max_role', [
    'client/features/proxy/socket-relay.ts',
    'max_role: earlier.max_role',
    'max_role: null',
  ]),
];
