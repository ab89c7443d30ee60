/** Reads and writes the footprints of a cluster and its copies (src/backup/lineage.ts). One contains only the cluster name. */
import {
  type Footprint,
  footprintName,
  footprintStem,
  type Lineage,
  MIN_LINEAGE,
  parseFootprint,
} from '../../../../src/backup/lineage.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Archive } from './archive.ts';

const FOLDER = 'v1/footprints';

export async function clustersWithFootprints({ store }: Archive): Promise<readonly string[]> {
  return (await store.list(FOLDER)).folders;
}

export class Footprints {
  readonly #archive: Archive;
  readonly #folder: string;

  constructor(archive: Archive, clusterId: string) {
    this.#archive = archive;
    this.#folder = `${FOLDER}/${clusterId}`;
  }

  async list(after?: string): Promise<readonly Footprint[]> {
    const { objects } = await this.#archive.store.list(this.#folder, after);
    return objects.flatMap((name) => parseFootprint(name) ?? []);
  }

  /** Lists the lineage's footprints from `sequence` on, and those of all lineages with higher numbers. */
  async listFrom(lineage: Lineage, sequence: number): Promise<readonly Footprint[]> {
    const listed = await this.list(footprintStem(lineage, sequence));
    return listed.filter(({ number }) => number >= lineage.number);
  }

  async hasLaterLineages(): Promise<boolean> {
    return (await this.list(String(MIN_LINEAGE))).some(({ number }) => number !== 0);
  }

  async put(footprint: Footprint, clusterName: string): Promise<void> {
    const { store, codec } = this.#archive;
    await store.put(this.#keyOf(footprint), await codec.encode(Buffer.from(clusterName), this.#folder));
  }

  delete(footprint: Footprint): Promise<void> {
    return this.#archive.store.delete(this.#keyOf(footprint));
  }

  /** Returns '' if the cluster has no name, or the object cannot be read. */
  async clusterNameIn(footprint: Footprint): Promise<string> {
    const { store, codec } = this.#archive;
    try {
      const stored = await store.get(this.#keyOf(footprint));
      return stored === null ? '' : new TextDecoder().decode(await codec.decode(stored, this.#folder));
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return '';
    }
  }

  #keyOf(footprint: Footprint): string {
    return `${this.#folder}/${footprintName(footprint)}`;
  }
}
