/**
 * The service `proxy.Proxy`, to which embedded replicas send their writes and transactions.
 *
 * Invariants
 * 1. A client is listed (client-register.ts) before it learns that its transaction is open, and stays listed
 *    until it has ended that transaction itself.
 * 2. A listed client whose connection is lost runs nothing until it sends ROLLBACK, COMMIT (which fails) or
 *    BEGIN. The loss is committed to the listing before it is reported, because the connection may be alive
 *    on an unreachable node, where a later COMMIT would commit the transaction without the refused statement.
 * 3. A transaction is lost if its client may have missed the response to BEGIN (begin-receipts.ts).
 * 4. A statement that may have been delayed past its ROLLBACK does not run (screen-statement.ts).
 * 5. Behind an HTTP proxy, where 3 and 4 can fail, no transaction that may write outlasts its request, unless
 *    the operator allows it (behind-proxy.ts).
 */
import { NO_LSN } from '../../../../src/log/lsn.ts';
import { digestOf, type Listing } from '../client-register.ts';
import type { Step } from '../../../engine/api.ts';
import { outcomeUnknown } from '../../../engine/outcome.ts';
import { reportError, SessionError } from '../../../session/errors.ts';
import { LostTransaction } from '../../../session/lost-transaction.ts';
import { isOneStatement } from '../../../session/transaction-effect.ts';
import { pragmaOf } from '../../../engine/sql/pragma-statement.ts';
import { isTrue } from '../../../engine/sql/text.ts';
import { leavesState } from '../../../engine/sql/traceless-pragmas.ts';
import { endsTransaction, transactionEffect } from '../../../engine/sql/transaction-statement.ts';
import { isReadOnly } from '../../../server/access/require.ts';
import type { BufferAccount } from '../../../server/hrana/buffer-budget.ts';
import { releaseWhenTaken } from '../../../server/http/account.ts';
import { noteIfBug } from '../../../server/http/server-context.ts';
import { checkTransaction, mayWrite, mustEndTransaction } from './behind-proxy.ts';
import { type ReplicaCall, requireCurrentState } from './call.ts';
import { type ReplicaConnection, type ClientConnections, newId } from './client-connections.ts';
import { replyMessage } from './grpc-web.ts';
import { readDescribe, readExecute } from './requests.ts';
import {
  type Executed,
  encodeDescribeError,
  encodeExecuted,
  PROXY_ENCODING,
  withoutResults,
} from './results.ts';
import { type LocalClient, routeRequest } from './routing.ts';
import { runSteps } from './run-steps.ts';
import { screenStatement } from './screen-statement.ts';

const CONNECTION_LOST =
  'the transaction has lost its connection, and was rolled back unless an earlier COMMIT had ended it';
const BEGIN_UNCONFIRMED =
  'the transaction was rolled back, because the client may have missed the response to BEGIN ' +
  '(behind an HTTP proxy, clients need readYourWrites)';

export async function handleDescribe(call: ReplicaCall, connections: ClientConnections): Promise<void> {
  const { context, caller, name, response } = call;
  const { clientId, sql } = readDescribe(call.message);
  requireCurrentState(call);
  // These have no columns or parameters, and a client must be able to prepare the ROLLBACK of a lost transaction.
  if (['begin', 'savepoint', 'commit', 'rollback'].includes(transactionEffect(sql))) {
    const description = { columns: [], parameters: [], isExplain: false, isReadonly: true };
    return replyMessage(response, PROXY_ENCODING.description(description));
  }
  await routeRequest(call, connections, { clientId, mayWrite: false }, async (client) => {
    if (client.rollback !== null) connections.lateStatements.noteRollback(call, clientId, client.rollback.id);
    const connection = client.connection ?? connections.open(client.key, name, caller);
    try {
      const description = await connection.stream.describe(sql);
      connections.lateStatements.notePrepared(call, clientId, sql);
      replyMessage(response, PROXY_ENCODING.description(description));
    } catch (error) {
      noteIfBug(context, error, 'a statement of an embedded replica');
      replyMessage(response, encodeDescribeError(reportError(error)));
    } finally {
      if (client.connection === null) void connections.discard(connection);
      else connections.keep(connection);
    }
  });
}

export async function handleExecute(call: ReplicaCall, connections: ClientConnections): Promise<void> {
  const { context, response } = call;
  const { clientId, steps } = readExecute(call.message, context.limits.maxConditionDepth);
  requireCurrentState(call);
  checkTransaction(call, steps);
  const lastUse = connections.lateStatements.checkSocket(call, clientId, steps);
  await routeRequest(call, connections, { clientId, mayWrite: !isReadOnly(call.caller) }, async (client) => {
    const { connection } = client;
    const { listing, isDoubted } = await screenStatement(call, connections, client, steps, lastUse);
    if (isDoubted) {
      const results = withoutResults(steps.length, null);
      return replyMessage(response, encodeExecuted({ results, isInTransaction: false, lsn: NO_LSN }, null));
    }
    const isUnconfirmed = connection !== null && !knowsOfBegin(connection, steps);
    if (isUnconfirmed) await connections.discard(connection);
    const account = context.budget.account(call.name, response);
    try {
      const isLost = listing !== null && (connection === null || isUnconfirmed);
      const reason = isUnconfirmed ? BEGIN_UNCONFIRMED : CONNECTION_LOST;
      const report = isLost ? await reportLoss(call, client, listing, steps, reason) : null;
      const served = isLost ? { ...client, listing: null, connection: null } : client;
      const executed = report ?? (await execute(call, connections, served, steps, account));
      const position = await positionAfter(call, executed);
      releaseWhenTaken(context, response, account);
      replyMessage(response, encodeExecuted(executed, position));
    } catch (error) {
      account.release();
      throw error;
    }
  });
}

async function positionAfter(
  { source, name }: ReplicaCall,
  { isInTransaction, lsn }: Executed,
): Promise<number | null> {
  if (isInTransaction || lsn === NO_LSN) return null;
  return source.positionAfter(name, lsn).catch((error: unknown) => {
    throw outcomeUnknown(error);
  });
}

/** Invariant 3. The client sends COMMIT and ROLLBACK only in a transaction that it knows of. */
function knowsOfBegin({ receipt }: ReplicaConnection, steps: readonly Step[]): boolean {
  if (receipt === null || receipt.hasArrived) return true;
  return endsTransaction(steps[0]?.statement.sql ?? '');
}

/** Responds for a lost connection (invariant 2). Returns null, after unlisting, if the steps may run. */
async function reportLoss(
  { source, name }: ReplicaCall,
  { clientId }: LocalClient,
  listing: Listing,
  steps: readonly Step[],
  reason: string,
): Promise<Executed | null> {
  const lost = new LostTransaction('TRANSACTION_LOST', reason);
  const lostError = lost.report();
  const verdict = listing.isInTransaction ? lost.judge(steps) : 'run';
  const isInTransaction = verdict === 'refuse' && lost.isOpen;
  const staysListed = isInTransaction || (verdict !== 'run' && listing.hasState);
  const next = staysListed ? { ...listing, id: newId(), owner: null, isInTransaction } : null;
  if (listing.owner !== null || !isInTransaction) await source.clients.replace(name, clientId, listing, next);
  if (verdict === 'run' && !listing.hasState) return null;
  const error = verdict === 'run' ? stateLost() : verdict === 'refuse' ? lostError : null;
  return { results: withoutResults(steps.length, error && reportError(error)), isInTransaction, lsn: NO_LSN };
}

async function execute(
  call: ReplicaCall,
  connections: ClientConnections,
  client: LocalClient,
  steps: readonly Step[],
  account: BufferAccount,
): Promise<Executed> {
  const { context, source, caller, name, response } = call;
  const connection = client.connection ?? connections.open(client.key, name, caller);
  const discard = (): void => void connections.discard(connection);
  connection.stopWatching?.();
  connection.receipt?.cancel();
  connection.receipt = null;
  response.once('close', () => response.writableFinished || discard());
  if (response.closed) discard();
  connection.stream.onEvicted = () => {
    discard();
    // The response could report a BEGIN whose transaction is gone.
    if (!response.writableEnded) response.destroy();
  };
  try {
    const outcome = await runSteps(context, connection, steps, account);
    const { isInTransaction } = outcome;
    const hasBegun = isInTransaction && !connection.isInTransaction;
    connection.isInTransaction = isInTransaction;
    const hasState = await keepsState(call, client.listing, connection, steps, outcome.hasFailed);
    const isListed = await updateListing(call, client, connection, { hasBegun, hasState }, steps);
    const isNeeded = isListed || (connection.stream.hasNothingToLose && source.isPrimary(name));
    // A script that fails before its COMMIT leaves a transaction open, which `checkTransaction` cannot foresee.
    const isForbidden = isInTransaction && mustEndTransaction(call, steps);
    if (outcome.isRolledBack || isForbidden || !isNeeded) discard();
    else connections.keep(connection);
    if (hasBegun && connection.stream.isOpen) connection.receipt = connections.receipts.expect(call);
    if (hasBegun && caller.isProxied) watchProxy(call, connection, discard);
    return outcome;
  } catch (error) {
    discard();
    throw error;
  }
}

/**
 * Returns true if the connection has session state to lose. `migrate()` ends by turning foreign keys back on,
 * which leaves nothing to lose if that is the volume's own setting.
 */
async function keepsState(
  { source, name }: ReplicaCall,
  listing: Listing | null,
  connection: ReplicaConnection,
  steps: readonly Step[],
  hasFailed: boolean,
): Promise<boolean> {
  const texts = steps.map(({ statement }) => statement.sql);
  connection.mayHaveOtherState ||= texts.some((sql) => leavesState(sql) && foreignKeysSetBy(sql) === null);
  const hadState = listing?.hasState === true;
  if (connection.isInTransaction || !connection.stream.isOpen) return hadState;
  if (connection.stream.hasNothingToLose) return false;
  const setting = foreignKeysSetBy(texts.length === 1 ? (texts[0] ?? '') : '');
  if (setting === null || hasFailed || connection.mayHaveOtherState) return true;
  return setting !== (await source.enforcesForeignKeys(name).catch(() => null));
}

/** Returns the value if the text is only `PRAGMA foreign_keys = …` with a plain one, otherwise null. */
function foreignKeysSetBy(sql: string): boolean | null {
  const { name, argument } = pragmaOf(sql) ?? {};
  if (name !== 'foreign_keys' || !isOneStatement(sql)) return null;
  return /^(?:on|true|yes|1|off|false|no|0)$/.test(argument ?? '') ? isTrue(argument ?? '') : null;
}

/** Makes the listing match the connection (invariant 1). Returns true if the client may still be listed. */
async function updateListing(
  call: ReplicaCall,
  { clientId, self, listing }: LocalClient,
  { id, isInTransaction }: ReplicaConnection,
  { hasBegun, hasState }: { readonly hasBegun: boolean; readonly hasState: boolean },
  steps: readonly Step[],
): Promise<boolean> {
  const { context, source, caller, name } = call;
  const before = listing ?? { isInTransaction: false, hasState: false };
  const isUnchanged = isInTransaction === before.isInTransaction && hasState === before.hasState;
  // A new transaction is always written, because an unlisting that failed earlier may still take effect.
  if (isUnchanged && !hasBegun) return listing !== null;
  const subject = digestOf(caller.subject);
  const listed = { id, owner: self, subject, mayWrite: mayWrite(call), isInTransaction, hasState };
  const next = isInTransaction || hasState ? listed : null;
  try {
    await source.clients.replace(name, clientId, listing, next);
    return next !== null;
  } catch (error) {
    const addsProtection = hasBegun || (hasState && !before.hasState);
    // An earlier step of a script may have committed.
    if (addsProtection) throw steps.length > 1 ? outcomeUnknown(error) : error;
    // The COMMIT must be reported as it ended. The client's next request corrects the listing.
    noteIfBug(context, error, 'unlisting an embedded replica');
    return true;
  }
}

/** Applies invariant 3 to the compute node that proxied a BEGIN: it may end before it relays the response. */
function watchProxy(
  { request: { socket } }: ReplicaCall,
  connection: ReplicaConnection,
  discard: () => void,
): void {
  // The requests of many clients share this socket.
  socket.setMaxListeners(0).once('close', discard);
  connection.stopWatching = () => {
    socket.off('close', discard);
    connection.stopWatching = null;
  };
}

function stateLost(): SessionError {
  return new SessionError(
    'STREAM_EXPIRED',
    'the connection of this embedded replica has ended, and its PRAGMA settings are gone',
    'set them again, then repeat the statement',
  );
}
