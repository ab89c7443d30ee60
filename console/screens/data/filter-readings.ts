/** Finds what the typed value of a filter may mean, from its column's type and the values that the column shows. */
import { NUMERIC_TYPE } from '../../../cli/features/import/text/numbers.ts';
import type { Cell } from '../../grid/cell.ts';
import { BLOB, type Filter, isComparison, PERIOD } from './filter-sql.ts';
import { valueSql } from './literal.ts';
import { isTextType, isUntyped, numbersIn, typedNumber } from './typed-value.ts';

export interface Readings {
  readonly filters: readonly Filter[];
  /** True if the user must choose, even if there is only one filter. */
  readonly isDoubtful: boolean;
}

export function readingsOf(typed: Filter, type: string, cells: readonly Cell[]): Readings {
  const sure = (filter: Filter): Readings => ({ filters: [filter], isDoubtful: false });
  if (!isComparison(typed.operator)) return sure(typed);
  const value = typed.value.trim();
  const texts = cells.flatMap((cell) => (cell.type === 'text' ? cell.text : []));
  const hasNumbers = cells.some((cell) => cell.type === 'integer' || cell.type === 'float');
  const isEquality = typed.operator === 'is' || typed.operator === 'is not';
  const asText: Filter = { ...typed, as: 'text' };
  if (BLOB.test(value) && !isTextType(type)) return sure({ ...typed, value, as: 'blob' });

  const isPlain = typedNumber(value) !== null;
  const hasTimes = /DATE|TIME/i.test(type) || texts.some((one) => /^\d{4}-\d\d-\d\d/.test(one));
  if (PERIOD.test(value) && (hasTimes || (hasNumbers && !isPlain))) {
    const asTime: Filter = { ...typed, value, as: 'time' };
    return isPlain && hasNumbers ? { filters: [asTime, typed], isDoubtful: true } : sure(asTime);
  }

  const numbers = numbersIn(value).map((number): Filter => ({ ...typed, value: valueSql(number) }));
  if (isTextType(type) || (texts.length > 0 && !hasNumbers && !NUMERIC_TYPE.test(type))) {
    // As text, 900 is more than 1000.
    const mayHaveNumbers = texts.length === 0 || texts.some((one) => numbersIn(one).length > 0);
    if (isEquality || numbers.length === 0 || !mayHaveNumbers) return sure(typed);
    const canCast = texts.length === 0 || texts.some((one) => typedNumber(one) !== null);
    const cast = canCast ? numbers.map((filter): Filter => ({ ...filter, as: 'number' })) : [];
    return { filters: [...cast, asText], isDoubtful: true };
  }
  if (isPlain) return sure(typed);
  if (/^(?:true|false)$/i.test(value) && hasNumbers && texts.length === 0) return sure(numbers[0]!);
  const wantsNumber = NUMERIC_TYPE.test(type) || (hasNumbers && !isUntyped(type));
  return numbers.length > 0 || (wantsNumber && texts.length === 0)
    ? { filters: [...numbers, asText], isDoubtful: true }
    : sure(typed);
}
