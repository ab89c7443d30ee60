/**
 * Parses the part of PCRE2's syntax that can be matched in linear time, with its options UTF and UCP. A set of
 * characters becomes a JavaScript expression for one character, which supplies Unicode's properties.
 */
import { unlessThrown } from '../../../src/base/errors.ts';
import { FunctionError } from './call.ts';
import { foldedCase } from './letter-case.ts';

export type PatternAnchor =
  'textStart' | 'textEnd' | 'lastLineEnd' | 'lineStart' | 'lineEnd' | 'boundary' | 'noBoundary';

type CharacterTest = (code: number) => boolean;

export type PatternNode =
  | { readonly kind: 'character'; readonly accepts: CharacterTest }
  | { readonly kind: 'anchor'; readonly anchor: PatternAnchor }
  /** `number` is null for a group that captures nothing. */
  | {
      readonly kind: 'group';
      readonly number: number | null;
      readonly alternatives: readonly (readonly PatternNode[])[];
    }
  | {
      readonly kind: 'repeat';
      readonly node: PatternNode;
      readonly least: number;
      readonly most: number;
      readonly isLazy: boolean;
    };

/** This is PCRE2's limit. */
const MAX_DEPTH = 250;
/** The work of compiling a set of characters. */
const COMPILE_STEPS = 1_000;
const WORD = String.raw`\p{L}\p{N}_`;
const VERTICAL = String.raw`\n-\r\x85\u2028\u2029`;
const HORIZONTAL = String.raw`\t\p{Zs}\u180e`;
/** The members of the classes `\d`, `[:alpha:]` and so on. */
const CLASSES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ...{ d: '\\p{Nd}', s: VERTICAL + HORIZONTAL, w: WORD, h: HORIZONTAL, v: VERTICAL },
    ...{ digit: '\\p{Nd}', space: VERTICAL + HORIZONTAL, word: WORD, blank: HORIZONTAL },
    ...{ alpha: '\\p{L}', alnum: '\\p{L}\\p{N}', lower: '\\p{Ll}', upper: '\\p{Lu}', cntrl: '\\p{Cc}' },
    ...{ ascii: '\\0-\\x7f', xdigit: '0-9A-Fa-f', punct: '\\p{P}[$+<=>^`\\|~]' },
    graph: String.raw`[[\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}]--[\u061c\u180e\u2066-\u2069]]`,
    print: String.raw`[[\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}\p{Zs}]--[\u061c\u2066-\u2069]]`,
  }),
);
const ANCHORS: Readonly<Record<string, PatternAnchor>> = {
  A: 'textStart',
  z: 'textEnd',
  Z: 'lastLineEnd',
  b: 'boundary',
  B: 'noBoundary',
};
export const CONTROL_ESCAPES: Readonly<Record<string, number>> = { a: 7, e: 27, f: 12, n: 10, r: 13, t: 9 };
const NOT_LINEAR = /\(\?(?:<?[=!]|[>(&R]|P[=>]|[-+]?\d)|\\[1-9gk]/y;

/** JavaScript takes a while to compile a class, so the patterns share them. There are only as many as Unicode has names. */
const classTests = new Map<string, CharacterTest>();

export function isWordCharacter(code: number): boolean {
  return classTest(WORD)(code);
}

function classTest(members: string): CharacterTest {
  return classTests.getOrInsertComputed(members, () => testOf(members));
}

/** Returns a test for the members of a JavaScript class. */
function testOf(members: string, flags = ''): CharacterTest {
  const expression = new RegExp(`[${members}]`, `v${flags}`);
  /** For each ASCII character: 0 if it is not known yet, 1 if it is no member, and 2 if it is one. */
  const known: number[] = [];
  const test = (code: number): boolean => expression.test(String.fromCodePoint(code));
  return (code) => {
    if (code >= 0x80) return test(code);
    known[code] ||= 1 + Number(test(code));
    return known[code] === 2;
  };
}

function invalid(why: string): FunctionError {
  return new FunctionError(`the pattern ${why}`);
}

export class Parser {
  /** The numbers of the named groups. */
  readonly names = new Map<string, number>();
  /** The number of capturing groups. The whole match is group 0. */
  groups = 0;
  readonly #pattern: string;
  readonly #spend: (steps: number) => void;
  #at = 0;
  #flags = '';
  /** True between `\Q` and `\E`. */
  #isQuoted = false;

  constructor(pattern: string, spend: (steps: number) => void) {
    this.#pattern = pattern;
    this.#spend = spend;
  }

  parse(): PatternNode {
    const node = this.#group(0, this.#flags, 0);
    if (this.#at < this.#pattern.length) throw invalid("has an unmatched ')'");
    return node;
  }

  /** Reads up to the closing parenthesis. A change of flags ends with its group. */
  #group(number: number | null, flags: string, depth: number): PatternNode {
    if (depth > MAX_DEPTH) throw invalid(`has more than ${MAX_DEPTH} nested groups`);
    const outerFlags = this.#flags;
    this.#flags = flags;
    const alternatives: PatternNode[][] = [[]];
    for (this.#skip(); this.#at < this.#pattern.length; this.#skip()) {
      if (!this.#isQuoted && this.#pattern[this.#at] === ')') break;
      if (!this.#isQuoted && this.#take(/\|/y)) alternatives.push([]);
      else {
        const node = this.#isQuoted ? this.#literal(this.#code()) : this.#atom(depth);
        if (node !== null) alternatives.at(-1)?.push(this.#repeated(node));
      }
    }
    this.#flags = outerFlags;
    return { kind: 'group', number, alternatives };
  }

  /** Skips comments, the ends of quotations, and with the flag x white space. */
  #skip(): void {
    for (;;) {
      if (this.#take(/\\E/y)) this.#isQuoted = false;
      else if (this.#isQuoted) return;
      else if (this.#take(/\\Q/y)) this.#isQuoted = true;
      else if (!this.#take(/\(\?#[^)]*\)/y) && !(this.#has('x') && this.#take(/[ \t-\r]|#[^\n]*/y))) return;
    }
  }

  #repeated(node: PatternNode): PatternNode {
    if (node.kind === 'anchor') return node;
    this.#skip();
    const [, sign, from, to] = (!this.#isQuoted && this.#take(/([*+?])|\{(\d+)(,\d*)?\}/y)) || [];
    if (sign === undefined && from === undefined) return node;
    if (this.#take(/\+/y)) throw invalid('has a possessive quantifier, which is not supported');
    const least = Number(from ?? sign === '+');
    const isOpen = to === ',' || sign === '*' || sign === '+';
    const most = isOpen ? Number.POSITIVE_INFINITY : Number(to?.slice(1) ?? from ?? 1);
    if (most < least) throw invalid('has {m,n} with n below m');
    return { kind: 'repeat', node, least, most, isLazy: (this.#take(/\?/y) !== null) !== this.#has('U') };
  }

  /** Returns null for a change of flags. */
  #atom(depth: number): PatternNode | null {
    const [refused] = this.#take(NOT_LINEAR) ?? [];
    if (refused !== undefined)
      throw invalid(
        `has ${refused}, but lookarounds, backreferences, recursion and atomic groups are not supported`,
      );
    if (this.#take(/[*+?]|\{\d+(?:,\d*)?\}/y)) throw invalid('has a quantifier with nothing to repeat');
    if (this.#take(/\(/y)) return this.#parenthesized(depth);
    if (this.#take(/\[:\^?\w+:\]/y)) throw invalid('has a POSIX class outside brackets');
    if (this.#take(/\[/y)) return this.#bracket();
    if (this.#take(/\^/y)) return { kind: 'anchor', anchor: this.#has('m') ? 'lineStart' : 'textStart' };
    if (this.#take(/\$/y)) return { kind: 'anchor', anchor: this.#has('m') ? 'lineEnd' : 'lastLineEnd' };
    const [any] = this.#take(/\.|\\N(?!\{(?!\d))/y) ?? [];
    const takesLineFeed = any === '.' && this.#has('s');
    if (any !== undefined) return { kind: 'character', accepts: (code) => takesLineFeed || code !== 10 };
    const anchor = ANCHORS[this.#take(/\\([AzZbB])/y)?.[1] ?? ''];
    if (anchor !== undefined) return { kind: 'anchor', anchor };
    const accepts = this.#class();
    return accepts === null ? this.#literal(this.#escapedCode()) : { kind: 'character', accepts };
  }

  #parenthesized(depth: number): PatternNode | null {
    let [number, flags]: [number | null, string] = [null, this.#flags];
    const [, on, off = '', end] = this.#take(/\?([imsxU]*)(?:-([imsxU]*))?([:)])/y) ?? [];
    if (on === undefined) {
      const [, name = null] = this.#take(/\?P?<([A-Za-z_]\w*)>/y) ?? this.#take(/\?'([A-Za-z_]\w*)'/y) ?? [];
      if (this.#take(/[?*]/y)) throw invalid('has a kind of group that is not supported');
      if (name !== null && this.names.has(name)) throw invalid(`has two groups named ${name}`);
      number = ++this.groups;
      if (name !== null) this.names.set(name, number);
    } else flags = [...new Set(flags + on)].filter((flag) => !off.includes(flag)).join('');
    if (end === ')') {
      this.#flags = flags;
      return null;
    }
    const group = this.#group(number, flags, depth + 1);
    if (!this.#take(/\)/y)) throw invalid("has an unmatched '('");
    return group;
  }

  /** The flag i applies to the characters and ranges in brackets, but not to classes. */
  #bracket(): PatternNode {
    const isNegated = this.#take(/\^/y) !== null;
    const classes = new Set<CharacterTest>();
    let ranges = '';
    const member = (): number => (this.#take(/\\b/y) ? 8 : this.#escapedCode());
    do {
      const members = this.#class();
      const first = members === null ? member() : 0;
      const isRange = this.#take(/-(?!\])/y) !== null;
      if (isRange && (members !== null || this.#class() !== null)) throw invalid('has a class in a range');
      const last = isRange ? member() : first;
      if (last < first) throw invalid('has a range that is out of order');
      if (members === null) ranges += `\\u{${first.toString(16)}}-\\u{${last.toString(16)}}`;
      else classes.add(members);
    } while (!this.#take(/\]/y));
    this.#spend(COMPILE_STEPS);
    const tests = [testOf(ranges, this.#has('i') ? 'i' : ''), ...classes];
    return { kind: 'character', accepts: (code) => tests.some((test) => test(code)) !== isNegated };
  }

  /** Reads a named class. */
  #class(): CharacterTest | null {
    const start = this.#at;
    const [, letter] = this.#take(/\\([dswhv])/iy) ?? [];
    const [, caret, posix] = (letter === undefined && this.#take(/\[:(\^?)(\w+):\]/y)) || [];
    const [, p, negation, long, short] =
      (this.#at === start && this.#take(/\\(p)(?:\{(\^?)([\w&]+)\}|(\w))/iy)) || [];
    if (this.#at === start) return null;
    this.#spend(COMPILE_STEPS);
    const members =
      p === undefined ? CLASSES.get(posix ?? letter?.toLowerCase() ?? '') : propertyOf(long ?? short ?? '');
    if (members === undefined) throw invalid(`has the unknown class ${this.#pattern.slice(start, this.#at)}`);
    const isNegated = /[A-Z]/.test(letter ?? p ?? '') !== ((caret ?? negation) === '^');
    return classTest(`[${isNegated ? '^' : ''}${members}]`);
  }

  #literal(code: number): PatternNode {
    const folded = foldedCase(code);
    const accepts = this.#has('i')
      ? (other: number) => foldedCase(other) === folded
      : (other: number) => other === code;
    return { kind: 'character', accepts };
  }

  #escapedCode(): number {
    const [, long, short, octal] =
      this.#take(/\\(?:x\{([\da-fA-F]{1,6})\}|x(?!\{)([\da-fA-F]{0,2})|(0[0-7]{0,2}))/y) ?? [];
    const hex = long ?? short;
    const code = hex === undefined ? Number.parseInt(octal ?? '', 8) : Number.parseInt(`0${hex}`, 16);
    if (code <= 0x10_ffff) return code;
    if (code > 0) throw invalid('has a code point that is too high');
    if (!this.#take(/\\/y)) return this.#code();
    const [letter] = this.#take(/[a-zA-Z\d]/y) ?? [];
    if (letter === undefined) return this.#code();
    const control = CONTROL_ESCAPES[letter];
    if (control === undefined) throw invalid(`has \\${letter}, which is not supported`);
    return control;
  }

  #code(): number {
    const code = this.#pattern.codePointAt(this.#at);
    if (code === undefined) throw invalid("ends after '\\' or inside brackets");
    this.#at += code > 0xffff ? 2 : 1;
    return code;
  }

  #has(flag: string): boolean {
    return this.#flags.includes(flag);
  }

  #take(token: RegExp): RegExpExecArray | null {
    this.#spend(1);
    token.lastIndex = this.#at;
    const match = token.exec(this.#pattern);
    this.#at += match?.[0].length ?? 0;
    return match;
  }
}

/** `name` is a general category, a binary property or a script. */
function propertyOf(name: string): string | undefined {
  return [`\\p{${name === 'L&' ? 'LC' : name}}`, `\\p{Script_Extensions=${name}}`].find((members) => {
    return unlessThrown(() => classTest(members) !== null, false);
  });
}
