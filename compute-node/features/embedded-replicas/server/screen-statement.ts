/**
 * Acts on the signs of a late statement (late-statements.ts), at the node that serves the client.
 *
 * Invariants
 * 1. A rollback is in the register before the transaction's listing is removed.
 * 2. A ROLLBACK that may be late rolls back, but leaves the transaction listed as lost until the client has
 *    shown that it sent it. Obeying a late one would let the rest of a newer transaction commit alone, and
 *    refusing a new one would leave later writes in a transaction that never commits.
 */
import { digestOf, type Listing } from '../client-register.ts';
import type { Step } from '../../../engine/api.ts';
import { transactionEffect } from '../../../engine/sql/transaction-statement.ts';
import type { ReplicaCall } from './call.ts';
import { type ClientConnections, newId } from './client-connections.ts';
import { lateStatement } from './late-statements.ts';
import type { LocalClient } from './routing.ts';

export interface Screened {
  /** The client's listing, without a transaction that the client is known to have rolled back. */
  readonly listing: Listing | null;
  /** True for the ROLLBACK of invariant 2, which needs only its response. Its connection is discarded. */
  readonly isDoubted: boolean;
}

/** Rejects with UNAVAILABLE after keeping the client's connection, or with NO_QUORUM after discarding it. */
export async function screenStatement(
  call: ReplicaCall,
  connections: ClientConnections,
  { clientId, listing: stored, rollback, connection }: LocalClient,
  steps: readonly Step[],
  lastUse: number,
): Promise<Screened> {
  const late = connections.lateStatements;
  const isOver =
    stored !== null && connection === null && late.isRollbackConfirmed(call, clientId, stored.id);
  const listing = isOver ? { ...stored, isInTransaction: false } : stored;
  const isOpen = listing?.isInTransaction === true;
  const effects = steps.map(({ statement }) => transactionEffect(statement.sql));
  const only = effects.length === 1 ? effects[0] : 'other';
  const mayBeLate = late.mayPrecede(call, clientId, rollback, lastUse);
  try {
    late.checkText(call, clientId, steps);
    // A late BEGIN is like one whose response is missed (begin-receipts.ts).
    if (mayBeLate && only !== 'rollback' && (only !== 'begin' || isOpen)) throw lateStatement();
  } catch (error) {
    if (connection !== null) connections.keep(connection);
    throw error;
  }
  // COMMIT and BEGIN also end a transaction without committing it, if it is lost.
  const isLost = connection === null || connection.receipt?.hasArrived === false;
  const givesUp =
    effects.includes('rollback') || (isLost && (effects[0] === 'commit' || effects[0] === 'begin'));
  if (isOpen && givesUp && call.socketId !== null) {
    const id = newId();
    try {
      await call.source.clients.noteRollback(call.name, clientId, { id, socket: digestOf(call.socketId) });
    } catch (error) {
      if (connection !== null) await connections.discard(connection);
      throw error;
    }
    late.noteRollback(call, clientId, id);
  }
  if (!mayBeLate || !isOpen) return { listing, isDoubted: false };
  if (connection !== null) await connections.discard(connection);
  late.doubtRollback(call, clientId, listing.id);
  return { listing, isDoubted: true };
}
