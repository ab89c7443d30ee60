/**
 * Refuses a `PRAGMA foreign_keys = OFF` whose connection ends before any statement can use it. libSQL's clients open a
 * connection for each call, so a script that was written for a file would continue with foreign keys on, and its
 * `DROP TABLE` would delete child rows.
 *
 * The PRAGMA is accepted where losing it cannot change rows. An enforced key without an action only causes errors.
 */
import { type BatchEvent, SqlFailure } from '../engine/api.ts';
import { statementsIn } from '../engine/sql/script.ts';
import { keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { firstWords } from '../engine/sql/words.ts';
import type { Consistency } from './consistency.ts';
import { SessionError } from './errors.ts';
import type { SessionStream } from './session-stream.ts';

/** SQLite reads every other value as false. */
const TRUE = /^(?:on|yes|true|0*[1-9].*|0x0*[1-9a-f].*)$/i;

const TABLE_WITH_ACTION = `
  SELECT t.name FROM pragma_foreign_keys AS setting, sqlite_schema AS t, pragma_foreign_key_list(t.name) AS k
   WHERE setting.foreign_keys AND t.type = 'table'
     AND (k.on_delete NOT IN ('NO ACTION', 'RESTRICT') OR k.on_update NOT IN ('NO ACTION', 'RESTRICT'))
   LIMIT 1`;

/** Returns true if the scripts hold nothing but PRAGMAs, and leave foreign keys off. */
export function onlyDisablesForeignKeys(scripts: readonly string[]): boolean {
  if (!scripts.every((script) => firstWords(script, 1)[0] === 'PRAGMA')) return false;
  let isOff = false;
  for (const script of scripts) {
    for (const { sql } of statementsIn(script)) {
      const tokens = tokensOf(sql);
      if (keywordOf(tokens[0]) !== 'PRAGMA') return false;
      const [name, , ...rest] = tokens.slice(keywordOf(tokens[2]) === '.' ? 3 : 1);
      const value = rest.find((token) => keywordOf(token) !== '+');
      if (name?.text.toLowerCase() === 'foreign_keys' && value !== undefined) isOff = !TRUE.test(value.text);
    }
  }
  return isOff;
}

/** Returns the refusal of such scripts on a new stream, or null if they are harmless. It queues its query at once. */
export async function lonePragmaRefusal(
  stream: SessionStream,
  consistency: Consistency,
): Promise<SessionError | null> {
  const events: BatchEvent[] = [];
  const statement = { sql: TABLE_WITH_ACTION, args: [], namedArgs: [], wantRows: true };
  await stream.run({
    steps: [{ statement, condition: null }],
    onEvent: (event) => void events.push(event),
    consistency,
  });
  for (const event of events) if (event.kind === 'step-error') throw new SqlFailure(event.error);
  const [table] = events.flatMap((event) => (event.kind === 'rows' ? event.rows.flat() : []));
  if (table === undefined) return null;
  return new SessionError(
    'BAD_REQUEST',
    `PRAGMA foreign_keys = OFF would end with this call, so later statements could delete or change rows of '${table}' through its foreign key`,
    'send it in one call with the statements that need it, as executeMultiple() and migrate() do, or use `tidemark migrate`',
  );
}

/** Throws if the scripts, which are all that a new stream will run, are such a PRAGMA. */
export async function refuseLonePragma(
  stream: SessionStream,
  scripts: readonly string[],
  consistency: Consistency,
): Promise<void> {
  const refusal = onlyDisablesForeignKeys(scripts) ? await lonePragmaRefusal(stream, consistency) : null;
  if (refusal !== null) throw refusal;
}
