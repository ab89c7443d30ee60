/**
 * A streaming parser for JSON rows: an array of objects, or a sequence of objects (NDJSON). It finds each
 * object by counting brackets and parses it separately, so the file may exceed the maximum string length.
 * Numbers stay exact.
 */
import { parseExactJson } from '../../../../compute-node/server/hrana/exact-json.ts';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';

interface JsonRow {
  /** The parsed object. Numbers that a double may not represent exactly are `JsonNumber`s. */
  readonly object: Readonly<Record<string, unknown>>;
  readonly line: number;
  readonly text: string;
}

/** A row that is longer than this is rejected. */
const MAX_ROW_CHARS = 64 * 1024 * 1024;

export class JsonRowParser {
  #depth = 0;
  #inString = false;
  #isEscaped = false;
  #pieces: string[] = [];
  #pieceChars = 0;
  #line = 1;
  #rowLine = 1;
  #isInArray = false;
  #hasEnded = false;
  #rowCount = 0;
  #isFirst = true;
  /** The next token in the array: a comma or the end follows an element, and an element follows a comma. */
  #expects: 'element' | 'comma' | 'either' = 'either';

  push(chunk: string): JsonRow[] {
    const rows: JsonRow[] = [];
    let from = -1;
    if (this.#depth > 0) from = 0;
    for (let at = 0; at < chunk.length; at++) {
      const char = chunk.charCodeAt(at);
      if (char === 10) this.#line++;
      if (this.#inString) {
        if (this.#isEscaped) this.#isEscaped = false;
        else if (char === 92) this.#isEscaped = true;
        else if (char === 34) this.#inString = false;
        continue;
      }
      if (this.#depth > 0) {
        if (char === 34) this.#inString = true;
        else if (char === 123 || char === 91) this.#depth++;
        else if (char === 125 || char === 93) {
          this.#depth--;
          if (this.#depth === 0) {
            this.#pieces.push(chunk.slice(from, at + 1));
            from = -1;
            rows.push(this.#row());
          }
        }
        continue;
      }
      if (this.#between(char)) {
        from = at;
        this.#depth = 1;
        this.#rowLine = this.#line;
      }
    }
    if (from >= 0) {
      this.#pieces.push(chunk.slice(from));
      this.#pieceChars += chunk.length - from;
      if (this.#pieceChars > MAX_ROW_CHARS) throw bad(this.#rowLine, 'a row is larger than 64 MiB');
    }
    return rows;
  }

  end(): void {
    if (this.#depth > 0 || this.#inString) throw bad(this.#rowLine, 'the last object is not closed');
    if (this.#isInArray && !this.#hasEnded) throw bad(this.#line, 'the array is not closed');
    if (!this.#isInArray && this.#rowCount === 0) throw bad(1, 'the file contains no JSON');
  }

  /** Handles a character outside of any object. Returns true if it opens an object. */
  #between(char: number): boolean {
    if (char === 32 || char === 9 || char === 10 || char === 13) return false;
    const wasFirst = this.#isFirst;
    this.#isFirst = false;
    if (this.#hasEnded) throw bad(this.#line, 'unexpected text after the end of the array');
    switch (char) {
      case 91: // [
        if (!wasFirst) throw bad(this.#line, 'an element is an array; rows must be objects');
        this.#isInArray = true;
        return false;
      case 93: // ]
        if (!this.#isInArray || this.#expects === 'element') throw bad(this.#line, 'unexpected "]"');
        this.#hasEnded = true;
        return false;
      case 44: // ,
        if (!this.#isInArray || this.#expects !== 'comma')
          throw bad(this.#line, 'expected an object, but found a comma');
        this.#expects = 'element';
        return false;
      case 123: // {
        if (this.#isInArray && this.#expects === 'comma')
          throw bad(this.#line, 'a comma is missing between two objects');
        return true;
      default:
        throw bad(this.#line, `expected an object, but found "${String.fromCharCode(char)}"`);
    }
  }

  #row(): JsonRow {
    const text = this.#pieces.join('');
    this.#pieces = [];
    this.#pieceChars = 0;
    this.#rowCount++;
    this.#expects = 'comma';
    try {
      return { object: parseExactJson(text) as JsonRow['object'], line: this.#rowLine, text };
    } catch (cause) {
      throw bad(this.#rowLine, cause instanceof Error ? cause.message : 'not JSON', cause);
    }
  }
}

function bad(line: number, why: string, cause?: unknown): TidemarkError {
  return badRequest(`line ${line}: ${why}`, {
    cause,
    nextStep: 'The file must be a JSON array of objects, or one JSON object per line.',
  });
}
