/**
 * Splits SQL text into statements, line by line, without parsing it. A statement ends at a `;` outside of
 * strings, quoted names and comments; CREATE TRIGGER ends only at the `;` after END. This is the state
 * machine of sqlite3_complete(), but incremental: each line is scanned once, however long the statement
 * grows.
 */

export interface SplitStatement {
  /** The statement's text, including its closing `;`. */
  readonly text: string;
  /** The 1-based input line of the statement's first token. */
  readonly line: number;
}

/** The lexical context that the scanner carries from one line to the next. */
type Inside = 'code' | 'single-quoted' | 'double-quoted' | 'backquoted' | 'bracketed' | 'block-comment';

/** The state that decides whether a `;` ends the statement. See `#onWord` and `#onSemicolon`. */
type Progress = 'start' | 'normal' | 'explain' | 'create' | 'trigger' | 'trigger-semicolon' | 'trigger-end';

type Word = 'explain' | 'create' | 'temp' | 'trigger' | 'end' | 'other';

const CLOSING: Readonly<Record<Exclude<Inside, 'code' | 'block-comment'>, string>> = {
  'single-quoted': "'",
  'double-quoted': '"',
  backquoted: '`',
  bracketed: ']',
};

/**
 * Unicode spaces from web pages and word processors, and the byte-order marks of concatenated files. SQLite
 * would read them as part of a name, so the splitter replaces them with spaces.
 */
const UNICODE_SPACES = '\u00a0\u2007\u202f\u3000\ufeff';

const WORD = /[\p{L}\p{N}_$]+/uy;

export class SqlSplitter {
  #inside: Inside = 'code';
  #progress: Progress = 'start';
  #parts: string[] = [];
  #line = 0;
  #startLine = 0;
  #hasToken = false;

  /** Feeds one line (without its newline); returns the statements that it completes. */
  pushLine(line: string): SplitStatement[] {
    let text = line;
    this.#line++;
    const complete: SplitStatement[] = [];
    let from = 0;
    let at = 0;
    while (at < text.length) {
      if (this.#inside !== 'code') {
        at = this.#leave(text, at);
        continue;
      }
      const char = text[at]!;
      if (UNICODE_SPACES.includes(char)) {
        text = `${text.slice(0, at)} ${text.slice(at + 1)}`;
        at++;
        continue;
      }
      if (char === ';') {
        at++;
        if (!this.#onSemicolon()) continue;
        this.#parts.push(text.slice(from, at));
        from = at;
        if (this.#hasToken) complete.push({ text: this.#parts.join('\n').trim(), line: this.#startLine });
        this.#clear();
        continue;
      }
      at = this.#onCode(text, at, char);
    }
    this.#parts.push(text.slice(from));
    if (!this.isPending) this.#parts = [];
    return complete;
  }

  /** True while a statement (or an open comment) has begun and not ended. */
  get isPending(): boolean {
    return this.#hasToken || this.#inside !== 'code';
  }

  /** The delimiter that closes the open quote or comment, or null. The continuation prompt shows it. */
  get openDelimiter(): string | null {
    if (this.#inside === 'code') return null;
    return this.#inside === 'block-comment' ? '*/' : CLOSING[this.#inside];
  }

  /** Ends the input and resets the splitter. Returns any trailing statement that lacks a `;`, or null. */
  finish(): { readonly statement: SplitStatement; readonly isUnterminated: boolean } | null {
    const statement = { text: this.#parts.join('\n').trim(), line: this.#startLine };
    const isUnterminated = this.#inside !== 'code';
    const hadToken = this.#hasToken;
    this.reset();
    return hadToken || isUnterminated ? { statement, isUnterminated } : null;
  }

  /** Discards the pending statement. */
  reset(): void {
    this.#inside = 'code';
    this.#clear();
  }

  #clear(): void {
    this.#progress = 'start';
    this.#parts = [];
    this.#hasToken = false;
  }

  #token(): void {
    if (this.#hasToken) return;
    this.#hasToken = true;
    this.#startLine = this.#line;
  }

  #leave(text: string, at: number): number {
    if (this.#inside === 'block-comment') {
      const end = text.indexOf('*/', at);
      if (end < 0) return text.length;
      this.#inside = 'code';
      return end + 2;
    }
    const closing = CLOSING[this.#inside as keyof typeof CLOSING];
    const end = text.indexOf(closing, at);
    if (end < 0) return text.length;
    // A doubled closing quote is one character of the content (not for brackets).
    if (this.#inside !== 'bracketed' && text[end + 1] === closing) return end + 2;
    this.#inside = 'code';
    return end + 1;
  }

  #onCode(text: string, at: number, char: string): number {
    switch (char) {
      case ' ':
      case '\t':
      case '\r':
      case '\n':
      case '\f':
        return at + 1;
      case '-':
        if (text[at + 1] === '-') return text.length;
        break;
      case '/':
        if (text[at + 1] === '*') {
          this.#inside = 'block-comment';
          return at + 2;
        }
        break;
      case "'":
        return this.#enter('single-quoted', at);
      case '"':
        return this.#enter('double-quoted', at);
      case '`':
        return this.#enter('backquoted', at);
      case '[':
        return this.#enter('bracketed', at);
    }
    this.#token();
    WORD.lastIndex = at;
    const word = WORD.exec(text)?.[0];
    if (word === undefined) {
      this.#onWord('other');
      return at + 1;
    }
    this.#onWord(classify(word));
    return at + word.length;
  }

  #enter(inside: Inside, at: number): number {
    this.#token();
    this.#onWord('other');
    this.#inside = inside;
    return at + 1;
  }

  /** Handles a `;` and returns true if it ends the statement. */
  #onSemicolon(): boolean {
    if (this.#progress === 'trigger' || this.#progress === 'trigger-semicolon') {
      this.#progress = 'trigger-semicolon';
      return false;
    }
    return true;
  }

  #onWord(word: Word): void {
    switch (this.#progress) {
      case 'start':
        this.#progress = word === 'explain' || word === 'create' ? word : 'normal';
        return;
      case 'normal':
        return;
      case 'explain': // EXPLAIN QUERY PLAN CREATE …
        if (word === 'create') this.#progress = 'create';
        else if (word !== 'other') this.#progress = 'normal';
        return;
      case 'create': // CREATE [TEMP] TRIGGER
        if (word === 'trigger') this.#progress = 'trigger';
        else if (word !== 'temp') this.#progress = 'normal';
        return;
      case 'trigger':
        return;
      case 'trigger-semicolon':
        this.#progress = word === 'end' ? 'trigger-end' : 'trigger';
        return;
      case 'trigger-end': // END was a word of the body after all
        this.#progress = 'trigger';
        return;
    }
  }
}

function classify(word: string): Word {
  switch (word.toLowerCase()) {
    case 'explain':
      return 'explain';
    case 'create':
      return 'create';
    case 'temp':
    case 'temporary':
      return 'temp';
    case 'trigger':
      return 'trigger';
    case 'end':
      return 'end';
    default:
      return 'other';
  }
}
