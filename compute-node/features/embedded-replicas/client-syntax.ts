/**
 * Finds schema objects that SQLite 3.45, which embedded replicas run, cannot parse. A replica that received
 * one could neither read its file nor sync again, even after the object was dropped.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { callsIn } from '../../engine/sql/calls.ts';
import { foldName, quoted } from '../../engine/sql/names.ts';
import { isName, listAt } from '../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../engine/sql/tokens.ts';
import { type ReplicatedDefinition, findTooDeep } from './deep-nesting.ts';

const MAX_ARGUMENTS = 127;
/** A gRPC message is cut after 300 characters. */
const MAX_NAME_CHARS = 64;
/** The functions that take any number of arguments. */
const VARIADIC = /^(?:char|coalesce|concat|concat_ws|format|ii?f|max|min|printf|jsonb?_\w+)$/;
/** libSQL replaces these with functions that it does not declare to be deterministic. */
const UNSTABLE =
  /^(?:a?(?:sin|cos|tan)h?|atan2|ceil(?:ing)?|degrees|exp|floor|ln|log(?:10)?|pi|power|radians|reverse|sign|sqrt)$/;
/** After one of these words, a name with parentheses is a table with its columns. */
const BEFORE_NAMES: ReadonlySet<string> = new Set(['table', 'view', 'on', 'into', 'references']);

/** An open parenthesis. */
interface Group {
  /** The function that it calls, in lower case, or null. */
  readonly callee: string | null;
  /** True where SQLite checks function calls while it loads the schema. */
  readonly isResolved: boolean;
  /** True where it accepts only deterministic ones: in an index or a generated column. */
  readonly isComputed: boolean;
  items: number;
}

/** Returns the error for a sync of this schema, or null if replicas can read it. */
export async function refusalOf(schema: readonly ReplicatedDefinition[]): Promise<TidemarkError | null> {
  for (const object of schema) {
    const syntax = newerSyntaxIn(object);
    if (syntax !== null) return refusal(object, syntax);
  }
  const deep = await findTooDeep(schema);
  return deep === undefined ? null : refusal(deep, 'too many nested expressions or queries');
}

function refusal({ type, name }: ReplicatedDefinition, syntax: string): TidemarkError {
  return new TidemarkError(
    'UNSUPPORTED',
    `an embedded replica runs SQLite 3.45, which cannot read the ${type} ${quoted(name.slice(0, MAX_NAME_CHARS))}: it has ${syntax}`,
    { nextStep: 'Rewrite or drop it through an ordinary client, then sync again.' },
  );
}

function newerSyntaxIn({ type, sql }: ReplicatedDefinition): string | null {
  const tokens = tokensOf(sql);
  /** Keywords, names without quotes and symbols, in lower case. */
  const words = tokens.map(({ kind, text }) => (kind === 'word' || kind === 'symbol' ? foldName(text) : ''));
  for (const [i, token] of tokens.entries()) {
    if (token.kind === 'number' && token.text.includes('_')) return 'an underscore in a number';
    if (words[i] === 'raise' && words[i + 1] === '(' && words[i + 3] === ',') {
      if (!isName(tokens[i + 4]) || words[i + 4] === 'null' || words[i + 5] !== ')')
        return 'an expression in RAISE';
    }
    if (type === 'trigger' && words[i] === 'as' && followsTarget(words, i))
      return 'an alias for the table that a trigger changes';
  }
  // The arguments of a virtual table are not parsed.
  return words[1] === 'virtual' ? null : newerCallIn(type, tokens, words);
}

/** Returns true if the token before `at` names the table of an INSERT, UPDATE or DELETE. */
function followsTarget(words: readonly string[], at: number): boolean {
  const [first, second, third] = [words[at - 4], words[at - 3], words[at - 2]];
  if (third === 'update' || third === 'into') return true;
  return (second === 'delete' && third === 'from') || (first === 'update' && second === 'or');
}

function newerCallIn(type: string, tokens: readonly Token[], words: readonly string[]): string | null {
  const isResolved = type === 'table' || type === 'index';
  const groups: Group[] = [{ callee: null, isResolved, isComputed: type === 'index', items: 0 }];
  const { functions } = callsIn(tokens);
  for (const [i, word] of words.entries()) {
    const group = groups.at(-1) as Group;
    if (word === ',') group.items += 1;
    else if (word === '(') {
      const before = words[i - 1] ?? '';
      const callee = functions.get(i - 1) ?? '';
      if (group.isComputed && UNSTABLE.test(callee)) return `${callee}(), which libSQL does not allow there`;
      if (group.isResolved && callee === 'log' && listAt(tokens, i).items.length > 1)
        return 'log() with two arguments';
      groups.push({
        callee: calleeAt(tokens, words, i - 1),
        isResolved: group.isResolved && before !== 'default',
        isComputed: group.isComputed || (type === 'table' && groups.length === 2 && before === 'as'),
        items: 1,
      });
    } else if (word === ')' && groups.length > 1) {
      groups.pop();
      if (group.callee === 'iif' && group.isResolved && group.items !== 3)
        return 'iif() without three arguments';
      if (group.callee !== null && group.items > MAX_ARGUMENTS)
        return `a function call with more than ${MAX_ARGUMENTS} arguments`;
    }
  }
  return null;
}

/** Returns the name at `at` if the parenthesis after it certainly holds a function's arguments. */
function calleeAt(tokens: readonly Token[], words: readonly string[], at: number): string | null {
  const token = tokens[at];
  const name = isName(token) ? foldName(token.text) : '';
  return VARIADIC.test(name) && !BEFORE_NAMES.has(words[at - 1] ?? '') ? name : null;
}
