/**
 * Refuses a statement whose result would differ from the volume's because of how DuckDB converts and compares values
 * (docs/reference/analytics-sql.md). It is refused only if the copy has a value that shows the difference.
 */
import { foldName, quoted } from '../../../compute-node/engine/sql/names.ts';
import { closingOf, keywordOf, textOf } from '../../../compute-node/engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { numberMemberOf, type PlanOperator, plansOf } from './bound-plan.ts';
import { typeOf } from './column-types.ts';
import { type TableLayout, visibleName } from './copied-table.ts';
import { type Search, searchesOf } from './counterexamples.ts';
import type { DuckSession } from './duckdb.ts';
import { valueUsesOf } from './value-uses.ts';

/** Throws UNSUPPORTED, with advice. */
export async function checkStatement(
  session: DuckSession,
  sql: string,
  tables: readonly TableLayout[],
): Promise<void> {
  const plans = await plansOf(session, sql);
  if (plans === null) return refuseUnchecked(sql, tables);
  const searches = valueUsesOf(plans, sql, tables).flatMap(searchesOf);
  for (const search of new Map(searches.map((each) => [each.sql, each])).values()) {
    const values = await session.firstRow(search.sql);
    if (values.length > 0) throw refusal(search, values.map(String));
  }
  for (const plan of plans) await refuseRoundedSums(session, sql, plan);
}

function refusal({ use, sources, collation }: Search, [first, second]: readonly string[]): TidemarkError {
  const columns = sources.flatMap(({ column, type }) => (column === null ? [] : [{ ...column, type }]));
  const names = [...new Set(columns.map(({ table, name }) => `${quoted(table)}.${quoted(name)}`))];
  const place = names.length === 0 ? '' : ` (in ${names.join(' and ')})`;
  const refuse = (problem: string, nextStep: string): TidemarkError =>
    new TidemarkError('UNSUPPORTED', `the result could differ from the volume's: DuckDB would ${problem}`, {
      nextStep,
    });
  const name = visibleName(columns[0]?.name ?? 'x');
  if (use.kind === 'time')
    return refuse(
      `ignore the offset of ${first}${place}`,
      `Write ${name}::TIMESTAMPTZ, which gives UTC as SQLite does, or left(${name}, 19)::TIMESTAMP for the local time.`,
    );
  if (use.kind === 'null' && use.union === null)
    return refuse(
      `take a NULL in a row value for a value${place}`,
      'Compare the columns one by one, as in a = x AND b = y.',
    );
  if (first === second)
    return refuse(
      `write an integer beside reals with '.0', so that it differs from ${first}`,
      'Compare the numbers instead of their text.',
    );
  const problem = {
    comparison: `not compare ${first} with ${second} as SQLite does${place}`,
    merge: `change ${first} to fit the type of other values${place}`,
    null: `take a NULL for a value where it meets a mixed column${place}`,
  }[use.kind];
  const mixed = columns.find(({ type }) => type.id === 'UNION');
  if (mixed !== undefined) {
    const column = visibleName(mixed.name);
    const member = numberMemberOf(mixed.type)?.id === 'STRUCT' ? 'number.approximate' : 'number';
    return refuse(
      problem,
      `${column} holds mixed types. Select one of them: ${column}.${member} is NULL for the other values, and WHERE ${column}.text IS NOT NULL finds the rows with text.`,
    );
  }
  if (collation !== null)
    return refuse(
      problem,
      `The volume uses the collation ${collation} here. Write ${collation === 'RTRIM' ? 'rtrim' : 'lower'}(…) around each value, or add COLLATE C to compare bytes.`,
    );
  return refuse(
    problem,
    "Give the values one type: write a number without quotes and a blob as x'00ff', or convert with …::DOUBLE, …::BIGINT or, for text, concat(…).",
  );
}

function refuseUnchecked(sql: string, tables: readonly TableLayout[]): void {
  const words = new Set(tokensOf(sql).map(({ text }) => foldName(text)));
  const names = tables
    .filter(({ name }) => words.has(foldName(name)))
    .flatMap(({ columns }) => columns)
    .filter(
      (column) =>
        words.has(foldName(column.name)) && (typeOf(column) === 'UNION' || column.collation !== 'BINARY'),
    )
    .map(({ name }) => quoted(name));
  if (names.length === 0) return;
  throw new TidemarkError(
    'UNSUPPORTED',
    `the statement cannot be checked against SQLite's rules, and uses columns with mixed types or a collation: ${names.join(', ')}`,
    {
      nextStep:
        'Convert them first, as in CREATE TEMP VIEW plain AS SELECT lower(x) AS y FROM …, and use that view.',
    },
  );
}

/** Parquet has no integers of 128 bits, which is the type of a sum of integers. DuckDB writes them as DOUBLE. */
async function refuseRoundedSums(
  session: DuckSession,
  sql: string,
  { function_name, function_data, expected_types = [] }: PlanOperator,
): Promise<void> {
  if (function_name !== 'parquet') return;
  const tokens = tokensOf(sql);
  const end = keywordOf(tokens[1]) === '(' ? closingOf(tokens, 1) + 1 : tokens.findIndex(endsTableName);
  for (const [index, { id }] of expected_types.entries()) {
    if (!id.endsWith('HUGEINT')) continue;
    const name = quoted(function_data?.column_names?.[index] ?? '');
    const [value] = await session.firstRow(
      `SELECT ${name}::VARCHAR FROM ${textOf(sql, tokens.slice(1, end))} WHERE abs(${name}) > ${2 ** 53} LIMIT 1`,
    );
    if (value === undefined) continue;
    throw new TidemarkError('UNSUPPORTED', `the Parquet file would round ${String(value)} in ${name}`, {
      nextStep: 'Add ::BIGINT to that sum, or ::DECIMAL(38) if it is larger.',
    });
  }
}

function endsTableName(token: Token): boolean {
  return ['(', 'TO'].includes(keywordOf(token));
}
