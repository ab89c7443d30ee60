/**
 * Compiles a pattern in libSQL's dialect (docs/reference/sql.md) to a program for match.ts. The dialect differs from
 * those of JavaScript and RE2 in its syntax, its results and its error messages.
 */

/** These limits bound the time of a compilation, and the work for each character of a text. */
const MAX_INSTRUCTIONS = 20_000;
const MAX_DEPTH = 500;

/** The text ends with this character, which `$` matches. */
export const END = 0;

/** Consumes one character. */
interface CharacterSet {
  readonly kind: 'set';
  /** The first and the last code point of each range. */
  readonly ranges: readonly number[];
  readonly isNegated: boolean;
  /** The distance to the instruction that follows. */
  readonly length: number;
}

/** A jump's `offset` is relative, so that a part of a program can be copied. */
export type Instruction =
  | CharacterSet
  /** A skip consumes any number of characters. */
  | { readonly kind: 'skip' | 'start' | 'boundary' | 'accept' }
  /** A fork continues both at the next instruction and at the offset. */
  | { readonly kind: 'jump' | 'fork'; readonly offset: number };

export class PatternError extends Error {}

const codesOf = (text: string): number[] => Array.from(text, (character) => character.codePointAt(0) ?? END);
const setOf = (ranges: readonly number[], isNegated = false): CharacterSet => ({
  kind: 'set',
  ranges,
  isNegated,
  length: 1,
});
const fork = (offset: number): Instruction => ({ kind: 'fork', offset });
const jump = (offset: number): Instruction => ({ kind: 'jump', offset });

export const WORD_RANGES: readonly number[] = codesOf('09AZ__az');
const CLASSES = new Map([
  ['d', codesOf('09')],
  ['s', codesOf('\t\r  ')],
  ['w', WORD_RANGES],
]);
const CONTROL_ESCAPES = new Map(Object.entries({ a: 7, t: 9, n: 10, v: 11, f: 12, r: 13 }));
const SPECIAL_CHARACTERS = '\\()*.+?[$^{|}]';
const HEX_ESCAPE = /u[\dA-Fa-f]{4}|x[\dA-Fa-f]{2}/y;
const COUNTS = /(\d*)(?:,(\d*))?\}/y;

/** Returns the code point in lower case, if it is an ASCII letter. */
export function foldCase(code: number): number {
  return code >= 0x41 && code <= 0x5a ? code + 0x20 : code;
}

/** Throws PatternError. */
export function compilePattern(pattern: string, ignoresCase: boolean): readonly Instruction[] {
  return new Compiler(pattern, ignoresCase).compile();
}

class Compiler {
  readonly #pattern: string;
  readonly #ignoresCase: boolean;
  readonly #program: Instruction[] = [];
  #at = 0;
  /** libSQL reports this error only if the pattern has no other. */
  #hasUnknownEscape = false;

  constructor(pattern: string, ignoresCase: boolean) {
    this.#pattern = pattern;
    this.#ignoresCase = ignoresCase;
  }

  compile(): readonly Instruction[] {
    // A leading ^ anchors every alternative.
    if (!this.#take('^')) this.#add({ kind: 'skip' });
    this.#alternatives(0);
    if (this.#at < this.#pattern.length) throw new PatternError('unrecognized character');
    if (this.#hasUnknownEscape) throw new PatternError('unknown \\ escape');
    this.#add({ kind: 'accept' });
    return this.#program;
  }

  #alternatives(depth: number): void {
    if (depth > MAX_DEPTH) throw new PatternError(`REGEXP pattern has more than ${MAX_DEPTH} nested groups`);
    const program = this.#program;
    const start = program.length;
    this.#sequence(depth);
    while (this.#take('|')) {
      this.#add(fork(program.length - start + 2), start);
      const exit = program.length;
      this.#add(jump(0));
      this.#sequence(depth);
      program[exit] = jump(program.length - exit);
    }
  }

  #sequence(depth: number): void {
    // As in libSQL, a quantifier that follows another applies only to the instructions that the first added.
    let operand: number | null = null;
    while (!'|)'.includes(this.#pattern[this.#at] ?? ')')) {
      const start = this.#program.length;
      const quantifier = ['*', '+', '?', '{'].find((symbol) => this.#take(symbol));
      if (quantifier === undefined) this.#atom(depth);
      else if (operand !== null) this.#repeat(quantifier, operand);
      else throw new PatternError(`'${quantifier === '{' ? '{m,n}' : quantifier}' without operand`);
      operand = start;
    }
  }

  #atom(depth: number): void {
    if (this.#take('(')) {
      this.#alternatives(depth + 1);
      if (!this.#take(')')) throw new PatternError("unmatched '('");
    } else if (this.#take('[')) {
      // In libSQL a bracket takes several instructions, and a second quantifier can lead into them.
      this.#add({ ...this.#bracket(), length: 2 });
      this.#add(setOf([]));
    } else this.#add(this.#single());
  }

  #single(): Instruction {
    if (this.#take('.*')) return { kind: 'skip' };
    if (this.#take('.')) return setOf([], true);
    if (this.#take('^')) return { kind: 'start' };
    if (this.#take('$')) return setOf([END, END]);
    if (this.#take('\\b')) return { kind: 'boundary' };
    for (const [letter, ranges] of CLASSES) {
      if (this.#take(`\\${letter}`)) return setOf(ranges);
      if (this.#take(`\\${letter.toUpperCase()}`)) return setOf(ranges, true);
    }
    const code = this.#literal();
    return setOf([code, code]);
  }

  #bracket(): CharacterSet {
    const isNegated = this.#take('^');
    const ranges: number[] = [];
    let isClosed = false;
    while (!isClosed && this.#at < this.#pattern.length) {
      if (this.#take('[:')) throw new PatternError('POSIX character classes not supported');
      const first = this.#literal();
      ranges.push(first, this.#take('-') ? this.#literal() : first);
      if (ranges.length > MAX_INSTRUCTIONS) throw tooLarge();
      isClosed = this.#take(']');
    }
    if (!isClosed || ranges.at(-1) === END) throw new PatternError("unclosed '['");
    return setOf(ranges, isNegated);
  }

  /** Applies a quantifier to the instructions from `start` on. */
  #repeat(quantifier: string, start: number): void {
    const size = this.#program.length - start;
    if (quantifier === '{') this.#repeatCounted(start);
    else if (quantifier === '+') this.#add(fork(-size));
    else if (quantifier === '?') this.#add(fork(size + 1), start);
    else {
      this.#add(jump(size + 1), start);
      this.#add(fork(-size));
    }
  }

  /** An upper count of 0 means that there is no limit. */
  #repeatCounted(start: number): void {
    const counts = this.#match(COUNTS);
    if (counts === null) throw new PatternError("unmatched '{'");
    const [least, most] = [Number(counts[1]), Number(counts[2] ?? counts[1])];
    if (most > 0 && most < least) throw new PatternError("n less than m in '{m,n}'");
    if (least === 0 && most === 0) throw new PatternError("both m and n are zero in '{m,n}'");
    if (Math.max(least, most) > MAX_INSTRUCTIONS) throw tooLarge();
    const operand = this.#program.splice(start);
    // Repeating nothing would take time without reaching the limit of instructions.
    for (let i = operand.length === 0 ? least : 0; i < Math.max(least, most); i += 1) {
      if (i >= least) this.#add(fork(operand.length + 1));
      for (const instruction of operand) this.#add(instruction);
    }
    if (most === 0) this.#add(fork(-operand.length));
  }

  #literal(): number {
    if (!this.#take('\\')) {
      const code = this.#pattern.codePointAt(this.#at) ?? END;
      this.#at += code > 0xffff ? 2 : 1;
      return this.#ignoresCase ? foldCase(code) : code;
    }
    const hex = this.#match(HEX_ESCAPE);
    if (hex !== null) return Number.parseInt(hex[0].slice(1), 16);
    const character = this.#pattern[this.#at];
    if (character === undefined) return END;
    if (CONTROL_ESCAPES.has(character) || SPECIAL_CHARACTERS.includes(character)) this.#at += 1;
    else this.#hasUnknownEscape = true;
    return CONTROL_ESCAPES.get(character) ?? character.charCodeAt(0);
  }

  #take(text: string): boolean {
    if (!this.#pattern.startsWith(text, this.#at)) return false;
    this.#at += text.length;
    return true;
  }

  #match(token: RegExp): RegExpExecArray | null {
    token.lastIndex = this.#at;
    const match = token.exec(this.#pattern);
    this.#at += match?.[0].length ?? 0;
    return match;
  }

  #add(instruction: Instruction, position = this.#program.length): void {
    if (this.#program.length >= MAX_INSTRUCTIONS) throw tooLarge();
    this.#program.splice(position, 0, instruction);
  }
}

function tooLarge(): PatternError {
  return new PatternError(`REGEXP pattern has more than ${MAX_INSTRUCTIONS} elements, counting repetitions`);
}
