/** Reads the clock readings of any cluster, `v1/clocks/CLUSTER-ID/ELAPSED_HASH`. They also show when it has run. */
import type { ClockReading } from '../../../../src/backup/retention.ts';
import { orElse } from '../../../../src/base/errors.ts';
import type { Archive } from './archive.ts';
import { dataKeyOf } from './codec.ts';

export interface StoredReadings {
  /** The oldest comes first. */
  readonly readings: readonly ClockReading[];
  /** The id of the data key that encrypts them, if any. */
  readonly dataKey: string | null;
}

export const CLOCKS_FOLDER = 'v1/clocks';
const NAME = /^\d{16}_[0-9a-f]+$/;

export async function clustersWithClocks({ store }: Archive): Promise<readonly string[]> {
  return (await store.list(CLOCKS_FOLDER)).folders;
}

/** Returns the names of the cluster's objects, newest first. */
export async function clockNames(
  { store }: Archive,
  clusterId: string,
  after?: string,
): Promise<readonly string[]> {
  const { objects } = await store.list(`${CLOCKS_FOLDER}/${clusterId}`, after);
  return objects
    .filter((name) => NAME.test(name))
    .sort()
    .reverse();
}

/** Reads the newest readable object. */
export async function readClock(archive: Archive, clusterId: string): Promise<StoredReadings> {
  const { store, codec } = archive;
  const folder = `${CLOCKS_FOLDER}/${clusterId}`;
  for (const name of await clockNames(archive, clusterId)) {
    const stored = await store.get(`${folder}/${name}`);
    if (stored === null || !name.endsWith(`_${await codec.hash(stored)}`)) continue;
    const bytes = await codec.decode(stored, folder).catch(orElse(null, 'WRONG_KEY', 'CORRUPT'));
    if (bytes !== null)
      return { readings: JSON.parse(new TextDecoder().decode(bytes)), dataKey: dataKeyOf(stored) };
  }
  return { readings: [], dataKey: null };
}
