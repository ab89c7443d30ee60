/**
 * Keeps a client behind an HTTP proxy from writing in a transaction that spans requests. Such a transaction
 * cannot be made safe, because the proxy hides the client's sockets (client-socket.ts):
 *
 * - "BEGIN, its sync, a write" and "BEGIN whose response is lost, a periodic sync, a write" are the same bytes.
 *   The first write must wait for COMMIT, and the second must commit at once.
 * - A write that is delayed past its ROLLBACK looks like a new one.
 *
 * The refusal comes at BEGIN, so that the client never sends a write that belongs to a transaction.
 */
import { covers, roleAt } from '../../../../src/access/roles.ts';
import type { Step } from '../../../engine/api.ts';
import { kindOf } from '../../../engine/sql/text.ts';
import { SessionError } from '../../../session/errors.ts';
import { leavesTransactionOpen } from '../../../session/transaction-effect.ts';
import type { ReplicaCall } from './call.ts';

export function mayWrite({ caller, name }: ReplicaCall): boolean {
  return covers(roleAt(caller.grants, name), 'write');
}

/** Returns true if the steps begin a transaction that must end with the request. A read-only one need not. */
export function mustEndTransaction(call: ReplicaCall, steps: readonly Step[]): boolean {
  if (call.socketId !== null || call.allowsUnsafeTransactions) return false;
  return mayWrite(call) && steps.some(({ statement }) => kindOf(statement.sql) === 'begin');
}

/** Throws UNSUPPORTED if the steps would leave such a transaction open. */
export function checkTransaction(call: ReplicaCall, steps: readonly Step[]): void {
  if (!mustEndTransaction(call, steps) || !leavesTransactionOpen(steps, false)) return;
  throw new SessionError(
    'UNSUPPORTED',
    // A gRPC message is cut after 300 characters.
    'an embedded replica cannot use batch() or an interactive transaction through an HTTP proxy, ' +
      'which hides network failures that can lose a write or commit it alone',
    'connect directly or through a TCP load balancer, or accept that risk with --unsafe-replica-transactions yes',
  );
}
