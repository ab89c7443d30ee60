/**
 * Parses libSQL's `ALTER TABLE t ALTER COLUMN c TO c TEXT NOT NULL …`, which SQLite does not support. The new
 * declaration replaces the old one in the table's CREATE statement. alter-column.ts decides which changes are
 * allowed.
 */
import { statementsIn } from '../../sql/script.ts';
import { isName, keywordOf, textOf } from '../../sql/syntax.ts';
import { tokensOf } from '../../sql/tokens.ts';
import { firstWords } from '../../sql/words.ts';

export interface ColumnChange {
  /** The schema name, or null if the table name is unqualified. */
  readonly schema: string | null;
  readonly table: string;
  readonly column: string;
  /** The name at the start of the new declaration, which must equal `column`. */
  readonly declared: string;
  readonly declaration: string;
  /** The offset in the parsed text at which the statement ends, including its semicolon. */
  readonly end: number;
}

/** Parses the first statement of `text`. Returns null if it is not an ALTER COLUMN. */
export function parseColumnChange(text: string): ColumnChange | null {
  if (firstWords(text, 1)[0] !== 'ALTER') return null;
  const [statement] = statementsIn(text);
  if (statement === undefined) return null;
  const tokens = tokensOf(statement.sql);
  let next = 0;
  const word = (wanted: string): boolean => {
    if (keywordOf(tokens[next]) !== wanted) return false;
    next += 1;
    return true;
  };
  const name = (): string | null => {
    const token = tokens[next];
    if (!isName(token)) return null;
    next += 1;
    return token.text;
  };
  if (!word('ALTER') || !word('TABLE')) return null;
  const first = name();
  const isQualified = word('.');
  const table = isQualified ? name() : first;
  if (!word('ALTER') || !word('COLUMN')) return null;
  const column = name();
  if (!word('TO')) return null;
  const declaration = textOf(statement.sql, tokens.slice(next));
  const declared = name();
  if (table === null || column === null || declared === null) return null;
  return {
    schema: isQualified ? first : null,
    table,
    column,
    declared,
    declaration,
    end: statement.end,
  };
}
