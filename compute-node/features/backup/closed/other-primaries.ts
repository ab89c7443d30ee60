/**
 * Notices when another compute node stops being the primary of a volume, whose backup may then be unfinished. A node
 * that dies loses all its volumes at once, so a few of each node's volumes stand for the rest.
 */
import { orElse } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { rotate } from '../../../cluster/io/listing/agenda.ts';

const PROBES_PER_PRIMARY = 4;

export class OtherPrimaries {
  readonly #volumes = new Map<string, Set<VolumeId>>();
  readonly #doubted = new Map<VolumeId, string>();

  has(volume: VolumeId): boolean {
    return [...this.#volumes.values()].some((volumes) => volumes.has(volume));
  }

  add(volume: VolumeId, primary: string): void {
    this.#volumes.getOrInsert(primary, new Set()).add(volume);
  }

  /** Has the next `takeReleased` probe the volume out of turn. */
  doubt(volume: VolumeId): void {
    for (const [primary, volumes] of this.#volumes)
      if (volumes.has(volume)) this.#doubted.set(volume, primary);
  }

  delete(volume: VolumeId): void {
    this.#doubted.delete(volume);
    for (const [primary, volumes] of this.#volumes)
      if (volumes.delete(volume) && volumes.size === 0) this.#volumes.delete(primary);
  }

  /** Removes and returns the volumes that have lost their primary. It probes on while it finds such volumes. */
  async takeReleased(primaryOf: (volume: VolumeId) => Promise<string | undefined>): Promise<VolumeId[]> {
    const released: VolumeId[] = [];
    const probe = async (volume: VolumeId, primary: string): Promise<void> => {
      const found = await primaryOf(volume).catch(orElse(primary));
      if (found === primary) return;
      this.delete(volume);
      released.push(volume);
    };
    for (const [primary, volumes] of this.#volumes) {
      for (let before = -1; before < released.length;) {
        before = released.length;
        await Promise.all(rotate(volumes, PROBES_PER_PRIMARY).map((volume) => probe(volume, primary)));
      }
    }
    for (const [volume, primary] of [...this.#doubted])
      if (this.#doubted.delete(volume)) await probe(volume, primary);
    return released;
  }
}
