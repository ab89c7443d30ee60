/** Finds the boundaries of the statements in a text, and the statement at the cursor. */
import { SqlSplitter, UNICODE_SPACES } from '../../../cli/shell/splitter.ts';
import { isOpenAfter } from '../../../compute-node/engine/sql/transaction-statement.ts';

export interface Piece {
  readonly sql: string;
  readonly from: number;
  readonly to: number;
}

export function statementsIn(text: string): readonly Piece[] {
  const splitter = new SqlSplitter();
  const found = text.split('\n').flatMap((line) => splitter.pushLine(line));
  const rest = splitter.finish();
  const sqls = [...found, ...(rest === null ? [] : [rest.statement])].map((statement) => statement.text);
  const plain = text.replace(UNICODE_SPACES, ' ');
  let at = 0;
  return sqls.map((sql) => {
    const from = Math.max(at, plain.indexOf(sql.replace(UNICODE_SPACES, ' '), at));
    at = from + sql.length;
    return { sql, from, to: at };
  });
}

/** Returns the statement that contains or ends at `at`, or else the next one, or else the last one. */
export function statementAt(text: string, at: number): Piece | null {
  const pieces = statementsIn(text);
  return pieces.find(({ to }) => at <= to) ?? pieces.at(-1) ?? null;
}

/** The statements that a run takes out of a text. */
export interface Choice {
  readonly pieces: readonly Piece[];
  /** Says which they are, such as "statement 2 of 3". It is null if they are the whole text. */
  readonly part: string | null;
}

/** Chooses what is selected, or else the statement at the cursor. */
export function choose(text: string, selection: { readonly from: number; readonly to: number }): Choice {
  const all = statementsIn(text);
  const { from, to } = selection;
  if (from === to) {
    const piece = statementAt(text, from);
    const position = all.findIndex((each) => each.from === piece?.from) + 1;
    const part = all.length > 1 ? `statement ${position} of ${all.length}` : null;
    return { pieces: piece === null ? [] : [piece], part };
  }
  const pieces = statementsIn(text.slice(from, to)).map((piece) => ({
    sql: piece.sql,
    from: piece.from + from,
    to: piece.to + from,
  }));
  if (pieces.length < all.length)
    return { pieces, part: `selection (${pieces.length} of ${all.length} statements)` };
  return { pieces, part: pieces.every(({ sql }, i) => sql === all[i]?.sql) ? null : 'selection' };
}

export function leavesTransactionOpen(sqls: readonly string[]): boolean {
  return isOpenAfter(sqls);
}
