/**
 * Proves that all six acceptors of a register hold the same tombstone. Four would not do: once they had deleted it,
 * an older value on another acceptor would win against their empty registers.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { NO_EPOCH, sameEpoch } from '../../../src/log/epoch.ts';
import type { RegisterPrepareReply } from '../../../src/messages/registers.ts';
import type { ForgottenValue } from '../../../src/register/forgetting.ts';
import type { ComputeContext } from '../context.ts';
import { acceptorsOf, type RegisterMembers } from '../../cluster/metadata-nodes.ts';

const CALL_TIMEOUT_MS = 2_000;

export interface Tombstone extends ForgottenValue {
  readonly value: Uint8Array;
  /** The lowest ballot floor that can replace it. */
  readonly floor: number;
}

/**
 * Returns null if the register has no tombstone, or if some acceptors lack it. It is then written again for the
 * next attempt. Rejects if an acceptor does not respond.
 */
export async function findTombstone(
  { directory, clients }: Pick<ComputeContext, 'directory' | 'clients'>,
  members: RegisterMembers,
  key: string,
  isTombstone: (value: Uint8Array) => boolean,
): Promise<Tombstone | null> {
  const acceptors = acceptorsOf(members);
  const request = { clusterId: directory.cluster.clusterId, key, ballot: NO_EPOCH, ...acceptors.stamp };
  const replies = await Promise.all(
    acceptors.members.map(async (node) => {
      const reply = await clients.get(node)?.call('registerPrepare', request, { timeoutMs: CALL_TIMEOUT_MS });
      if (reply === undefined)
        throw new TidemarkError('UNAVAILABLE', `storage node ${node} is not configured`);
      return reply;
    }),
  );
  const found = replies.find(
    ({ acceptedBallot, acceptedValue }) => acceptedBallot !== null && isTombstone(acceptedValue),
  );
  if (found?.acceptedBallot == null) return null;
  const { acceptedBallot, acceptedVersion, acceptedValue: value } = found;
  const agrees = (reply: RegisterPrepareReply): boolean =>
    sameEpoch(reply.acceptedBallot ?? NO_EPOCH, acceptedBallot) && reply.acceptedVersion === acceptedVersion;
  if (replies.every(agrees)) {
    const floor = Math.max(...replies.map(({ promisedBallot }) => promisedBallot?.number ?? 0)) + 1;
    return { key, acceptedBallot, acceptedVersion, value, floor };
  }
  await directory.registers.change(key, members, (current) =>
    isTombstone(current ?? value) ? (current ?? value) : null,
  );
  return null;
}
