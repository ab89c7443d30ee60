/** Reads and writes the objects of a cluster's backup index, `v1/index/CLUSTER-ID/STAMP_HASH`. */
import { sortable } from '../../../../src/backup/piece.ts';
import { orElse } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Archive } from './archive.ts';
import { readAhead } from './read-ahead.ts';
import { newestOf, type Seen } from './seen.ts';
import type { ArchiveSurvey } from './volume-archive.ts';

export type IndexEntry = readonly [VolumeId, Seen];

/** Only a store that refuses deletions has more objects, and the newest ones then include a full rewrite. */
export const MAX_INDEX_OBJECTS = 2_048;
export const INDEX_FOLDER = 'v1/index';
const NAME = /^\d{16}_[0-9a-f]+$/;

export class IndexObjects {
  readonly #archive: Archive;
  readonly #folder: string;

  constructor(archive: Archive, clusterId: string) {
    this.#archive = archive;
    this.#folder = `${INDEX_FOLDER}/${clusterId}`;
  }

  async names(): Promise<readonly string[]> {
    const { objects } = await this.#archive.store.list(this.#folder);
    return objects
      .filter((name) => NAME.test(name))
      .sort()
      .slice(-MAX_INDEX_OBJECTS);
  }

  /** An object that is missing or damaged has no entries. */
  read(names: readonly string[]): AsyncGenerator<{ name: string; entries: readonly IndexEntry[] }> {
    return readAhead(names, async (name) => ({ name, entries: await this.#entriesOf(name) }));
  }

  /** Returns the object's name. It is not read back, because no commit depends on it. */
  async put(entries: readonly IndexEntry[], nowMicros: number): Promise<string> {
    const { store, codec } = this.#archive;
    const stored = await codec.encode(Buffer.from(JSON.stringify(entries)), this.#folder);
    const name = `${sortable(Math.floor(nowMicros))}_${await codec.hash(stored)}`;
    await store.put(`${this.#folder}/${name}`, stored);
    return name;
  }

  async delete(names: readonly string[]): Promise<void> {
    for await (const _ of readAhead(names, (name) => this.#archive.store.delete(`${this.#folder}/${name}`)));
  }

  async #entriesOf(name: string): Promise<readonly IndexEntry[]> {
    const { store, codec } = this.#archive;
    const stored = await store.get(`${this.#folder}/${name}`);
    if (stored === null || !name.endsWith(`_${await codec.hash(stored)}`)) return [];
    const bytes = await codec.decode(stored, this.#folder).catch(orElse(null, 'WRONG_KEY', 'CORRUPT'));
    return bytes === null ? [] : JSON.parse(new TextDecoder().decode(bytes));
  }
}

/** Returns when the last of an index's objects was stored, or 0. */
export function lastStampOf(names: readonly string[]): number {
  return Number.parseInt(names.at(-1) ?? '0', 10);
}

/** Returns true if the index proves that only openings led from the backup's newest state to `lsn`. */
export async function isIndexedOpening(
  archive: Archive,
  survey: ArchiveSurvey,
  lsn: number,
): Promise<boolean> {
  const newestLsn = survey.catalogue.newest?.lsn ?? lsn;
  if (survey.label === null || lsn <= newestLsn) return false;
  // The backup may have some of the openings that the entry's author took to be missing.
  const proves = ([, seen]: IndexEntry): boolean =>
    seen.summary?.id === survey.archive.id &&
    (newestOf(seen)?.lsn ?? lsn) <= newestLsn &&
    lsn <= (seen.run?.opening.lsn ?? 0);
  const objects = new IndexObjects(archive, survey.label.clusterId);
  for await (const { entries } of objects.read((await objects.names()).toReversed()))
    if (entries.some(proves)) return true;
  return false;
}
