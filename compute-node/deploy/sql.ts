/** Helps to read and write the SQL of a deployment, and describes rows in its messages. */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Row } from '../diff/side.ts';
import type { SqlValue } from '../engine/api.ts';
import type { Token } from '../engine/sql/tokens.ts';

const MAX_SHOWN_CHARS = 60;

export function placeholders(count: number): string {
  return Array.from({ length: count }, () => '?').join();
}

/** Returns a token's text in upper case if it can be a keyword or punctuation, otherwise an empty string. */
export function keywordOf(token: Token | undefined): string {
  return token?.kind === 'word' || token?.kind === 'other' ? token.text.toUpperCase() : '';
}

/** Returns text such as `id = 3, email = 'a@b.c'`. */
export function keyText(columns: readonly string[], values: Row): string {
  return columns.map((column, index) => `${column} = ${valueText(values[index] ?? null)}`).join(', ');
}

export function valueText(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) return String(value);
  const start = value.slice(0, MAX_SHOWN_CHARS);
  const rest = value.length > MAX_SHOWN_CHARS ? '…' : '';
  return typeof start === 'string'
    ? `'${start.toWellFormed().replaceAll("'", "''")}${rest}'`
    : `x'${Buffer.from(start).toString('hex')}${rest}'`;
}

/** The error for a schema or a map that cannot be followed. */
export function cannotFollow(reason: string, nextStep: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', reason, { nextStep });
}
