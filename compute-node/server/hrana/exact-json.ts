/**
 * Parses JSON without changing its numbers. `JSON.parse` turns each into a double, which rounds integers
 * beyond 2^53 and makes `1.0` equal to `1`. Here, a number that a double might not preserve keeps its digits.
 */
import { MalformedError } from './protocol-error.ts';

/** A double represents any integer of up to 15 digits exactly. */
const SHORT_INTEGER = /^(-?[1-9]\d{0,14}|0)$/;
/** A text without any of these patterns contains no numbers other than short integers. */
const MAY_CHANGE = /\d{16}|\d[.eE]|-0/;

export class JsonNumber {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }
}

/** Throws SyntaxError as `JSON.parse` does, and BAD_REQUEST if the text is nested too deeply. */
export function parseExactJson(text: string): unknown {
  try {
    return JSON.parse(text, MAY_CHANGE.test(text) ? keepDigits : undefined);
  } catch (error) {
    throw error instanceof RangeError
      ? new MalformedError('the message is nested deeper than it can be read')
      : error;
  }
}

function keepDigits(
  _key: string,
  value: unknown,
  { source = '' }: { readonly source?: string } = {},
): unknown {
  return typeof value !== 'number' || SHORT_INTEGER.test(source) ? value : new JsonNumber(source);
}
