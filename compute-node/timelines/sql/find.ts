/**
 * Detects timeline statements. This runs for every statement that a client sends, so it examines only the
 * first words.
 */
import { statementsIn } from '../../engine/sql/script.ts';
import { firstWords } from '../../engine/sql/words.ts';
import type { TimelineStatement } from './statement.ts';

/** Most statements begin with one of these words, and need no closer look. */
const COMMON_START = /^(?:select|insert|update|delete|begin|commit|rollback)/i;
/** A script without any of these words has no timeline statement, so most scripts need no splitting. */
const SECOND_WORD = /\b(?:clone|snapshots?|volumes?|backtrack)\b/i;
/** No timeline statement needs to be longer, because names and points in time are short. */
export const MAX_STATEMENT_CHARS = 4_096;
/** SQLite takes these for letters. They separate the words of a timeline statement, as in text from a web page. */
const UNICODE_SPACES = /[^\S\t-\r ]/g;

export function timelineStatementKind(sql: string): TimelineStatement['kind'] | null {
  if (COMMON_START.test(sql)) return null;
  const [first, second] = firstWords(
    sql.length > MAX_STATEMENT_CHARS ? sql : sql.replace(UNICODE_SPACES, ' '),
    2,
  );
  switch (first) {
    case 'ALTER':
      return second === 'VOLUME' ? 'alter-volume' : second === 'CLONE' ? 'alter-clone' : null;
    case 'BACKTRACK':
      return 'backtrack';
    case 'CREATE':
      if (second === 'VOLUME') return 'create-volume';
      return second === 'CLONE' ? 'create-clone' : second === 'SNAPSHOT' ? 'create-snapshot' : null;
    case 'DROP':
      return second === 'VOLUME' ? 'drop-volume' : second === 'SNAPSHOT' ? 'drop-snapshot' : null;
    case 'SHOW':
      return second === 'VOLUMES' ? 'show-volumes' : second === 'SNAPSHOTS' ? 'show-snapshots' : null;
    default:
      return null;
  }
}

export interface ScriptPart {
  readonly kind: 'sql' | 'timeline';
  readonly text: string;
  /** The part's offset in the script, in UTF-8 bytes, so that errors can refer to the whole script. */
  readonly offset: number;
}

/**
 * Splits a script before and after each timeline statement, keeping the SQL in between together. Returns null
 * if there is none.
 */
export function splitScript(script: string): readonly ScriptPart[] | null {
  if (!SECOND_WORD.test(script)) return null;
  const parts: ScriptPart[] = [];
  let sqlFrom = 0;
  let offset = 0;
  /** Must be called for consecutive ranges, without gaps. */
  const add = (kind: ScriptPart['kind'], from: number, to: number): void => {
    const text = script.slice(from, to);
    if (text.trim() !== '') parts.push({ kind, text, offset });
    offset += Buffer.byteLength(text);
  };
  for (const { sql, at, end } of statementsIn(script)) {
    if (timelineStatementKind(sql) === null) continue;
    add('sql', sqlFrom, at);
    add('timeline', at, end);
    sqlFrom = end;
  }
  if (parts.length === 0) return null;
  add('sql', sqlFrom, script.length);
  return parts;
}
