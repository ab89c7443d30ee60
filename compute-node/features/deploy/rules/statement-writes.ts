/** Reads from a statement's text which rows it can write, for the record that green keeps (draft-writes.ts). */
import type { DraftWrite } from '../../../../src/register/deployment.ts';
import { foldName } from '../../../engine/sql/names.ts';
import { rowStatementOf } from '../../../engine/sql/row-statements.ts';
import { schemaStatementOf } from '../../../engine/sql/schema-statement.ts';
import { statementsIn, statementTokens } from '../../../engine/sql/script.ts';
import { isName, keywordOf, listAt, namesIn, splitAtCommas } from '../../../engine/sql/syntax.ts';
import type { Token } from '../../../engine/sql/tokens.ts';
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
  const tokens = statementTokens(sql);
  const names = [...new Set(namesIn(tokens).map(foldName))];
  const rows = rowStatementOf(tokens);
  if (rows === null) return schemaWriteOf(sql, names);
  const table = foldName(rows.table);
  if (rows.verb === 'DELETE') return { kind: 'delete', table, names };
  if (rows.verb === 'UPDATE')
    return { kind: 'update', table, names, columns: rows.assignments.map(({ column }) => foldName(column)) };
  const rest = tokens.slice(rows.next);
  const hasClause = rows.conflictAction !== null || rows.resolvesConflicts;
  const source = rows.hasWith || hasClause ? null : copiedBy(rest);
  if (source !== null) return { kind: 'copy', table, names, ...source };
  const readsRows = rows.hasWith || rest.some((token) => keywordOf(token) === 'FROM');
  return { kind: readsRows ? 'insert' : 'seed', table, names };
}

/** A view or a trigger writes nothing yet, but may carry a later statement to other tables. */
function schemaWriteOf(sql: string, names: readonly string[]): DraftWrite | null {
  const statement = schemaStatementOf(sql);
  if (statement === null) return null;
  const { type, query, alteration } = statement;
  const table = foldName(statement.name);
  if (alteration?.kind === 'rename-column')
    return {
      kind: 'rename',
      table,
      names: [],
      columns: [alteration.column, alteration.newName].map(foldName),
    };
  if (alteration?.kind === 'rename-table')
    return { kind: 'rename', table, names: [], other: foldName(alteration.newName) };
  if (type === 'VIEW') return { kind: 'view', table, names };
  if (type === 'TRIGGER') {
    const trigger = triggerOf(sql);
    return triggerWrite(trigger.on.name, trigger, names);
  }
  if (query === null) return null;
  const source = copiedBy(statementTokens(query));
  return source === null ? { kind: 'insert', table, names } : { kind: 'copy', table, names, ...source };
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
