/**
 * The store's marker holds the sequence number of the newest journal entry whose `home` operations it has
 * received. If the journal's last entries are missing at startup, the marker distinguishes damage from a torn
 * tail (journal-recovery.ts). Its key lies outside the core's keys.
 */
import type { KvStore } from '../../src/env/env.ts';
import type { StoreWriter } from './store-writer.ts';

export const MARKER_KEY = Uint8Array.of(0xff, 0x6a);

export function writeMarker(storeWriter: StoreWriter, sequence: number): void {
  const value = new Uint8Array(8);
  new DataView(value.buffer).setBigUint64(0, BigInt(sequence));
  storeWriter.put([{ type: 'put', key: MARKER_KEY, value }]);
}

/** Returns the marker, or 0 if it is missing or damaged. It is only evidence, so no data is lost with it. */
export async function readMarker(store: KvStore): Promise<number> {
  const value = await store.get(MARKER_KEY);
  if (value?.length !== 8) return 0;
  const sequence = Number(new DataView(value.buffer, value.byteOffset, 8).getBigUint64(0));
  return Number.isSafeInteger(sequence) ? sequence : 0;
}
