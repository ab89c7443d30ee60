/**
 * Finds the calls in SQL text. A parenthesis can also follow the name of a type, a table, a view or a module.
 *
 * SQLite's authorizer cannot do this job: it reports a call only while it compiles a statement that would make the
 * call, and a trigger or a view may not compile. The tests compare the results with the functions that SQLite does call.
 */
import { foldName } from './names.ts';
import { closingOf, isName, keywordOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';

/** The lower-case names, by the index of their tokens. Keywords such as `IN` are among them. */
export interface SqlCalls {
  readonly functions: ReadonlyMap<number, string>;
  /** The table-valued functions and virtual tables that get arguments. */
  readonly tables: ReadonlyMap<number, string>;
}

/** What the text consists of at one depth of parentheses. Nothing in `declarations` is a call. */
type Part = 'declarations' | 'expressions' | 'cast' | 'tables';

const DEFINITION = /^(?:CREATE|ALTER) (?:TEMP |TEMPORARY |UNIQUE )?(TABLE|VIEW|INDEX|VIRTUAL)\b/;
/** These keywords are reserved, so no name is mistaken for one. */
const BEFORE_EXPRESSIONS = /^(?:SELECT|VALUES|WHERE|GROUP|HAVING|ORDER|LIMIT|SET|RETURNING)$/;
const BEFORE_TABLE = /^(?:FROM|JOIN|,|\()$/;

/** `sql` is one statement or one expression. */
export function callsOf(sql: string): SqlCalls {
  return callsIn(tokensOf(sql));
}

/** `tokens` are one statement or one expression. */
export function callsIn(tokens: readonly Token[]): SqlCalls {
  const calls = { functions: new Map<number, string>(), tables: new Map<number, string>() };
  const words = tokens.map(keywordOf);
  const defined = DEFINITION.exec(words.slice(0, 3).join(' '))?.[1];
  if (defined === 'VIRTUAL') return calls;
  const columnsAt = defined === 'TABLE' && words[0] === 'CREATE' ? words.indexOf('(') : -1;
  const outer: Part[] = [];
  let part: Part = defined === undefined ? 'expressions' : 'declarations';
  for (const [at, token] of tokens.entries()) {
    const [before = '', word = ''] = [words[at - 1], words[at]];
    const beginsTable: boolean = part === 'tables' && BEFORE_TABLE.test(before);
    if (word === '(') {
      outer.push(part);
      if (!beginsTable && !(at === columnsAt && part === 'declarations'))
        part = before === 'CAST' ? 'cast' : 'expressions';
    } else if (word === ')') part = outer.pop() ?? 'expressions';
    else if (word === 'INTO' || (word === 'AS' && part === 'cast')) part = 'declarations';
    else if (word === 'FROM' && before !== 'DISTINCT') part = 'tables';
    // In a table's definition, SET is the action of a foreign key.
    else if (BEFORE_EXPRESSIONS.test(word) && !(word === 'SET' && defined === 'TABLE')) part = 'expressions';
    else if (
      part !== 'declarations' &&
      isName(token) &&
      words[at + 1] === '(' &&
      !isCommonTable(tokens, at)
    ) {
      const isTable = beginsTable || before === 'IN' || before === '.';
      calls[isTable ? 'tables' : 'functions'].set(at, foldName(token.text));
    }
  }
  return calls;
}

/** Recognizes `name (columns) AS (…)` in a WITH clause. */
function isCommonTable(tokens: readonly Token[], at: number): boolean {
  const next = closingOf(tokens, at + 1) + 1;
  const words = tokens.slice(next, next + 4).map(keywordOf);
  return /^AS (?:NOT )?(?:MATERIALIZED )?\(/.test(words.join(' '));
}
