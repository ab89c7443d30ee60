/**
 * Hashes SQL without the contents of its strings, numbers and comments. Texts with the same fingerprint have the same
 * pattern, so only the first is tokenized, and the cache of patterns keeps no text. A collision would only count a
 * statement under another pattern.
 */
import { randomInt } from 'node:crypto';
import { quoteEnd } from '../engine/sql/tokens.ts';
import { MAX_READ_CHARACTERS } from './pattern.ts';

const SEED = randomInt(2 ** 30);

export function fingerprintOf(text: string): number {
  const sql = text.slice(0, MAX_READ_CHARACTERS);
  let low = SEED + Number(text.length > sql.length);
  let high = 0;
  let isInWord = false;
  /** Every character before this offset is part of a quoted name. */
  let nameEnd = 0;
  for (let at = 0; at < sql.length; ) {
    let code = sql.charCodeAt(at++);
    if (at <= nameEnd) isInWord = false;
    else if (isLetter(code)) isInWord = true;
    else if (isDigit(code)) {
      if (!isInWord) for (code = 0x30; at < sql.length && isDigit(sql.charCodeAt(at)); ) at += 1;
    } else {
      isInWord = false;
      const first = sql[at - 1];
      if (first === '"' || first === '`' || first === '[')
        nameEnd = endOf(sql, first === '[' ? ']' : first, at);
      else if (first === "'") {
        at = quoteEnd(sql, at, first);
        if (at < 0) [at, code] = [sql.length, -1];
      } else if (first === '-' && sql[at] === '-') [at, code] = [endOf(sql, '\n', at), 0x20];
      else if (first === '/' && sql[at] === '*') [at, code] = [endOf(sql, '*/', at + 1), 0x20];
    }
    low = Math.imul(low ^ code, 0x0100_0193);
    high = (high + (low ^ (low >>> 15))) | 0;
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}

function endOf(sql: string, closing: string, from: number): number {
  const at = sql.indexOf(closing, from);
  return at < 0 ? sql.length : at + closing.length;
}

/** SQLite also takes `_`, `$` and everything beyond ASCII for letters. */
function isLetter(code: number): boolean {
  return ((code | 0x20) >= 0x61 && (code | 0x20) <= 0x7a) || code === 0x5f || code === 0x24 || code > 0x7f;
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}
