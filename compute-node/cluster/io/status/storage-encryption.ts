/** Finds out whether the storage nodes encrypt their data, so that a compute node writes no plaintext copy of it. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { NO_VOLUME } from '../../../../src/messages/status.ts';
import type { StorageNodeClients } from '../registers.ts';
import { readStatuses } from './read-statuses.ts';

/** Returns true if none of the nodes that respond has a master key. Rejects with NO_QUORUM if none responds. */
export async function isStoragePlain(clients: StorageNodeClients): Promise<boolean> {
  const statuses = await readStatuses(clients, [...clients.keys()], { clusterId: '', onlyVolume: NO_VOLUME });
  const heard = [...statuses.values()];
  if (heard.length > 0) return !heard.some(({ masterKey }) => masterKey);
  throw new TidemarkError(
    'NO_QUORUM',
    'could not determine whether the cluster is encrypted: no storage node responded',
  );
}
