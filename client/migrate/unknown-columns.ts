/** Asks the volume's SQLite which double-quoted words of a migration name no column, and so become strings. */
import {
  doubleQuotedIn,
  isComparedWithConstant,
  quoted,
  withStrictNames,
} from '../../compute-node/engine/sql/api.ts';
import { queryOne, rejectionOf, type SqlConnection } from './connection.ts';
import { effectsOf, writesRows } from './formats/effects.ts';
import { afterEdit, fileRefusal } from './formats/errors.ts';
import type { Migration } from './formats/format.ts';
import type { MigrationStatement } from './script.ts';

/** Each word costs a request under the writer lock. */
const MAX_WORDS = 20;
/** A list of VALUES has no columns to read. */
const MAY_READ_COLUMNS =
  /^(?:UPDATE|DELETE|WITH|(?:INSERT|REPLACE|CREATE)\b.*\b(?:SELECT|SET|INDEX|CHECK))\b/is;

/** Returns a statement that does nothing, and fails if a word other than `known` would become a string. */
export function probeOf(sql: string, known: readonly string[] = []): string | null {
  // Even EXPLAIN resets changes().
  if (!sql.includes('"') || !MAY_READ_COLUMNS.test(sql) || /\bchanges\s*\(\s*\)/i.test(sql)) return null;
  const words = doubleQuotedIn(sql).filter(({ text }) => !known.includes(text));
  return words.length === 0 ? null : `EXPLAIN QUERY PLAN ${withStrictNames(sql, words)}`;
}

/** Has `run` run a statement whose probe has failed. Throws if a word that was meant as a column has reached a row. */
export async function runWithUnknownColumns(
  connection: SqlConnection,
  { name, file, isAllowed }: Migration,
  { sql, line }: MigrationStatement,
  run: () => Promise<unknown>,
  onNotice: (text: string) => void,
): Promise<void> {
  const quotes = doubleQuotedIn(sql);
  const words: string[] = [];
  for (let probe = probeOf(sql); probe !== null && words.length < MAX_WORDS; probe = probeOf(sql, words)) {
    const word = /no such column: (.*)/s.exec((await rejectionOf(connection, [probe]))?.message ?? '')?.[1];
    if (!quotes.some(({ text }) => text === word) || words.includes(String(word))) break;
    words.push(String(word));
  }
  const reason = `there is no column ${words.map(quoted).join(' or ')}, so SQLite takes the name for text`;
  if (words.length > 0) onNotice(`${file.path}:${line}: ${reason}.`);
  await run();
  const [write] = isAllowed || !mayBeRefused(sql) ? [] : effectsOf(sql).filter(writesRows);
  if (write === undefined || String(await queryOne(connection, 'SELECT changes()')) === '0') return;
  let isHarmful = quotes.some((one) => words.includes(one.text) && isComparedWithConstant(sql, one));
  for (const word of words) {
    const stored = `SELECT 1 FROM ${quoted(write.table)} t WHERE t.${quoted(word)} = ? LIMIT 1`;
    await rejectionOf(connection, [{ sql: stored, args: [word] }], (_, rows) => {
      isHarmful ||= rows.length > 0;
    });
  }
  const advice = `Write an existing column, NULL or a text in single quotes instead. ${afterEdit(name)}`;
  if (isHarmful) throw fileRefusal(file.path, line, `${reason}, which would change rows`, advice);
}

export function mayBeRefused(sql: string): boolean {
  return /\bFROM\b/i.test(sql) || doubleQuotedIn(sql).some((word) => isComparedWithConstant(sql, word));
}
