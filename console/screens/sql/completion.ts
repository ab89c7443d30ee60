/** Completes the names that CodeMirror's SQL support leaves out: functions, and columns without a table name. */
import type { Completion, CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import { syntaxTree } from '@codemirror/language';
import type { Table } from '../../state/schema.ts';
import { nameSql } from '../data/literal.ts';

const WORD = /[\p{L}\p{N}_$]*$/u;
const WHOLE_WORD = /^[\p{L}\p{N}_$]*$/u;
const NOT_CODE = /String|Comment|QuotedIdentifier/;
/** What follows a dot belongs to one table, and what follows these words is a table. */
const BEFORE_OTHER_NAMES = /(?:\.|\b(?:from|join|into|update|table)\s+)$/i;
const LOOK_BACK_CHARACTERS = 40;

/** Offers the columns of the tables that the statement names, or of all tables while it names none. */
export function completeNames(
  context: CompletionContext,
  tables: readonly Table[],
  functions: readonly string[],
): CompletionResult | null {
  const { state, pos } = context;
  const { from, text } = context.matchBefore(WORD) ?? { from: pos, text: '' };
  const node = syntaxTree(state).resolveInner(pos, -1);
  const before = state.sliceDoc(Math.max(0, from - LOOK_BACK_CHARACTERS), from);
  if ((text === '' && !context.explicit) || /^\d/.test(text)) return null;
  if (NOT_CODE.test(node.name) || BEFORE_OTHER_NAMES.test(before)) return null;
  let statement = node;
  while (statement.name !== 'Statement' && statement.parent !== null) statement = statement.parent;
  const words = wordsOf(`${state.sliceDoc(statement.from, from)} ${state.sliceDoc(pos, statement.to)}`);
  const named = tables.filter(({ name }) => words.includes(wordsOf(name)));
  const columns = new Map<string, Completion>();
  for (const table of named.length > 0 ? named : tables)
    for (const { name } of table.columns)
      columns.set(name, { label: name, apply: nameSql(name), type: 'property', boost: 1 });
  const calls = functions.map((label): Completion => ({ label, type: 'function' }));
  return { from, options: [...columns.values(), ...calls], validFor: WHOLE_WORD };
}

/** Returns the words of a text in lower case, each between spaces. */
function wordsOf(text: string): string {
  return ` ${text} `.toLowerCase().replace(/[^\p{L}\p{N}_$]+/gu, ' ');
}
