/**
 * The shell's history file. Each line is appended as it is entered, so that concurrent or killed shells lose
 * nothing.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';

/** The number of lines to keep. The file is trimmed at startup once it has more than twice as many. */
const KEPT_LINES = 2_000;

export function defaultHistoryPath(env: Readonly<Record<string, string | undefined>>): string {
  return env.TIDEMARK_HISTORY ?? join(homedir(), '.tidemark_history');
}

export class History {
  readonly #path: string | null;

  /** No history is saved if `path` is null or empty. */
  constructor(path: string | null) {
    this.#path = path === '' ? null : path;
  }

  /** Returns the lines newest first, as readline expects. An unreadable file counts as an empty history. */
  load(): string[] {
    if (this.#path === null || !existsSync(this.#path)) return [];
    try {
      const lines = readFileSync(this.#path, 'utf8')
        .split('\n')
        .filter((line) => line !== '');
      if (lines.length > 2 * KEPT_LINES) {
        writeFileSync(this.#path, `${lines.slice(-KEPT_LINES).join('\n')}\n`, { mode: 0o600 });
      }
      return lines.slice(-KEPT_LINES).reverse();
    } catch {
      return [];
    }
  }

  /**
   * Appends a line, unless it begins with a space, which lets the user keep a secret out of the history.
   * Write errors are ignored.
   */
  add(line: string): void {
    if (this.#path === null || line.trim() === '' || line.startsWith(' ')) return;
    try {
      mkdirSync(dirname(this.#path), { recursive: true });
      appendFileSync(this.#path, `${line.replaceAll('\n', ' ')}\n`, { mode: 0o600 });
    } catch {
      // A read-only home directory is no reason to fail.
    }
  }
}
