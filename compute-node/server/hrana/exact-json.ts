/**
 * Parses JSON without changing its numbers. `JSON.parse` turns each into a double, which rounds integers
 * beyond 2^53 and makes `1.0` equal to `1`. Here, a number that a double might not preserve keeps its digits.
 */
import { MalformedError } from './protocol-error.ts';

/** A double represents any integer with this many digits exactly. */
const SAFE_DIGITS = 15;
/** A text without any of these patterns contains no numbers other than short integers. */
const MAY_CHANGE = /\d{16}|\d[.eE]|-0/;
const NUMBER = /[-+.\deE]+/y;
const SPACE = /[ \t\r\n]*/y;
/** This is far deeper than any message needs. Each level uses stack space. */
const MAX_DEPTH = 500;

export class JsonNumber {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }
}

/** Throws SyntaxError as `JSON.parse` does, and BAD_REQUEST if the text is nested too deeply. */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return MAY_CHANGE.test(text) ? new ExactReader(text).value(0) : value;
}

/** Reads a text that is already known to be valid JSON. */
class ExactReader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  value(depth: number): unknown {
    if (depth > MAX_DEPTH) throw new MalformedError(`the message is nested deeper than ${MAX_DEPTH}`);
    switch (this.#next()) {
      case '{':
        return this.#object(depth);
      case '[':
        return this.#array(depth);
      case '"':
        return this.#string();
      case 't':
        this.#at += 4;
        return true;
      case 'f':
        this.#at += 5;
        return false;
      case 'n':
        this.#at += 4;
        return null;
      default:
        return this.#number();
    }
  }

  /** Skips whitespace and returns the next character without consuming it. */
  #next(): string | undefined {
    this.#take(SPACE);
    return this.#text[this.#at];
  }

  #take(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const taken = pattern.exec(this.#text)?.[0] ?? '';
    this.#at += taken.length;
    return taken;
  }

  #object(depth: number): unknown {
    // The object has no prototype, so that `__proto__` is an ordinary key.
    const object = Object.create(null) as Record<string, unknown>;
    this.#at += 1;
    while (this.#next() !== '}') {
      if (this.#text[this.#at] === ',') this.#at += 1;
      this.#next();
      const name = this.#string();
      this.#next();
      this.#at += 1;
      object[name] = this.value(depth + 1);
    }
    this.#at += 1;
    return object;
  }

  #array(depth: number): unknown {
    const array: unknown[] = [];
    this.#at += 1;
    while (this.#next() !== ']') {
      if (this.#text[this.#at] === ',') this.#at += 1;
      array.push(this.value(depth + 1));
    }
    this.#at += 1;
    return array;
  }

  #string(): string {
    const text = this.#text;
    const start = this.#at;
    let end = text.indexOf('"', start + 1);
    while (this.#isEscaped(end)) end = text.indexOf('"', end + 1);
    this.#at = end + 1;
    return JSON.parse(text.slice(start, this.#at)) as string;
  }

  /** Returns true if the character follows an odd number of backslashes. */
  #isEscaped(at: number): boolean {
    let first = at;
    while (this.#text[first - 1] === '\\') first -= 1;
    return (at - first) % 2 === 1;
  }

  #number(): number | JsonNumber {
    const digits = this.#take(NUMBER);
    const isShort = digits.length <= SAFE_DIGITS && /^-?[1-9]\d*$|^0$/.test(digits);
    return isShort ? Number(digits) : new JsonNumber(digits);
  }
}
