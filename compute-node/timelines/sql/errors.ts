/** The errors of timeline statements that cannot be parsed or executed. */
import { type SqlError, SqlFailure } from '../../engine/api.ts';
import type { Token } from '../../engine/sql/tokens.ts';

/** Builds a syntax error in SQLite's style, with the token, what was expected, and the byte offset. */
export function syntaxError(sql: string, token: Token, expected: string): SqlFailure {
  const shown = token.kind === 'end' ? 'incomplete input' : `near "${token.text}"`;
  return sqlFailure('SQLITE_ERROR', `${shown}: ${expected}`, {
    offset: Buffer.byteLength(sql.slice(0, token.at)),
  });
}

export function sqlFailure(
  code: string,
  message: string,
  more: Partial<Pick<SqlError, 'offset' | 'nextStep'>> = {},
): SqlFailure {
  return new SqlFailure({ code, message, extendedCode: null, offset: null, ...more });
}
