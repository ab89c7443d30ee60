/**
 * Detects timeline statements. This runs for every statement that a client sends, so it examines only the
 * first letters where it can.
 */
import { firstWords } from '../../engine/sql/words.ts';
import type { TimelineStatement } from './statement.ts';

const MAY_BEGIN = /\s*(?:create|alter|drop|backtrack|show|--|\/\*|;)/iy;
/** A script without any of these words has no timeline statement, so most scripts need no splitting. */
const SECOND_WORD = /\b(?:clone|snapshots?|volumes?|backtrack)\b/i;
/**
 * A doubled quote is matched as the end of one string and the start of another. That is harmless, because
 * quoted text is only skipped.
 */
const QUOTED_OR_COMMENT_OR_END =
  /'[^']*(?:'|$)|"[^"]*(?:"|$)|`[^`]*(?:`|$)|\[[^\]]*(?:\]|$)|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)|;/g;

export function timelineStatementKind(sql: string): TimelineStatement['kind'] | null {
  MAY_BEGIN.lastIndex = 0;
  if (!MAY_BEGIN.test(sql)) return null;
  const [first, second] = firstWords(sql, 2);
  switch (first) {
    case 'ALTER':
      return second === 'VOLUME' ? 'alter-volume' : null;
    case 'BACKTRACK':
      return 'backtrack';
    case 'CREATE':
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
 * if there is none. Semicolons in a trigger body are harmless, because no statement that is allowed there
 * looks like a timeline statement.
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
  for (const [from, to] of pieces(script)) {
    if (timelineStatementKind(script.slice(from, to)) === null) continue;
    add('sql', sqlFrom, from);
    add('timeline', from, to);
    sqlFrom = to;
  }
  if (parts.length === 0) return null;
  add('sql', sqlFrom, script.length);
  return parts;
}

/** Yields the ranges between semicolons, ignoring those in quotes and comments. */
function* pieces(script: string): Generator<readonly [number, number]> {
  let from = 0;
  for (const match of script.matchAll(QUOTED_OR_COMMENT_OR_END)) {
    if (match[0] !== ';') continue;
    yield [from, match.index + 1];
    from = match.index + 1;
  }
  if (from < script.length) yield [from, script.length];
}
