/**
 * Remembers the SQL texts whose last run in a reader thread was long, so that they are offloaded immediately
 * the next time. Exceeding the limit in the writer thread is weak evidence: the statement may have waited for
 * a CPU, or been the first of its kind.
 */
import { BoundedMap } from '../../../../src/base/bounded-map.ts';
import { MAX_CARRIED_TEXTS, type TimedTexts } from '../../client-memory.ts';

/** Twice the time after which a read is offloaded (TIMEOUT_MS in connection.ts). */
const LONG_MS = 20;
/** After this long, a text is tried in the writer thread again: the data or the cache may have changed. */
const CACHED_MS = 60_000;
const MAX_TEXTS = 256;
const MAX_TEXT_LENGTH = 16_384;
/** A text may be this long with its long literals: a vector of 3,072 dimensions has about 64,000 characters. */
const MAX_LENGTH_WITH_LITERALS = 131_072;
/** Texts that differ only in literals of this length, such as the vectors that they search for, count as one. */
const LONG_LITERAL_LENGTH = 256;

export class LongReads {
  /** Each text with its expiry time, oldest first. */
  readonly #texts = new BoundedMap<string, number>(MAX_TEXTS);
  /** The texts that follow the volume to its next assignment. */
  newest: TimedTexts = [];

  restore(texts: TimedTexts): void {
    this.newest = texts;
    for (const [text, endMs] of texts) this.#texts.set(text, endMs);
  }

  has(sql: string, nowMs: number): boolean {
    if (this.#texts.size === 0) return false;
    const text = withoutLongLiterals(sql);
    const endMs = this.#texts.get(text);
    if (endMs === undefined) return false;
    if (nowMs < endMs) return true;
    this.#texts.delete(text);
    return false;
  }

  /** Records how long a statement took in a reader thread. */
  note(sql: string, tookMs: number, nowMs: number): void {
    const text = withoutLongLiterals(sql);
    if (this.#texts.delete(text)) this.newest = this.newest.filter(([other]) => other !== text);
    if (tookMs < LONG_MS || text.length > MAX_TEXT_LENGTH) return;
    this.#texts.set(text, nowMs + CACHED_MS);
    this.newest = [...this.#texts].slice(-MAX_CARRIED_TEXTS);
  }
}

/** A quote in a comment or a name can mislead this, which only affects the choice of a thread. */
function withoutLongLiterals(sql: string): string {
  if (sql.length < LONG_LITERAL_LENGTH || sql.length > MAX_LENGTH_WITH_LITERALS) return sql;
  return sql.replace(/'[^']*'/g, (literal) => (literal.length < LONG_LITERAL_LENGTH ? literal : '?'));
}
