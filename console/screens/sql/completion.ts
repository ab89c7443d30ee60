/** Completes the names that CodeMirror's SQL support leaves out: functions, and columns whose table it does not find. */
import type { Completion, CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import type { SQLNamespace } from '@codemirror/lang-sql';
import { syntaxTree } from '@codemirror/language';
import { isSameName } from '../../../compute-node/engine/sql/names.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import type { Table } from '../../state/schema.ts';
import { nameSql } from '../data/literal.ts';

const WORD = /[\p{L}\p{N}_$]*$/u;
const WHOLE_WORD = /^[\p{L}\p{N}_$]*$/u;
const NOT_CODE = /String|Comment|QuotedIdentifier/;
const BEFORE_TABLES = /\b(?:from|join|into|update|table)\s+$/i;
const LOOK_BACK_CHARACTERS = 40;

/** Describes the tables for CodeMirror, which would not quote a name that is a keyword. */
export function namespaceOf(tables: readonly Table[]): SQLNamespace {
  return Object.fromEntries(
    tables.map(({ name, columns }) => [
      name.replaceAll('.', '\\.'),
      { self: { label: name, apply: nameSql(name), type: 'type' }, children: columns.map(columnCompletion) },
    ]),
  );
}

/** CodeMirror lists equal completions of several sources once. */
function columnCompletion({ name }: { readonly name: string }): Completion {
  return { label: name, apply: nameSql(name), type: 'property', boost: 1 };
}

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
  const isQualified = before.endsWith('.');
  if ((text === '' && !context.explicit && !isQualified) || /^\d/.test(text)) return null;
  if (NOT_CODE.test(node.name) || BEFORE_TABLES.test(before)) return null;
  let statement = node;
  while (statement.name !== 'Statement' && statement.parent !== null) statement = statement.parent;
  if (isQualified) {
    const qualifier = tokensOf(state.sliceDoc(statement.from, from)).at(-2)?.text ?? '';
    const table = tableCalled(qualifier, state.sliceDoc(statement.from, statement.to), tables);
    return table === undefined
      ? null
      : { from, options: table.columns.map(columnCompletion), validFor: WHOLE_WORD };
  }
  const words = wordsOf(`${state.sliceDoc(statement.from, from)} ${state.sliceDoc(pos, statement.to)}`);
  const named = tables.filter(({ name }) => words.includes(wordsOf(name)));
  const columns = new Map<string, Completion>();
  for (const table of named.length > 0 ? named : tables)
    for (const column of table.columns) columns.set(column.name, columnCompletion(column));
  const calls = functions.map((label): Completion => ({ label, type: 'function' }));
  return { from, options: [...columns.values(), ...calls], validFor: WHOLE_WORD };
}

/** Finds a table by the alias that `statement` gives it, or by its name. Neither depends on case. */
function tableCalled(qualifier: string, statement: string, tables: readonly Table[]): Table | undefined {
  const words = tokensOf(statement).flatMap(({ text }) => (/^as$/i.test(text) ? [] : text));
  const aliased = words.filter((_, i) => isSameName(words[i + 1] ?? '', qualifier) && words[i + 2] !== '.');
  return [...aliased, qualifier].flatMap((word) => tables.filter(({ name }) => isSameName(name, word)))[0];
}

/** Returns the words of a text in lower case, each between spaces. */
function wordsOf(text: string): string {
  return ` ${text} `.toLowerCase().replace(/[^\p{L}\p{N}_$]+/gu, ' ');
}
