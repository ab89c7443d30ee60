/**
 * Finds the same matches and groups as PCRE2, by trying alternatives in the same order. Unlike PCRE2, it records each
 * choice that it has tried at each position, and never tries one again. So all searches in a text together take time
 * and memory linear in its length.
 */
import { type Call, FunctionError } from './call.ts';
import { isWordCharacter, Parser, type PatternAnchor, type PatternNode } from './pcre-syntax.ts';
import { after, before, codeAt } from './utf8.ts';

/** This bounds the time of a compilation, and the work for each character of a text. */
const MAX_ELEMENTS = 20_000;
const FIRST_STACK_ENTRIES = 16;
const UNSET = -1;

/** A choice continues at `first`, and at `second` if that fails. Its marks begin at `mark`. */
interface Choice {
  readonly kind: 'choice';
  first: number;
  second: number;
  readonly mark: number;
}

type Instruction =
  | Extract<PatternNode, { readonly kind: 'character' | 'anchor' }>
  | Choice
  | { readonly kind: 'jump'; to: number }
  | { readonly kind: 'save'; readonly slot: number }
  /** These enclose a loop's body. As in PCRE2, a pass that has consumed nothing is the last, and goes on at `exit`. */
  | { readonly kind: 'beginPass' }
  | { readonly kind: 'endPass'; readonly exit: number };

export class Pattern {
  readonly names: ReadonlyMap<string, number>;
  readonly groups: number;
  readonly program: Instruction[] = [];
  /** The number of bits that record the choices at one position. */
  marks = 0;
  #elements = 0;

  constructor(source: string, spend: (steps: number) => void) {
    const parser = new Parser(source, spend);
    this.#compile(parser.parse(), 0);
    spend(this.#elements);
    this.names = parser.names;
    this.groups = parser.groups;
  }

  /** `loops` counts the loops around the node. */
  #compile(node: PatternNode, loops: number): void {
    this.#count(1);
    if (node.kind === 'group') this.#group(node, loops);
    else if (node.kind === 'repeat') this.#repeat(node, loops);
    else this.program.push(node);
  }

  #group({ number, alternatives }: Extract<PatternNode, { kind: 'group' }>, loops: number): void {
    const { program } = this;
    if (number !== null) program.push({ kind: 'save', slot: 2 * number });
    const exit = { kind: 'jump' as const, to: 0 };
    for (const [i, nodes] of alternatives.entries()) {
      const choice = i < alternatives.length - 1 ? this.#choice(loops) : null;
      for (const node of nodes) this.#compile(node, loops);
      if (choice !== null) choice.second = program.push(exit);
    }
    exit.to = program.length;
    if (number !== null) program.push({ kind: 'save', slot: 2 * number + 1 });
  }

  #repeat({ node, least, most, isLazy }: Extract<PatternNode, { kind: 'repeat' }>, loops: number): void {
    const { program } = this;
    const isLoop = most === Number.POSITIVE_INFINITY;
    const copies = isLoop ? Math.max(1, least) : most;
    const choices: Choice[] = [];
    for (let i = 0; i < copies; i += 1) {
      if (i >= least) choices.push(this.#choice(loops));
      if (!isLoop || i < copies - 1) this.#compile(node, loops);
      else {
        const start = program.length;
        if (node.kind === 'group') program.push({ kind: 'beginPass' });
        this.#compile(node, loops + 1);
        if (node.kind === 'group') program.push({ kind: 'endPass', exit: program.length + 2 });
        choices.push(Object.assign(this.#choice(loops), { first: start }));
      }
    }
    for (const choice of choices)
      [choice.first, choice.second] = isLazy
        ? [program.length, choice.first]
        : [choice.first, program.length];
  }

  /** The outcome of a choice depends on how many of the loops around it are in an empty pass. */
  #choice(loops: number): Choice {
    const choice: Choice = { kind: 'choice', first: this.program.length + 1, second: 0, mark: this.marks };
    this.marks += loops + 1;
    this.#count(loops + 1);
    this.program.push(choice);
    return choice;
  }

  #count(elements: number): void {
    this.#elements += elements;
    if (this.#elements > MAX_ELEMENTS)
      throw new FunctionError(`the pattern has more than ${MAX_ELEMENTS} elements, counting repetitions`);
  }
}

/** The successive matches of a pattern in a byte string. */
export class Matches {
  readonly #call: Call;
  readonly #pattern: Pattern;
  readonly #text: string;
  /** The start and the end of each group. */
  readonly #slots: number[];
  readonly #tried: Int32Array;
  /** Triples: an instruction to return to, its position and its empty passes; or the complement of a slot and its value. */
  #stack: Int32Array;
  #depth = 0;

  constructor(call: Call, pattern: Pattern, text: string) {
    this.#call = call;
    this.#pattern = pattern;
    this.#text = text;
    this.#slots = new Array<number>(2 * pattern.groups + 2).fill(UNSET);
    this.#tried = call.integers(Math.ceil(((text.length + 1) * pattern.marks) / 32));
    this.#stack = call.integers(3 * FIRST_STACK_ENTRIES);
  }

  get start(): number {
    return this.#slots[0] ?? UNSET;
  }

  get end(): number {
    return this.#slots[1] ?? UNSET;
  }

  /** Returns null for a group that has no part in the match. */
  group(number: number): string | null {
    const [start = UNSET, end = UNSET] = this.#slots.slice(2 * number, 2 * number + 2);
    return number < 0 || end === UNSET ? null : this.#text.slice(start, end);
  }

  /** Moves to the next match, and returns false if there is none. An empty match is not repeated. */
  next(): boolean {
    const from = Math.max(0, this.end);
    const refusedEnd = this.start === this.end ? this.end : UNSET;
    const { marks } = this.#pattern;
    // The last match has passed through choices at its end, which have not failed.
    for (let bit = from * marks; bit < (from + 1) * marks; bit += 1)
      this.#tried[Math.floor(bit / 32)]! &= ~(1 << bit);
    this.#call.spend(marks + this.#slots.length);
    this.#slots.fill(UNSET);
    for (let start = from; start <= this.#text.length; start = after(this.#text, start)) {
      this.#depth = 0;
      this.#push(0, start, 0);
      while (this.#depth > 0) {
        this.#depth -= 3;
        const [stack, top] = [this.#stack, this.#depth];
        if (stack[top]! < 0) this.#slots[~stack[top]!] = stack[top + 1]!;
        else if (this.#follow(stack[top]!, stack[top + 1]!, stack[top + 2]!) > refusedEnd) return true;
      }
    }
    return false;
  }

  /** Follows one path. Returns the end of its match, or UNSET if it fails. */
  #follow(from: number, position: number, passes: number): number {
    const [{ program, marks }, text] = [this.#pattern, this.#text];
    let [address, at, emptyPasses] = [from, position, passes];
    while (address < program.length) {
      this.#call.spend(1);
      const instruction = program[address++] as Instruction;
      switch (instruction.kind) {
        case 'character':
          if (at >= text.length || !instruction.accepts(codeAt(text, at))) return UNSET;
          at = after(text, at);
          emptyPasses = 0;
          break;
        case 'anchor':
          if (!isAt(instruction.anchor, text, at)) return UNSET;
          break;
        case 'choice': {
          const bit = at * marks + instruction.mark + emptyPasses;
          const word = Math.floor(bit / 32);
          if ((this.#tried[word]! & (1 << bit)) !== 0) return UNSET;
          this.#tried[word]! |= 1 << bit;
          this.#push(instruction.second, at, emptyPasses);
          address = instruction.first;
          break;
        }
        case 'jump':
          address = instruction.to;
          break;
        case 'save':
          this.#push(~instruction.slot, this.#slots[instruction.slot]!, 0);
          this.#slots[instruction.slot] = at;
          break;
        case 'beginPass':
          emptyPasses += 1;
          break;
        case 'endPass':
          if (emptyPasses === 0) break;
          emptyPasses -= 1;
          address = instruction.exit;
          break;
        default:
          instruction satisfies never;
      }
    }
    return at;
  }

  #push(first: number, second: number, third: number): void {
    if (this.#depth === this.#stack.length) {
      const larger = this.#call.integers(2 * this.#depth);
      larger.set(this.#stack);
      this.#stack = larger;
    }
    this.#stack[this.#depth++] = first;
    this.#stack[this.#depth++] = second;
    this.#stack[this.#depth++] = third;
  }
}

function isAt(anchor: PatternAnchor, text: string, at: number): boolean {
  switch (anchor) {
    case 'textStart':
      return at === 0;
    case 'textEnd':
      return at === text.length;
    case 'lastLineEnd':
      return at === text.length || (at === text.length - 1 && text[at] === '\n');
    case 'lineStart':
      return at === 0 || (at < text.length && text[at - 1] === '\n');
    case 'lineEnd':
      return at === text.length || text[at] === '\n';
    default: {
      const follows = at > 0 && isWordCharacter(codeAt(text, before(text, at)));
      const precedes = at < text.length && isWordCharacter(codeAt(text, at));
      return (follows !== precedes) === (anchor === 'boundary');
    }
  }
}
