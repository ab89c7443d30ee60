/** A store's acknowledgement is not trusted: an object counts as uploaded only once it is read back. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';

/** Uploads an object and reads it back. Rejects with CORRUPT if it is missing or differs. */
export async function putChecked(store: ObjectStore, key: string, bytes: Uint8Array): Promise<void> {
  await store.put(key, bytes);
  const back = await store.get(key);
  if (back !== null && Buffer.compare(back, bytes) === 0) return;
  throw new TidemarkError(
    'CORRUPT',
    `the backup store at ${store.url} accepted an object but ${back === null ? 'did not return it' : 'returned different content'}: ${key}`,
    { nextStep: 'The upload will be retried. If the error persists, do not trust this store.' },
  );
}
