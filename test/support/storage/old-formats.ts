/** Writes what only earlier releases wrote, for the tests of its conversion. */
import { packStrict } from '../../../src/base/strict-msgpack.ts';
import { itemFields, type MemoryItem } from '../../../storage-node/core/registers/memory-items.ts';
import type { FlushableStore, NodeStore } from '../../../storage-node/driver/assemble.ts';

/** Returns the value of a key `peer/NODE/ITEM`. */
export function encodeSeparateItem(item: MemoryItem): Uint8Array {
  return packStrict(itemFields(item));
}

/** Makes the page store take the log too. */
export function undivided(pages: FlushableStore): NodeStore {
  return Object.assign(pages, { flushLog: () => pages.flush() });
}
