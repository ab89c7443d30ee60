/**
 * Refuses definitions that call a model. SQLite accepts such a trigger, view or default, and then fails every
 * statement that uses it.
 */
import { mentionsModel } from './calls.ts';
import { callsOf } from '../../engine/sql/calls.ts';
import { isTemporary, schemaStatementOf } from '../../engine/sql/schema-statement.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';

const FUNCTION = /^model_(?:embed|complete)$/i;

/** Throws if the schema change would store a call. A temporary object affects only its own connection. */
export function refuseStoredModelCall(sql: string): void {
  if (!mentionsModel(sql)) return;
  const statement = schemaStatementOf(sql);
  if (statement === null || statement.type === 'INDEX' || isTemporary(statement)) return;
  // `CREATE TABLE … AS SELECT` stores only the query's results.
  if (statement.type === 'TABLE' && statement.query !== null) return;
  const kind = statement.type.toLowerCase();
  for (const name of callsOf(sql).functions.values()) {
    if (!FUNCTION.test(name)) continue;
    throw failure(
      'SQLITE_ERROR',
      `unsafe use of ${name}(): the definition of a ${kind} cannot call a model`,
      {
        nextStep: 'Call the model in the INSERT, UPDATE or SELECT that the client sends.',
      },
    );
  }
}
