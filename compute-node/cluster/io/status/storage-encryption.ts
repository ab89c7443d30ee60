/** Finds out whether the storage nodes encrypt their data, so that a compute node writes no plaintext copy of it. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { NO_VOLUME } from '../../../../src/messages/status.ts';
import type { StorageNodeClients } from '../registers.ts';

const STATUS_TIMEOUT_MS = 1_500;

/** Returns true if none of the nodes that respond has a master key. Rejects with NO_QUORUM if none responds. */
export async function isStoragePlain(clients: StorageNodeClients): Promise<boolean> {
  const responses = await Promise.allSettled(
    [...clients.values()].map((client) =>
      client.call('status', { clusterId: '', onlyVolume: NO_VOLUME }, { timeoutMs: STATUS_TIMEOUT_MS }),
    ),
  );
  const heard = responses.flatMap((response) =>
    response.status === 'fulfilled' && response.value.refusal === null ? response.value : [],
  );
  if (heard.length > 0) return !heard.some(({ masterKey }) => masterKey);
  throw new TidemarkError(
    'NO_QUORUM',
    'could not determine whether the cluster is encrypted: no storage node responded',
  );
}
