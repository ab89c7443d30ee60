/** Keeps a storage node from writing clear text where its operator expects encryption. */
import { GrpcStorageNodeClient } from '../src/adapters/grpc/client.ts';
import { isTidemarkError, TidemarkError } from '../src/base/errors.ts';
import { NO_VOLUME } from '../src/messages/status.ts';
import type { ClusterNode } from '../src/register/values.ts';
import type { CheckedConfig } from './config.ts';

const STATUS_TIMEOUT_MS = 1_500;

export function unusedKey(path: string): TidemarkError {
  return new TidemarkError('WRONG_KEY', `a master key is set, but ${path} was created without encryption`, {
    nextStep:
      'To encrypt the cluster, rebuild one storage node at a time from the five others: delete its directory, start it with the key, and wait until `tidemark status` shows it as "up". Until the last one is done, start with --override-protection encryption. If you do not need the data, use a new directory.',
  });
}

/** Rejects with WRONG_KEY if a peer encrypts its data, which a new directory without a key would receive in clear text. */
export async function refuseIfPeersEncrypt(config: CheckedConfig): Promise<void> {
  const peers = config.nodes.filter(({ nodeId }) => nodeId !== config.nodeId);
  const keys = await Promise.all(peers.map((peer) => masterKeyOf(peer, config)));
  const encrypting = peers.filter((_, i) => keys[i]).map(({ nodeId }) => nodeId);
  if (encrypting.length === 0) return;
  throw new TidemarkError(
    'WRONG_KEY',
    `the data of ${encrypting.join(', ')} is encrypted, but this storage node has no master key`,
    {
      nextStep:
        'Provide one with --encryption-key-file. To store the data in clear text, start once with --override-protection encryption.',
    },
  );
}

async function masterKeyOf(peer: ClusterNode, { tls, deadlines }: CheckedConfig): Promise<string> {
  const client = new GrpcStorageNodeClient(peer, undefined, tls);
  try {
    const request = { clusterId: '', onlyVolume: NO_VOLUME };
    return (await client.call('status', request, { timeoutMs: STATUS_TIMEOUT_MS * deadlines.factor }))
      .masterKey;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return '';
  } finally {
    client.close();
  }
}
