/** Reads which table, view or trigger a statement creates, renames or drops. */
import { foldName } from './names.ts';
import { keywordOf, textOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';
import { firstWords } from './words.ts';

const HEAD = /^(CREATE|ALTER|DROP) (TEMP |TEMPORARY )?(?:VIRTUAL )?(TABLE|VIEW|TRIGGER)\b/;

export interface ObjectChange {
  readonly verb: 'CREATE' | 'ALTER' | 'DROP';
  readonly type: 'TABLE' | 'VIEW' | 'TRIGGER';
  /** In lower case, or null if the statement names none. CREATE TEMP names `temp`. */
  readonly schema: string | null;
  readonly name: string;
  /** The name after RENAME TO. */
  readonly newName: string | null;
  /** The query after AS. */
  readonly query: string | null;
  /** The table of a new trigger, after its schema if the statement names one. */
  readonly table: readonly string[] | null;
}

/** Returns null for any other statement. */
export function objectChangeOf(sql: string): ObjectChange | null {
  const [head, verb, temporary, type] = HEAD.exec(firstWords(sql, 3).join(' ')) ?? [];
  if (head === undefined) return null;
  const tokens = tokensOf(sql).filter(({ kind }) => kind !== 'semicolon');
  let at = head.split(' ').length;
  if (keywordOf(tokens[at]) === 'IF') at += verb === 'CREATE' ? 3 : 2;
  const isQualified = keywordOf(tokens[at + 1]) === '.';
  const schema = isQualified ? foldName(tokens[at]?.text ?? '') : temporary === undefined ? null : 'temp';
  const [name, next, ...rest] = tokens.slice(isQualified ? at + 2 : at);
  const isRename = keywordOf(next) === 'RENAME' && keywordOf(rest[0]) === 'TO';
  if (name === undefined || (verb === 'ALTER' && !isRename)) return null;
  return {
    verb: verb as ObjectChange['verb'],
    type: type as ObjectChange['type'],
    schema,
    name: name.text,
    newName: isRename ? (rest[1]?.text ?? '') : null,
    query: keywordOf(next) === 'AS' ? textOf(sql, rest) : null,
    table: verb === 'CREATE' && type === 'TRIGGER' ? nameAfterOn(rest) : null,
  };
}

function nameAfterOn(tokens: readonly Token[]): readonly string[] {
  const [first, dot, second] = tokens.slice(tokens.findIndex((token) => keywordOf(token) === 'ON') + 1);
  return (keywordOf(dot) === '.' ? [first, second] : [first]).map((token) => token?.text ?? '');
}
