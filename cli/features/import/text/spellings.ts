/** Finds two spellings of one number in a column, such as 310.1 and 310.10, which may be different codes. */

/** The most numbers that are remembered for a column. */
const MAX_NUMBERS = 2_000;

interface Spelled {
  readonly line: number;
  readonly value: string;
}

interface Spelling extends Spelled {
  readonly fractionDigits: number;
}

export class Spellings {
  readonly #byNumber = new Map<number, Spelling>();
  /** The first spelling for each count of digits that a fraction needs. */
  readonly #byDigitsNeeded = new Map<number, Spelling>();
  #sameNumber: readonly Spelled[] | null = null;
  #unevenlyPadded: readonly Spelled[] | null = null;

  /** Two such values, or null. Among more numbers than are remembered, any that are padded unevenly count. */
  get clash(): readonly Spelled[] | null {
    return this.#sameNumber ?? (this.#byNumber.size === MAX_NUMBERS ? this.#unevenlyPadded : null);
  }

  add(number: number, fraction: string, { line, value }: Spelled): void {
    // Columns of amounts often have both 0 and 0.00.
    if (number === 0 || this.#sameNumber !== null) return;
    const spelling = { line, value, fractionDigits: fraction.length };
    const digitsNeeded = fraction.replace(/(?<!0)0+$/, '').length;
    this.#unevenlyPadded ??= clashIn(this.#byDigitsNeeded, digitsNeeded, spelling);
    if (this.#byNumber.size < MAX_NUMBERS) this.#sameNumber = clashIn(this.#byNumber, number, spelling);
  }
}

/** Remembers the first spelling under each key. Returns both if a later one differs. */
function clashIn(firsts: Map<number, Spelling>, key: number, spelling: Spelling): readonly Spelled[] | null {
  const first = firsts.get(key) ?? spelling;
  firsts.set(key, first);
  return first.fractionDigits === spelling.fractionDigits ? null : [first, spelling];
}
