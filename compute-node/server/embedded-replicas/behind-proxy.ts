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
import { covers, roleAt } from '../../../src/access/roles.ts';
import type { Step } from '../../engine/api.ts';
import { SessionError } from '../../session/errors.ts';
import { leavesTransactionOpen } from '../../session/transaction-effect.ts';
import type { ReplicaCall } from './call.ts';

export function mayWrite({ caller, name }: ReplicaCall): boolean {
  return covers(roleAt(caller.grants, name), 'write');
}

export function mayKeepTransaction(call: ReplicaCall): boolean {
  return call.socketId !== null || call.context.allowsUnsafeReplicaTransactions || !mayWrite(call);
}

/** Throws UNSUPPORTED if the steps would open a transaction that the client may not keep. */
export function checkTransaction(call: ReplicaCall, steps: readonly Step[]): void {
  if (mayKeepTransaction(call) || !leavesTransactionOpen(steps, false)) return;
  throw new SessionError(
    'UNSUPPORTED',
    'an embedded replica cannot use batch() or an interactive transaction through an HTTP proxy, ' +
      'because the proxy hides network failures that could lose a write or commit part of the transaction',
    'connect directly or through a TCP load balancer, send BEGIN to COMMIT as one script, ' +
      'or accept the risk by starting the compute nodes with --unsafe-replica-transactions yes',
  );
}
