/**
 * Remembers the SQL texts whose last run in a reader thread was long, so that they are offloaded immediately
 * the next time. Exceeding the limit in the writer thread is weak evidence: the statement may have waited for
 * a CPU, or been the first of its kind.
 */

/** Twice the time after which a read is offloaded (TIMEOUT_MS in connection.ts). */
const LONG_MS = 20;
/** After this long, a text is tried in the writer thread again: the data or the cache may have changed. */
const CACHED_MS = 60_000;
const MAX_TEXTS = 256;
const MAX_TEXT_LENGTH = 16_384;

export class LongReads {
  /** Each text with its expiry time, oldest first. */
  readonly #texts = new Map<string, number>();

  has(sql: string, nowMs: number): boolean {
    if (this.#texts.size === 0) return false;
    const endMs = this.#texts.get(sql);
    if (endMs === undefined) return false;
    if (nowMs < endMs) return true;
    this.#texts.delete(sql);
    return false;
  }

  /** Records how long a statement took in a reader thread. */
  note(sql: string, tookMs: number, nowMs: number): void {
    this.#texts.delete(sql);
    if (tookMs < LONG_MS || sql.length > MAX_TEXT_LENGTH) return;
    this.#texts.set(sql, nowMs + CACHED_MS);
    const oldest = this.#texts.keys().next();
    if (this.#texts.size > MAX_TEXTS && oldest.done !== true) this.#texts.delete(oldest.value);
  }
}
