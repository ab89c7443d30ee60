/**
 * Continues a transaction that has begun on the main thread. Nothing has been committed since, and its other inputs
 * travel with it, so its statements repeat their results and changes here. Both are compared all the same, so that an
 * input which does not travel can only lose the transaction.
 */
import type { MovedStatement, MovedTransaction } from '../worker-messages.ts';
import { repeatsExactly } from './replay/replay.ts';
import { StatementInputs } from './replay/statement-inputs.ts';
import type { Transcript } from './replay/transcript.ts';
import type { Connection } from './connection.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import { stopIfBlocked } from './write-block.ts';
import type { WriteEnvironment } from './write-permission.ts';

/** The connection's transaction counts as lost, and stays so unless this succeeds. */
export function continueTransaction(
  env: WriteEnvironment,
  connection: Connection,
  handle: SqlHandle,
  { opening, openedBy, enforcesForeignKeys, statements, holdsWriterLock, ageMs }: MovedTransaction,
): void {
  const { replays, writerLock, admission, limits } = env;
  if (holdsWriterLock && !writerLock.acquire(connection, env.nowMs())) return;
  let isSame = false;
  try {
    handle.beginAgain(opening, enforcesForeignKeys);
    const transcript = replays.begin(handle, opening);
    connection.transcript = transcript;
    for (const statement of statements) record(transcript, statement);
    isSame = transcript.statements.every((recorded) => repeatsExactly(replays, handle, recorded));
  } finally {
    if (!isSame) handle.rollback();
  }
  if (!isSame) return;
  connection.lost = null;
  connection.openedBy = openedBy;
  connection.settle(limits.transactionTimeoutMs - ageMs);
  if (holdsWriterLock) {
    connection.endTranscript();
    admission.noteLocked(connection.ticket);
  }
  stopIfBlocked(connection);
}

function record(transcript: Transcript, { request, timeMs, rows, outcome, changes }: MovedStatement): void {
  const inputs = Object.assign(new StatementInputs(), { timeMs });
  transcript.beginStatement(request);
  for (const row of rows) transcript.addRow(row);
  transcript.endStatement({ request, inputs, reservation: null, changes, outcome });
}
