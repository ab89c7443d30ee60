/** Shows the blobs of a vector column as numbers. */
import { isVectorType } from '../../cli/features/import/text/blobs.ts';
import { SqlFailure } from '../../compute-node/engine/api.ts';
import { decodeVector } from '../../compute-node/features/vectors/formats.ts';
import type { Value } from '../api/value.ts';

/** This many digits identify any float32. */
const FLOAT32_DIGITS = 9;

interface ShownVector {
  readonly summary: string;
  readonly text: string;
}

/** Returns null unless the column has a vector type and the value is a vector. */
export function shownVector(value: Value, columnType: string): ShownVector | null {
  if (value.type !== 'blob' || !isVectorType(columnType)) return null;
  try {
    const { type, values } = decodeVector(Uint8Array.from(atob(value.base64), (char) => char.charCodeAt(0)));
    const numbers = Array.from(values, (number) => (type === 'float64' ? number : shortest(number)));
    return {
      summary: `${type} vector, ${values.length} ${values.length === 1 ? 'dimension' : 'dimensions'}`,
      text: `[${numbers.join(', ')}]`,
    };
  } catch (error) {
    if (error instanceof SqlFailure) return null;
    throw error;
  }
}

/** Returns the shortest decimal that is the same float32: 0.1 instead of 0.10000000149011612. */
function shortest(float: number): number {
  for (let digits = 1; digits <= FLOAT32_DIGITS; digits++) {
    const rounded = Number(float.toPrecision(digits));
    if (Math.fround(rounded) === float) return rounded;
  }
  return float;
}
