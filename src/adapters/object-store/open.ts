/** Opens the object store at an address (location.ts). */
import type { ObjectStore } from '../../env/object-store.ts';
import { DirectoryStore } from './directory-store.ts';
import { parseLocation } from './location.ts';

/** Creates the client without contacting the store. Rejects with BAD_REQUEST. */
export async function openObjectStore(url: string): Promise<ObjectStore> {
  const location = parseLocation(url);
  if (location.kind === 'directory') return new DirectoryStore(location.url);
  // Import the AWS SDK lazily, because it is slow to load.
  const { S3Store } = await import('./s3-store.ts');
  return new S3Store(location);
}
