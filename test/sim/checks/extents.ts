/** Inspects a node's extents on its disk, instead of trusting the node's reads. */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { KvEntry } from '../../../src/env/env.ts';
import { unpackBoxcar } from '../../../src/log/codec.ts';
import { PageRows, rowSeed } from '../../../src/log/page-rows.ts';
import { ExtentFormat, formatFileName } from '../../../storage-node/adapters/extents/format.ts';
import { KIND, parseKey } from '../../../storage-node/core/api/keys.ts';
import type { ExtentDirectory } from '../../support/storage/memory-extent-disk.ts';

const FORMAT = new ExtentFormat(nodeCrc32);

/** Returns the chunk to which a value of the log points, as far as it is durable, or else the value. */
export function chunkOf(extents: ExtentDirectory, { key, value }: KvEntry): Uint8Array {
  const [place, segment] = [FORMAT.decodePointer(key, value), parseKey(key)];
  if (place === null || segment === null) return value;
  return extents.read(formatFileName({ ...segment, file: place.file }), place.offset, place.sizeBytes);
}

/** Returns a page map's rows, and which of them have their bodies on the disk. */
export function rowsOf(
  extents: ExtentDirectory,
  { key, value }: KvEntry,
): { rows: PageRows; areIntact: boolean[] } {
  const [rows, segment] = [FORMAT.decodeMap(key, value) ?? PageRows.NONE, parseKey(key)];
  if (segment === null) return { rows: PageRows.NONE, areIntact: [] };
  const seed = rowSeed(segment.volume, segment.pg);
  const areIntact = Array.from({ length: rows.length }, (_, i) => {
    const file = extents.files.get(formatFileName({ ...segment, file: rows.fileAt(i) }));
    const isThere = file !== undefined && file.length >= rows.offsetAt(i) + rows.sizeAt(i);
    return isThere && rows.isIntactAt(i, file, seed, nodeCrc32);
  });
  return { rows, areIntact };
}

/** Returns whether everything to which the entry points is on the disk. No crash may break that. */
export function isWhole(extents: ExtentDirectory, entry: KvEntry): boolean {
  if (entry.key[0] === KIND.map) return !rowsOf(extents, entry).areIntact.includes(false);
  if (entry.key[0] !== KIND.chunk || FORMAT.decodePointer(entry.key, entry.value) === null) return true;
  try {
    unpackBoxcar(chunkOf(extents, entry), nodeCrc32);
    return true;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return false;
  }
}
