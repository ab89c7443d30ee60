/**
 * The stored SQL of one client's WebSocket. Each change begins a new version, so that a request which is sent late, or
 * again, still finds the texts that it has meant.
 */

/** The memory that a text uses in addition to its characters. */
const TEXT_OVERHEAD_BYTES = 128;

export interface StoredText {
  readonly id: number;
  readonly sql: string;
  /** It is part of the versions from `since`, and before `until`. */
  readonly since: number;
  until: number;
}

export class StoredTexts {
  version = 0;
  /** The memory of the closed texts that are kept for pending requests. */
  closedBytes = 0;
  readonly #open = new Map<number, StoredText>();
  /** In the order in which they were closed. */
  readonly #closed = new Set<StoredText>();

  /** Stores a text, or with null closes it. */
  change(id: number, sql: string | null): StoredText | null {
    this.version += 1;
    const earlier = this.#open.get(id);
    if (earlier !== undefined) {
      earlier.until = this.version;
      this.#open.delete(id);
      this.#closed.add(earlier);
      this.closedBytes += bytesOf(earlier);
    }
    if (sql === null) return null;
    const text = { id, sql, since: this.version, until: Infinity };
    this.#open.set(id, text);
    return text;
  }

  /** Removes a text from all versions. */
  forget(text: StoredText): void {
    if (this.#open.get(text.id) === text) this.#open.delete(text.id);
    if (this.#closed.delete(text)) this.closedBytes -= bytesOf(text);
  }

  /** Call it when no request has a version before this one. */
  keepFrom(version: number): void {
    for (const text of this.#closed) {
      if (text.until > version) return;
      this.forget(text);
    }
  }

  at(version: number): Map<number, StoredText> {
    const texts = [...this.#closed, ...this.#open.values()];
    const meant = texts.filter(({ since, until }) => since <= version && version < until);
    return new Map(meant.map((text) => [text.id, text]));
  }
}

function bytesOf({ sql }: StoredText): number {
  return sql.length + TEXT_OVERHEAD_BYTES;
}
