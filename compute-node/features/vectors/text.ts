/** Parses and formats vectors as text, such as `[1,2.5,-3e-07]`, by libSQL's rules. */
import { MAX_DIMENSIONS, type Vector, vectorError } from './formats.ts';

const MAX_NUMBER_CHARACTERS = 1_024;
const SIGNIFICANT_DIGITS = 6;
const OPENING = /^[ \t-\r]*\[/;
const ELEMENT = /[^,\]]*/y;
const SPACES = /[ \t-\r]+/g;
const NUMBER = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;

export function parseVector(text: string, type: 'float32' | 'float64'): Vector {
  const opening = OPENING.exec(text);
  if (opening === null) throw vectorError("vector: must start with '['");
  const numbers: number[] = [];
  let end = opening[0].length - 1;
  while (text[end] !== ']') {
    ELEMENT.lastIndex = end + 1;
    const element = (ELEMENT.exec(text)?.[0] ?? '').replace(SPACES, '');
    end = ELEMENT.lastIndex;
    if (end === text.length) throw vectorError("vector: must end with ']'");
    if (element === '' && numbers.length === 0 && text[end] === ']') break;
    if (numbers.length === MAX_DIMENSIONS) throw vectorError(`vector: max size exceeded ${MAX_DIMENSIONS}`);
    numbers.push(parseElement(element, numbers.length));
  }
  if (text.slice(end + 1).replace(SPACES, '') !== '')
    throw vectorError("vector: non-space symbols after closing ']' are forbidden");
  return { type, values: type === 'float32' ? new Float32Array(numbers) : new Float64Array(numbers) };
}

function parseElement(element: string, position: number): number {
  if (element.length > MAX_NUMBER_CHARACTERS)
    throw vectorError(`vector: float string length exceeded ${MAX_NUMBER_CHARACTERS} characters`);
  if (!NUMBER.test(element)) throw vectorError(`vector: invalid float at position ${position}: '${element}'`);
  return Number(element);
}

export function formatVector({ values }: Vector): string {
  return `[${Array.from(values, formatElement).join(',')}]`;
}

/** Formats a number as SQLite's `%g` does. */
function formatElement(value: number): string {
  if (!Number.isFinite(value)) return String(value).replace('Infinity', 'Inf');
  const rounded = value.toExponential(SIGNIFICANT_DIGITS - 1);
  const [digits, power] = rounded.split('e');
  const exponent = Number(power);
  if (exponent >= -4 && exponent < SIGNIFICANT_DIGITS) return String(Number(rounded));
  return `${Number(digits)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`;
}
