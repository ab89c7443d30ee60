/** The settings of the cache files, which compute nodes and `tidemark up` share. */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { isInMemory } from '../../src/adapters/tmpfs.ts';
import { byteCount, text } from './settings.ts';

export const CACHE_SETTINGS = {
  cacheDir: {
    key: 'cacheDir',
    placeholder: 'DIR',
    help: "directory on a local SSD for the cache files, which hold pages beyond the memory cache; default the system's temporary folder, or cache/ in the data directory of `up`",
    parse: text(),
  },
  cacheDiskBytes: {
    key: 'cacheDiskBytes',
    placeholder: 'BYTES',
    help: 'disk space for all cache files, 0 for none; default a fifth of the free space in --cache-dir',
    parse: byteCount(),
  },
} as const;

/** Returns a temporary folder that is on a disk, or undefined. Files in a tmpfs would only take memory. */
export function defaultCacheDirectory(): string | undefined {
  return [tmpdir(), '/var/tmp'].find((directory) => existsSync(directory) && !isInMemory(directory));
}
