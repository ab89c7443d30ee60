/** Finds the statements and transactions of a text, and what a run takes out of it. */
import { SqlSplitter, UNICODE_SPACES } from '../../../cli/shell/splitter.ts';
import { isQuery } from '../../../compute-node/engine/sql/text.ts';
import {
  transactionEffect,
  transactionStatementOf,
} from '../../../compute-node/engine/sql/transaction-statement.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { skipBlank } from '../../../compute-node/engine/sql/words.ts';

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
  return sqls.flatMap((whole) => {
    // A comment before a statement is not part of it.
    const blank = skipBlank(whole);
    const from = Math.max(at, plain.indexOf(whole.replace(UNICODE_SPACES, ' '), at)) + blank;
    const sql = whole.slice(blank);
    at = from + sql.length;
    return sql === '' ? [] : { sql, from, to: at };
  });
}

/** A transaction, or one statement outside any. It has the indexes of its first and last statement. */
export interface Unit {
  readonly first: number;
  readonly last: number;
  readonly isOpen: boolean;
  /** The statements that a ROLLBACK or a ROLLBACK TO takes back. */
  readonly undone: ReadonlySet<number>;
}

export function unitsOf(pieces: readonly Piece[]): readonly Unit[] {
  const units: Unit[] = [];
  /** The open savepoints. A null name stands for BEGIN. */
  const open: { readonly name: string | null; readonly at: number }[] = [];
  let [first, undone] = [0, new Set<number>()];
  for (const [at, { sql }] of pieces.entries()) {
    const { effect, name } = transactionStatementOf(sql);
    const named = open.findLastIndex((savepoint) => savepoint.name === name);
    const target = effect === 'rollback' ? open[0] : effect === 'rollback-to' ? open[named] : undefined;
    for (let i = target?.at ?? at; i < at; i++) undone.add(i);
    if (effect === 'begin' && open.length === 0) open.push({ name: null, at });
    else if (effect === 'savepoint') open.push({ name, at });
    else if (effect === 'commit' || effect === 'rollback') open.length = 0;
    else if (effect === 'release' && named >= 0) open.length = named;
    else if (effect === 'rollback-to' && named >= 0) open.length = named + 1;
    if (open.length > 0 && at < pieces.length - 1) continue;
    units.push({ first, last: at, isOpen: open.length > 0, undone });
    [first, undone] = [at + 1, new Set()];
  }
  return units;
}

export function leavesTransactionOpen(sqls: readonly string[]): boolean {
  return unitsOf(sqls.map((sql) => ({ sql, from: 0, to: 0 }))).some(({ isOpen }) => isOpen);
}

/** Returns the statement that the cursor is in or beside. A write must be on the cursor's line, or have just been typed. */
export function statementAt(text: string, at: number, pieces = statementsIn(text)): Piece | null {
  const before = pieces.findLast(({ from }) => from < at);
  const after = pieces.find(({ from }) => from >= at);
  // A statement without a semicolon includes the comments after it.
  const end = before === undefined ? 0 : before.from + (tokensOf(before.sql).at(-1)?.end ?? 0);
  const isJustTyped = after === undefined && /^.*\n[^\S\n]*$/.test(text.slice(end));
  if (before !== undefined && (isJustTyped || (at <= end && at !== after?.from))) return before;
  const onLine = [
    ...(before === undefined || text.slice(end, at).includes('\n') ? [] : [before]),
    ...(after === undefined || text.slice(at, after.from).includes('\n') ? [] : [after]),
  ];
  if (onLine.length === 1) return onLine[0]!;
  const near = onLine.length === 0 ? [before ?? after] : onLine;
  return near.find((piece) => piece !== undefined && isQuery(piece.sql)) ?? null;
}

/** The statements that a run takes out of a text. */
export interface Choice {
  readonly pieces: readonly Piece[];
  /** Says which they are, such as "statement 2 of 3". It is null if they are the whole text. */
  readonly part: string | null;
  /** Set if they must not run yet, because the user may not have meant all of them, or any. */
  readonly doubt?: 'between-statements' | 'in-transaction';
}

/** Chooses what is selected, or else the statement at the cursor. */
export function choose(text: string, { from, to }: { readonly from: number; readonly to: number }): Choice {
  const all = statementsIn(text);
  if (from === to) return chooseAt(text, from, all);
  const pieces = statementsIn(text.slice(from, to)).map((piece) => ({
    sql: piece.sql,
    from: piece.from + from,
    to: piece.to + from,
  }));
  if (pieces.length < all.length)
    return { pieces, part: `selection (${pieces.length} of ${all.length} statements)` };
  return { pieces, part: pieces.every(({ sql }, i) => sql === all[i]?.sql) ? null : 'selection' };
}

function chooseAt(text: string, at: number, all: readonly Piece[]): Choice {
  if (all.length === 0) return { pieces: all, part: null };
  const piece = statementAt(text, at, all);
  if (piece === null) return { pieces: [], part: 'statement', doubt: 'between-statements' };
  if (all.length === 1) return { pieces: all, part: null };
  const index = all.indexOf(piece);
  const { first, last, isOpen } = unitsOf(all).find((unit) => index <= unit.last)!;
  if (first === last || isQuery(piece.sql))
    return { pieces: [piece], part: `statement ${index + 1} of ${all.length}` };
  // On its own, a write would commit, whatever the rest of its transaction does.
  const pieces = all.slice(first, last + 1);
  if (!isOpen && transactionEffect(all[last]!.sql) !== 'rollback')
    return { pieces, part: 'transaction', doubt: 'in-transaction' };
  const isWhole = pieces.length === all.length;
  return { pieces, part: isWhole ? null : `statements ${first + 1}–${last + 1} of ${all.length}` };
}

/** Returns what to append to `text`, so that `sql` follows as a statement of its own. */
export function addition(text: string, sql: string): string {
  if (text.trim() === '') return sql;
  const hasEnded = statementsIn(`${text}\nSELECT`).at(-1)?.sql === 'SELECT';
  return `${hasEnded ? '' : '\n;'}${hasEnded && text.endsWith('\n') ? '' : '\n'}\n${sql}`;
}
