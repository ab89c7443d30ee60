/**
 * Parses libSQL's `ALTER TABLE t ALTER COLUMN c TO c TEXT NOT NULL …`, which SQLite does not support. The new
 * declaration replaces the old one in the table's CREATE statement. alter-column.ts decides which changes are
 * allowed.
 */
import { schemaStatementOf } from '../../sql/schema-statement.ts';
import { statementsIn } from '../../sql/script.ts';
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
  const statement = schemaStatementOf(text);
  if (statement?.type !== 'TABLE' || statement.alteration?.kind !== 'redeclare-column') return null;
  const { column, declaration } = statement.alteration;
  const [first] = statementsIn(text);
  return {
    schema: statement.schema,
    table: statement.name,
    column,
    declared: declaration.name,
    declaration: declaration.sql,
    end: first?.end ?? text.length,
  };
}
