/** Keeps a compute node without the master key from uploading as plaintext what storage nodes encrypt. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import { isStoragePlain } from '../../cluster/io/status/storage-encryption.ts';
import { Archive } from './archive/archive.ts';

/** Wraps the archive so that `prepare` fails until storage nodes have reported that they do not encrypt. */
export function unlessStorageEncrypts({ store, codec }: Archive, clients: StorageNodeClients): Archive {
  let isAllowed = false;
  const prepare = async (): Promise<void> => {
    if (!isAllowed) await requirePlainStorage(clients);
    isAllowed = true;
    await codec.prepare();
  };
  return new Archive(store, { ...codec, prepare });
}

async function requirePlainStorage(clients: StorageNodeClients): Promise<void> {
  if (await isStoragePlain(clients)) return;
  throw new TidemarkError(
    'WRONG_KEY',
    'the storage nodes are encrypted, but this compute node has no master key for the backup',
    {
      nextStep: 'Provide one with --encryption-key-file or TIDEMARK_ENCRYPTION_KEY_FILE.',
    },
  );
}
