/**
 * Commits the next version of a volume's manifest on behalf of its writer. The epoch is the register's ballot
 * and was won during the takeover, so no prepare phase is needed: four acceptances of this (ballot, version)
 * commit it (src/register/proposer.ts, `acquire`).
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { compareEpochs, type Epoch } from '../../../../src/log/epoch.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { RegisterAcceptReply } from '../../../../src/messages/registers.ts';
import { WRITE_BLOCKING, WRITE_QUORUM } from '../../../../src/quorum/quorum.ts';
import { encodeManifest } from '../../../../src/register/manifest-codec.ts';
import { encodeMoved, type RegisterPlace, registerKey } from '../../../../src/register/place.ts';
import type { ManifestProposal } from '../writer-manifests.ts';

const CALL_TIMEOUT_MS = 2_000;

type ManifestOutcome =
  | { readonly kind: 'committed' }
  /** Too few nodes accepted. The value may or may not be committed, and must be proposed again unchanged. */
  | { readonly kind: 'failed' }
  /** So many nodes have promised a newer epoch that only a takeover can commit, for now or for good. */
  | { readonly kind: 'refused'; readonly promised: Epoch };

interface CommitOptions {
  readonly clients: ReadonlyMap<NodeId, StorageNodeClient>;
  readonly clusterId: string;
  readonly epoch: Epoch;
  readonly proposal: ManifestProposal;
}

/** Resolves as soon as the outcome is certain. Network and node failures never cause a rejection. */
export async function commitManifest(options: CommitOptions): Promise<ManifestOutcome> {
  const { proposal } = options;
  const { place, moveTo } = proposal;
  const value = encodeManifest(proposal.manifest);
  if (moveTo === null) return accept(options, place, value);
  // A proposer can reach the new location only through the tombstone, directly or from a node that read it.
  // So the ballot needs no prepare phase there either.
  const left = await accept(options, place, encodeMoved({ value, place: moveTo }));
  return left.kind === 'committed' ? accept(options, moveTo, value) : left;
}

function accept(
  { clients, clusterId, epoch, proposal }: CommitOptions,
  place: RegisterPlace,
  value: Uint8Array,
): Promise<ManifestOutcome> {
  const { members } = place;
  const key = registerKey('manifest', proposal.manifest.volume, place);
  const request = { clusterId, key, ballot: epoch, version: proposal.version, value };
  return new Promise((resolve, reject) => {
    let accepted = 0;
    let refused = 0;
    let failed = 0;
    let highest: Epoch | null = null;
    const decide = (): void => {
      if (accepted >= WRITE_QUORUM) resolve({ kind: 'committed' });
      else if (refused >= WRITE_BLOCKING && highest !== null) resolve({ kind: 'refused', promised: highest });
      else if (accepted + refused + failed < members.length) return;
      // A rival that gave up may have left promises on too few nodes to depose anyone, while others are down for good.
      else if (accepted + refused >= WRITE_QUORUM && highest !== null)
        resolve({ kind: 'refused', promised: highest });
      else resolve({ kind: 'failed' });
    };
    const onReply = (reply: RegisterAcceptReply): void => {
      const { promisedBallot } = reply;
      const isNewer = promisedBallot !== null && compareEpochs(promisedBallot, epoch) > 0;
      if (reply.accepted) accepted += 1;
      else if (isNewer && reply.refusal === null) refused += 1;
      else failed += 1;
      if (isNewer && (highest === null || compareEpochs(promisedBallot, highest) > 0))
        highest = promisedBallot;
      decide();
    };
    for (const member of members) {
      const client = clients.get(member);
      if (client === undefined) {
        failed += 1;
        continue;
      }
      client
        .call('registerAccept', request, { timeoutMs: CALL_TIMEOUT_MS })
        .then(onReply, (error: unknown) => {
          if (!isTidemarkError(error)) reject(error);
          failed += 1;
          decide();
        });
    }
    decide();
  });
}
