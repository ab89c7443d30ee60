/** The tools that run SQL. */
import { untypedToJson, type ValueJson, valueToJson } from '../../../compute-node/features/diff/json.ts';
import {
  query,
  type SqlClient,
  type SqlStatement,
  StatementError,
} from '../../../compute-node/sql-client/sql-client.ts';
import { listTables } from '../../../compute-node/sql-client/tables.ts';
import type { BatchEvent, Column, SqlError, SqlValue } from '../../../compute-node/engine/api.ts';
import { statementsIn } from '../../../compute-node/engine/sql/script.ts';
import { affinityOf } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';
import { lossesOf, NO_STATE, stateAfter } from '../../../compute-node/session/connection-state.ts';
import { type OwnQuery, settingOn } from '../../../compute-node/session/own-query.ts';
import { NO_SETTINGS } from '../../../compute-node/session/pragma-settings.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { FILL_IN, hasShortenedList, missingValues, planQuery } from './plan-query.ts';
import { PLACE, type Place, type ToolCall, textParameter, tool } from './tool.ts';

/** Tables and views come first, so that a cut leaves out indexes and triggers before them. */
const SCHEMA = `
  SELECT type, name, sql FROM sqlite_schema
   WHERE sql IS NOT NULL AND (?1 IS NULL OR tbl_name = ?1 COLLATE NOCASE)
     AND tbl_name NOT IN (SELECT value FROM json_each(?2))
   ORDER BY type NOT IN ('table', 'view'), tbl_name, name`;
/** These statements follow a script. The first fails if the script has left a transaction open. */
const REQUIRE_AUTOCOMMIT = ['BEGIN', 'COMMIT'];
const EARLIER_STATEMENTS =
  'The statements before it stay in effect, except those of an unfinished transaction, which was rolled back.';

export const SQL_TOOLS = {
  describe_schema: tool<Place & { readonly table?: string }>({
    description: 'Returns the CREATE statements of the tables, views, indexes and triggers of a volume.',
    parameters: { ...PLACE, table: textParameter('Only this table or view, with its indexes and triggers.') },
    effect: 'reads',
    run: async ({ table = null, ...place }, call) => {
      const result = await readRows((client) => schemaQuery(client, table), place, call);
      if (table === null || result.rows?.length !== 0 || call.budget.cut !== false) return result;
      throw badRequest(`there is no table or view '${table}'`, {
        nextStep: 'Call describe_schema without "table" to list them.',
      });
    },
  }),
  query: tool<Place & { readonly sql: string }>({
    description:
      'Runs one SQLite statement that only reads, on a volume as it is now or as it was at a past time. ' +
      'A blob is returned as {"blob": BASE64}, an integer beyond 2^53 as {"integer": DIGITS}, and a whole real ' +
      'outside a REAL column as {"real": "5.0"}.',
    parameters: { sql: textParameter('One statement, such as a SELECT.'), ...PLACE },
    required: ['sql'],
    effect: 'reads',
    run: ({ sql, ...place }, call) => readRows(() => ({ sql }), place, call),
  }),
  explain: tool<Place & { readonly sql: string }>({
    description: 'Returns the query plan of a SELECT, INSERT, UPDATE or DELETE, without running it.',
    parameters: {
      sql: textParameter(
        'One statement, without EXPLAIN. A parameter counts as NULL, which can change the plan: write typical values.',
      ),
      ...PLACE,
    },
    required: ['sql'],
    effect: 'reads',
    run: ({ sql, ...place }, call) => explain(sql, place, call),
  }),
  execute: tool<{ readonly volume: string; readonly sql: string }>({
    description:
      'Runs SQLite statements that change rows or the schema, on a clone from create_clone or another volume that ' +
      'list_volumes marks as writable. They run in order until one fails, and each commits on its own unless it is ' +
      'between BEGIN and COMMIT. Transactions, temporary tables and PRAGMA settings end with the call. ' +
      '"rowsChanged" also counts changes that the script itself rolled back.',
    parameters: {
      volume: textParameter('The name of the volume to change.'),
      sql: textParameter('One or more statements, separated by semicolons.'),
    },
    required: ['volume', 'sql'],
    effect: 'changes',
    run: ({ volume, sql }, call) => runScript(volume, sql, call),
  }),
};

/** The tables that a virtual table owns are left out, unless `table` names one. */
async function schemaQuery(client: SqlClient, table: string | null): Promise<SqlStatement> {
  const hidden = table === null ? (await listTables(client)).filter(({ kind }) => kind === 'shadow') : [];
  return { sql: SCHEMA, args: [table, JSON.stringify(hidden.map(({ name }) => name))] };
}

/** A pattern does not record the width of an inserted row, so SQLite's refusal of the first attempt supplies it. */
async function explain(sql: string, place: Place, call: ToolCall, extraValues = 0): Promise<object> {
  try {
    return await readRows(() => planQuery(sql, extraValues), place, call);
  } catch (error) {
    if (!(error instanceof StatementError) || !hasShortenedList(sql)) throw error;
    const missing = missingValues(error.message);
    if (missing > 0 && extraValues === 0) return explain(sql, place, call, missing);
    throw new StatementError({ ...error.error, nextStep: error.error.nextStep ?? FILL_IN }, '');
  }
}

/** Runs one statement with the role `read`, and stops it at the first row that does not fit. */
async function readRows(
  statementFor: (client: SqlClient) => SqlStatement | Promise<SqlStatement>,
  { volume, at }: Place,
  call: ToolCall,
): Promise<{ readonly rows?: readonly unknown[] }> {
  const { sandbox, budget, signal } = call;
  const results: object[] = [];
  let rows: unknown[] | null = null;
  let toJson = rowWriter([]);
  const isFull = new Error('the result is full');
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-error')
      throw failure(
        event.error,
        'This tool only reads. To try a change, call create_clone and then execute.',
      );
    if (event.kind === 'step-begin') {
      rows = budget.addTable(results, { columns: event.columns.map(({ name }) => name) });
      toJson = rowWriter(event.columns);
    }
    if (event.kind !== 'rows') return;
    for (const row of event.rows) if (rows === null || !budget.add(rows, toJson(row))) throw isFull;
  };
  try {
    await sandbox.read(volume ?? sandbox.defaultVolume, at, signal, async (client) =>
      client.run([await statementFor(client)], onEvent),
    );
  } catch (error) {
    if (error !== isFull) throw error;
  }
  return results[0] ?? {};
}

/** Runs every statement to its end, even if its rows do not fit, because stopping it would undo its changes. */
async function runScript(
  volume: string,
  script: string,
  { sandbox, budget, signal }: ToolCall,
): Promise<object> {
  const statements = [...statementsIn(script)].map(({ sql }) => sql);
  const read: OwnQuery = (sql) => sandbox.read(volume, undefined, signal, (client) => query(client, sql));
  const enforcesForeignKeys = (): Promise<boolean> => settingOn(read, 'foreign_keys');
  const next = { settings: NO_SETTINGS, mayWrite: true, enforcesForeignKeys, query: read };
  const call = { statements, wasInTransaction: false, state: stateAfter(NO_STATE, statements) };
  for await (const { kind, message, nextStep } of lossesOf(call, next)) {
    if (kind === 'transaction') continue;
    const advice =
      kind === 'setting'
        ? 'Send it in one call with the statements that need it, and set it back at the end.'
        : nextStep;
    throw badRequest(message, { nextStep: advice });
  }
  const results: object[] = [];
  const errors: Error[] = [];
  let rows: unknown[] | null = null;
  let toJson = rowWriter([]);
  let rowsChanged = 0;
  // Step 0 is the sandbox's guard, so the script's statements count from 1.
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-error') errors.push(scriptFailure(event.error, event.step, statements.length));
    if (event.kind === 'step-end') rowsChanged += event.affectedRows;
    if (event.kind === 'step-begin' && event.step > 0 && event.columns.length > 0) {
      rows = budget.addTable(results, {
        statement: event.step,
        columns: event.columns.map(({ name }) => name),
      });
      toJson = rowWriter(event.columns);
    }
    if (event.kind === 'rows' && rows !== null) for (const row of event.rows) budget.add(rows, toJson(row));
  };
  await sandbox.write(volume, signal, (client, guard) => {
    const batch = [guard, ...statements, ...REQUIRE_AUTOCOMMIT].map((sql) => ({ sql }));
    return client.run(batch, onEvent).catch((cause: unknown) => {
      if (!isTidemarkError(cause)) throw cause;
      throw outcomeUnknown(signal.aborted ? 'it was cancelled or reached the time limit' : cause.message);
    });
  });
  if (errors.length > 0) throw errors[0];
  return { statements: statements.length, rowsChanged, results };
}

/** JSON writes 5.0 as 5, so a whole real is marked unless its column's declaration says that it is one. */
function rowWriter(columns: readonly Column[]): (row: readonly SqlValue[]) => readonly ValueJson[] {
  const isReal = columns.map(({ declaredType }) => affinityOf(declaredType ?? '', false) === 'real');
  return (row) => row.map((value, at) => (isReal[at] ? valueToJson(value) : untypedToJson(value)));
}

function scriptFailure(error: SqlError, step: number, count: number): Error {
  if (step === 0) {
    return new TidemarkError(
      'UNAVAILABLE',
      `the connection was lost, so nothing was run (${error.message})`,
      {
        nextStep: 'Call the tool again.',
      },
    );
  }
  if (error.code === 'OUTCOME_UNKNOWN' || (step > count && error.code !== 'SQLITE_ERROR'))
    return outcomeUnknown(error.message);
  if (step > count) {
    return badRequest('the script left a transaction open, which was rolled back', {
      nextStep: 'End it with COMMIT in the same call. The statements before its BEGIN stay in effect.',
    });
  }
  const message = `statement ${step} of ${count} failed: ${error.message}`;
  const advice = adviceFor(error, 'This tool changes only the rows and the schema of one volume.');
  const nextStep = [step > 1 ? EARLIER_STATEMENTS : '', advice].join(' ').trim() || undefined;
  return new StatementError({ ...error, message, nextStep }, '');
}

function outcomeUnknown(why: string): TidemarkError {
  return new TidemarkError('OUTCOME_UNKNOWN', `the outcome of the script is unknown: ${why}`, {
    nextStep:
      'Some of its statements may have committed, or may still commit later, so a query cannot rule that out. Run them again only if a repetition is harmless.',
  });
}

function failure(error: SqlError, withoutRole: string): StatementError {
  return new StatementError({ ...error, nextStep: adviceFor(error, withoutRole) }, '');
}

/** For a missing role, the compute node advises another token, which would not help here. */
function adviceFor({ code, nextStep }: SqlError, withoutRole: string): string | undefined {
  if (code === 'ARGS_INVALID')
    return 'This tool takes no arguments for parameters. Write the values into the SQL.';
  return code === 'SQLITE_AUTH' && nextStep !== undefined ? withoutRole : nextStep;
}
