/** Searches files for random markers, which no compression hides. */
import { randomBytes } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Returns random bytes that begin with the marker. */
export function marked(marker: Buffer, sizeBytes: number): Buffer {
  return Buffer.concat([marker, randomBytes(sizeBytes - marker.length)]);
}

/** Returns the paths, within `directory`, of the files that have the marker. */
export async function filesWith(directory: string, marker: Buffer): Promise<string[]> {
  const found: string[] = [];
  for (const name of await readdir(directory, { recursive: true })) {
    try {
      if ((await readFile(join(directory, name))).includes(marker)) found.push(name);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // The file's bytes may have moved to one that was not listed.
      if (code === 'ENOENT') return filesWith(directory, marker);
      if (code !== 'EISDIR') throw error;
    }
  }
  return found;
}
