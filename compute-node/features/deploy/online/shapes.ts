/**
 * The allow-list of statements that depend on one row: an UPDATE, a DELETE, and an INSERT from one table. A statement
 * must have such a shape both in its text and in the program that SQLite compiles from it.
 */
import { isSameName } from '../../../engine/sql/names.ts';
import { keywordOf } from '../../../engine/sql/syntax.ts';
import { hasName } from '../plan/sql.ts';
import type { Observation } from './observe.ts';
import {
  hasSubquery,
  type RowStatement,
  type SimpleSelect,
  type SqlTokens,
} from '../../../engine/sql/row-statements.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import type { TracedTable } from './traced-table.ts';
import { dependenciesOf, mentionsIn, NULL_VALUE } from './values.ts';

/** Each function of this file returns what keeps a statement off the list, to continue "the statement …", or null. */
type Objection = string | null;

const VOLATILE_FILTER = 'selects rows by random numbers or the clock';

export function objectionToChange(seen: Observation, table: TracedTable, rows: RowStatement): Objection {
  if (rows.assignments.some(({ column }) => table.target(column) === undefined)) return 'changes rowids';
  if (rows.verb === 'DELETE' && isDrawn(table, rows.where)) return VOLATILE_FILTER;
  if (hasSubquery(seen.tokens) && !readsOnlyOwnRow(seen, table)) return 'has a subquery';
  return objectionToReads(seen, table, rows, seen.tokens);
}

/** Returns true if the subqueries read no table, as with `json_each(tags)`. One that is random may run only once. */
function readsOnlyOwnRow(
  { tokens, scanned, readsView, isVolatile }: Observation,
  table: TracedTable,
): boolean {
  const tables = tokens.filter(
    ({ text }, at) =>
      (isSameName(text, table.name) || /^(?:sqlite|pragma)_/i.test(text)) &&
      keywordOf(tokens[at + 1]) !== '.',
  );
  return tables.length === 1 && scanned.every((other) => other === table) && !readsView && !isVolatile;
}

export function objectionToCopy(
  seen: Observation,
  { from, into }: { readonly from: TracedTable; readonly into: TracedTable },
  rows: RowStatement,
  { results, aliases, where }: SimpleSelect,
): Objection {
  if (into.inputs.size > 0) return "adds rows to a table that already has clients' rows";
  if (isSameName(from.name, into.name)) return 'copies between two tables of one name';
  const usesAlias = mentionsIn(where).some((name) => hasName(aliases, name));
  if ([where, ...(usesAlias ? results : [])].some((tokens) => isDrawn(from, tokens))) return VOLATILE_FILTER;
  if (hasSubquery(rows.query.slice(1))) return 'has a subquery';
  if (seen.aggregates) return 'aggregates rows';
  return objectionToReads(seen, from, rows, [...results.flat(), ...where]);
}

function objectionToReads(
  seen: Observation,
  table: TracedTable,
  rows: RowStatement,
  tokens: SqlTokens,
): Objection {
  if (seen.hiddenInput !== null) return seen.hiddenInput;
  if (!rows.isRowByRow || table.isVirtual || seen.scanned.some((other) => other !== table))
    return 'lets one row depend on other rows';
  const clause = seen.tokens.map(keywordOf).find((word) => word === 'INDEXED' || word === 'RETURNING');
  if (clause !== undefined) return `uses ${clause}`;
  if (!table.keepsRowids && mentionsIn(tokens).some((name) => table.isHiddenRowid(name)))
    return 'reads rowids that an earlier statement has assigned';
  return null;
}

/** With such a clause, the other rows decide what happens to a row. */
export function objectionToConflicts(table: TracedTable, rows: RowStatement): Objection {
  if (rows.resolvesConflicts) return 'has a conflict clause';
  const { conflictActions } = definitionOf(table.sql);
  return rows.verb !== 'DELETE' &&
    conflictActions.some((action) => action === 'IGNORE' || action === 'REPLACE')
    ? `writes to '${table.name}', whose definition has a conflict clause`
    : null;
}

/**
 * SQLite checks a unique value as it updates each row, so a new value can collide with another row's old one. That
 * cannot happen if the old values are NULL. If a second run would change nothing, the new values collide as well.
 */
export function mayCollideOnTheWay(
  table: TracedTable,
  { assignments }: RowStatement,
  uniqueKeys: readonly string[],
): boolean {
  return assignments.some(({ column, value }) => {
    const id = table.target(column)?.value.id ?? NULL_VALUE.id;
    const isIdempotent = value.every(
      (token, at) =>
        /^[()]$/.test(keywordOf(token)) ||
        (keywordOf(value[at + 1]) === '('
          ? /^(?:LOWER|UPPER|[LR]?TRIM)$/.test(keywordOf(token))
          : isSameName(token.text, column)),
    );
    return id !== NULL_VALUE.id && !isIdempotent && uniqueKeys.some((key) => key.includes(id));
  });
}

function isDrawn(table: TracedTable, tokens: SqlTokens): boolean {
  return dependenciesOf(table, tokens).draws.length > 0;
}
