/** Converts what the user types to the value that it means in its column. */
import { numberText } from '../../../cli/features/import/text/export-format.ts';
import { NUMERIC_TYPE, readNumber } from '../../../cli/features/import/text/numbers.ts';
import { integer, text, toHrana, type Value } from '../../api/value.ts';
import type { Cell } from '../../grid/cell.ts';

const INTEGER = /^[+-]?\d+$/;
const REAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;

export function isTextType(type: string): boolean {
  return /CHAR|CLOB|TEXT/i.test(type) && !/INT/i.test(type);
}

/** Such a column converts nothing, so it can hold both 90210 and '90210'. */
export function isUntyped(type: string): boolean {
  return /^(?:any)?$|blob/i.test(type);
}

/** Reads a number as SQLite does. */
export function typedNumber(typed: string): Value | null {
  const letters = typed.trim();
  const whole = INTEGER.test(letters) ? BigInt(letters.replace('+', '')) : null;
  if (whole !== null && BigInt.asIntN(64, whole) === whole) return integer(whole.toString());
  return REAL.test(letters) ? { type: 'float', value: Number(letters) } : null;
}

export interface Meanings {
  readonly values: readonly Value[];
  /** True if the user must choose, even if there is only one value. */
  readonly isDoubtful: boolean;
}

/** `before` is the type of the value that is replaced. In an untyped column, it shows what the user means. */
export function meaningsOf(typed: string, type: string, before: Cell['type']): Meanings {
  const sure = (value: Value): Meanings => ({ values: [value], isDoubtful: false });
  if (isTextType(type) || (isUntyped(type) && before === 'text')) return sure(text(typed));
  if (typed.trim() === '') return sure({ type: 'null' });
  const number = typedNumber(typed);
  const wantsNumber = isUntyped(type) ? before === 'integer' || before === 'float' : NUMERIC_TYPE.test(type);
  if (number !== null) {
    const written = readNumber(typed, '.');
    const mayBeText = isUntyped(type) && !wantsNumber && (written?.isCode || written?.mayBeCode);
    if (mayBeText) return { values: [number, text(typed)], isDoubtful: true };
    // An integer beyond 64 bits would lose digits.
    return { values: [number], isDoubtful: number.type === 'float' && INTEGER.test(typed.trim()) };
  }
  const numbers = numbersIn(typed);
  if (!wantsNumber || (isUntyped(type) && numbers.length === 0)) return sure(text(typed));
  return { values: [...numbers, text(typed)], isDoubtful: true };
}

/** Returns each number that the text may mean, as the import reads it: 1,000 may be a thousand, or one. */
export function numbersIn(typed: string): readonly Value[] {
  const plain = typedNumber(typed);
  if (plain !== null) return [plain];
  const truth = /^(?:true|false)$/i.test(typed) ? BigInt(/^t/i.test(typed)) : undefined;
  const numbers = [readNumber(typed, '.')?.value, readNumber(typed, ',')?.value, truth].filter(
    (one) => one !== undefined,
  );
  return [...new Map(numbers.map((one) => [numberText(one), toHrana(one)])).values()];
}
