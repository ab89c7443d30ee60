/** Reads from a statement's text which rows it can write, for the record that green keeps (draft-writes.ts). */
import type { DraftWrite } from '../../../../src/register/deployment.ts';
import { foldName } from '../../../engine/sql/names.ts';
import { objectChangeOf } from '../../../engine/sql/object-change.ts';
import { statementsIn } from '../../../engine/sql/script.ts';
import {
  isName,
  keywordOf,
  listAt,
  namesIn,
  outsideParentheses,
  splitAtCommas,
} from '../../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../../engine/sql/tokens.ts';
import { type TriggerDefinition, triggerOf } from '../../../engine/sql/trigger-definition.ts';
import { verbOf } from '../../../engine/sql/words.ts';

/** The record shares the mode with the rules. Beyond this size, it only says that anything may have been written. */
const MAX_RECORD_CHARS = 96_000;
const OVERFLOW: DraftWrite = { kind: 'unknown', table: '', names: [] };

/** Returns the record with the statements of these scripts, or `record` itself if they add nothing. */
export function withWrites(record: readonly DraftWrite[], scripts: readonly string[]): readonly DraftWrite[] {
  if (record[0]?.kind === 'unknown') return record;
  const next = [...record];
  // After a rename, the same text is about another table.
  const seen = new Set(
    next.slice(next.findLastIndex(({ kind }) => kind === 'rename' || kind === 'copy') + 1).map(textOf),
  );
  for (const { sql } of scripts.flatMap((script) => [...statementsIn(script)])) {
    const write = writeOf(sql);
    if (write === null || seen.has(textOf(write))) continue;
    if (write.kind === 'rename' || write.kind === 'copy') seen.clear();
    else seen.add(textOf(write));
    next.push(write);
  }
  if (next.length === record.length) return record;
  return JSON.stringify(next).length > MAX_RECORD_CHARS ? [OVERFLOW] : next;
}

export function triggerWrite(
  table: string,
  { event, statements }: TriggerDefinition,
  names: readonly string[] = [],
): DraftWrite {
  const written = statements.flatMap((statement) => statement.written ?? []).map(foldName);
  return { kind: 'trigger', table: foldName(table), names, other: event.toLowerCase(), written };
}

function textOf(write: DraftWrite): string {
  return JSON.stringify(write);
}

function nameOf(token: Token | undefined): string {
  return foldName(token?.text ?? '');
}

function writeOf(sql: string): DraftWrite | null {
  const verb = verbOf(sql);
  if (!/^(?:INSERT|REPLACE|UPDATE|DELETE|CREATE|ALTER)$/.test(verb)) return null;
  const tokens = tokensOf(sql);
  const names = [...new Set(namesIn(tokens).map(foldName))];
  if (verb === 'CREATE' || verb === 'ALTER') return schemaWriteOf(sql, tokens, names);
  const outside = outsideParentheses(tokens);
  const words = outside.map(keywordOf);
  const start = words.indexOf(verb);
  let at = start + (verb === 'UPDATE' ? 1 : 2) + (words[start + 1] === 'OR' ? 2 : 0);
  if (words[at + 1] === '.') at += 2;
  const table = nameOf(outside[at]);
  if (verb === 'DELETE') return { kind: 'delete', table, names };
  const rest = tokens.slice(tokens.indexOf(outside[at] as Token) + 1);
  if (verb === 'UPDATE') return { kind: 'update', table, names, columns: assignedIn(rest) };
  const hasClause = verb === 'REPLACE' || words[start + 1] === 'OR' || words.includes('CONFLICT');
  const source = start === 0 && !hasClause ? copiedBy(rest) : null;
  if (source !== null) return { kind: 'copy', table, names, ...source };
  return {
    kind: rest.some((token) => keywordOf(token) === 'FROM') || start > 0 ? 'insert' : 'seed',
    table,
    names,
  };
}

/** A view or a trigger writes nothing yet, but may carry a later statement to other tables. */
function schemaWriteOf(sql: string, tokens: readonly Token[], names: readonly string[]): DraftWrite | null {
  const change = objectChangeOf(sql);
  if (change === null) {
    const words = tokens.map(keywordOf);
    const at = words.indexOf('RENAME');
    if (words[0] !== 'ALTER' || at < 0 || words.at(-2) !== 'TO') return null;
    const columns = [nameOf(tokens.at(-3)), nameOf(tokens.at(-1))];
    return { kind: 'rename', table: nameOf(tokens[at - 1]), names: [], columns };
  }
  const table = foldName(change.name);
  if (change.newName !== null) return { kind: 'rename', table, names: [], other: foldName(change.newName) };
  if (change.type === 'VIEW') return { kind: 'view', table, names };
  if (change.type === 'TRIGGER') {
    const on = tokens.findIndex((token) => keywordOf(token) === 'ON');
    return triggerWrite(
      nameOf(tokens[on + (keywordOf(tokens[on + 2]) === '.' ? 3 : 1)]),
      triggerOf(sql),
      names,
    );
  }
  if (change.query === null) return null;
  const source = copiedBy(tokensOf(change.query));
  return source === null ? { kind: 'insert', table, names } : { kind: 'copy', table, names, ...source };
}

/** Returns the columns that an UPDATE sets. `tokens` follow the table's name. */
function assignedIn(tokens: readonly Token[]): readonly string[] {
  const items = splitAtCommas(tokens.slice(tokens.findIndex((token) => keywordOf(token) === 'SET') + 1));
  return items.flatMap((item) => {
    const equals = item.findIndex((token) => keywordOf(token) === '=');
    return equals < 0 ? [] : item.slice(0, equals).filter(isName).map(nameOf);
  });
}

/** Recognizes `[(a, b)] SELECT a, c FROM TABLE` and `SELECT * FROM TABLE`, which keep every row and value. */
function copiedBy(tokens: readonly Token[]): Pick<DraftWrite, 'other' | 'columns'> | null {
  const list = keywordOf(tokens[0]) === '(' ? listAt(tokens, 0) : null;
  const [select, ...rest] = tokens.slice(list?.next ?? 0);
  const from = rest.findIndex((token) => keywordOf(token) === 'FROM');
  const [items, source] = [splitAtCommas(rest.slice(0, from)), rest.slice(from + 1)];
  const isPlain = (item: readonly Token[]): boolean =>
    (item.length === 1 || (item.length === 3 && keywordOf(item[1]) === '.')) &&
    (isName(item.at(-1)) || keywordOf(item.at(-1)) === '*');
  if (keywordOf(select) !== 'SELECT' || from < 0 || ![...items, source].every(isPlain)) return null;
  const read = items.map((item) => (item.at(-1)?.kind === 'string' ? '' : nameOf(item.at(-1))));
  if (list === null && (read.includes('') || read.includes('null'))) return null;
  const written = read.includes('*') ? [] : (list?.items ?? []).map(([name]) => nameOf(name));
  return { other: nameOf(source.at(-1)), columns: written.filter((name, at) => name !== read[at]) };
}
