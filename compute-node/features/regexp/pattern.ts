/**
 * Compiles a pattern in libSQL's dialect (docs/reference/sql.md) to a program for match.ts. The dialect differs from
 * those of JavaScript and RE2 in its syntax and its error messages.
 *
 * A pattern with which libSQL misses matches is refused. A better result would disagree with the indexes and generated
 * columns that libSQL or an earlier release has computed.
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
/** Ignoring case turns only the ends of a range into small letters. */
const MIXED_RANGE = /^(?:[A-Z]-[^A-Z]|[ -@]-[A-Z[\]^_`])/;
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
  /** How to change a pattern that libSQL accepts, and with which it misses matches. */
  #flaw: string | null = null;

  constructor(pattern: string, ignoresCase: boolean) {
    this.#pattern = pattern;
    this.#ignoresCase = ignoresCase;
  }

  compile(): readonly Instruction[] {
    if (!this.#take('^')) this.#add({ kind: 'skip' });
    this.#alternatives(0);
    if (this.#at < this.#pattern.length) throw new PatternError('unrecognized character');
    if (this.#hasUnknownEscape) throw new PatternError('unknown \\ escape');
    this.#add({ kind: 'accept' });
    if (missesAfterEnd(this.#program)) this.#flaw ??= 'let nothing optional or repeated follow $';
    if (this.#flaw !== null)
      throw new PatternError(
        `REGEXP would miss matches of this pattern: ${this.#flaw}, or use regexp_like()`,
      );
    return this.#program;
  }

  #alternatives(depth: number): void {
    if (depth > MAX_DEPTH) throw new PatternError(`REGEXP pattern has more than ${MAX_DEPTH} nested groups`);
    const program = this.#program;
    const start = program.length;
    this.#sequence(depth);
    while (this.#take('|')) {
      // In libSQL, a leading ^ anchors every alternative.
      if (depth === 0 && this.#pattern[0] === '^' && this.#pattern[this.#at] !== '^')
        this.#flaw ??= 'write ^(a|b) or (^a)|b for ^a|b';
      this.#add(fork(program.length - start + 2), start);
      const exit = program.length;
      this.#add(jump(0));
      this.#sequence(depth);
      program[exit] = jump(program.length - exit);
    }
  }

  #sequence(depth: number): void {
    let operand: number | null = null;
    let isRepeated = false;
    while (!'|)'.includes(this.#pattern[this.#at] ?? ')')) {
      const start = this.#program.length;
      const quantifier = ['*', '+', '?', '{'].find((symbol) => this.#take(symbol));
      if (quantifier === undefined) this.#atom(depth);
      else if (isRepeated) this.#skipQuantifier(quantifier);
      else if (operand !== null) this.#repeat(quantifier, operand);
      else throw new PatternError(`'${quantifier === '{' ? '{m,n}' : quantifier}' without operand`);
      operand = start;
      isRepeated = quantifier !== undefined;
    }
  }

  /** In libSQL, a quantifier that follows another applies only to the instructions that the first added. */
  #skipQuantifier(quantifier: string): void {
    this.#flaw ??= `leave out the ${quantifier} after a quantifier`;
    this.#repeat(quantifier, this.#program.length);
  }

  #atom(depth: number): void {
    if (this.#take('(')) {
      this.#alternatives(depth + 1);
      if (!this.#take(')')) throw new PatternError("unmatched '('");
    } else this.#add(this.#take('[') ? this.#bracket() : this.#single());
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
      const from = this.#at;
      const first = this.#literal();
      // libSQL takes the bracket for the end of a range, and reads on to the next one.
      if (this.#pattern.startsWith('-]', this.#at)) this.#flaw ??= 'put the - first in its brackets';
      ranges.push(first, this.#take('-') ? this.#literal() : first);
      if (this.#ignoresCase && MIXED_RANGE.test(this.#pattern.slice(from, this.#at)))
        this.#flaw ??= 'give capital letters a range of their own';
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
    if (hex !== null) {
      const code = Number.parseInt(hex[0].slice(1), 16);
      if (this.#ignoresCase && foldCase(code) !== code) this.#flaw ??= `write the letter for \\${hex[0]}`;
      return code;
    }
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

/** After `$`, a path only follows jumps (match.ts). Returns true if one could match by any other step that consumes nothing. */
function missesAfterEnd(program: readonly Instruction[]): boolean {
  const isEnd = (instruction: Instruction): boolean =>
    instruction.kind === 'set' && !instruction.isNegated && instruction.ranges.join() === `${END},${END}`;
  const afterJumps = new Set(program.flatMap((instruction, at) => (isEnd(instruction) ? at + 1 : [])));
  const beyond = new Set<number>();
  for (const reached of [afterJumps, beyond]) {
    for (const at of reached) {
      const instruction = program[at] as Instruction;
      if (instruction.kind === 'jump') reached.add(at + instruction.offset);
      else if (instruction.kind === 'fork') beyond.add(at + 1).add(at + instruction.offset);
      else if (instruction.kind !== 'accept' && (instruction.kind !== 'set' || isEnd(instruction)))
        beyond.add(at + 1);
    }
  }
  return beyond.has(program.length - 1);
}

function tooLarge(): PatternError {
  return new PatternError(`REGEXP pattern has more than ${MAX_INSTRUCTIONS} elements, counting repetitions`);
}
