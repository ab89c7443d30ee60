/** The store at an address (location.ts). */
import type { ObjectStore } from '../../env/object-store.ts';
import { DirectoryStore } from './directory-store.ts';
import { parseLocation } from './location.ts';

/** Asks the store nothing yet. Rejects BAD_REQUEST. */
export async function openObjectStore(url: string): Promise<ObjectStore> {
  const location = parseLocation(url);
  if (location.kind === 'directory') return new DirectoryStore(location.url);
  // AWS's library takes long to load.
  const { S3Store } = await import('./s3-store.ts');
  return new S3Store(location);
}
