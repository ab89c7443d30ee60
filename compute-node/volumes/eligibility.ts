/**
 * Keeps a compute node from being the primary of a volume whose mode it cannot serve.
 *
 * A takeover reads the mode only after it has won the epoch, so the first one is given up afterwards. Later
 * attempts read the mode first, and so do not disturb the takeover of a node that is eligible.
 */
import { BoundedMap } from '../../src/base/bounded-map.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { VolumeHeld, type VolumePrimary } from '../cluster/io/primary-survey.ts';

/** A volume that is no longer remembered only costs one more takeover that is given up. */
const MAX_REMEMBERED_REFUSALS = 16_384;

/** Another compute node must open the volume. */
export class Ineligible extends TidemarkError {
  constructor(message: string, nextStep: string) {
    super('UNAVAILABLE', message, { nextStep });
  }
}

/** Returns the reason why this node must not be the primary of a volume with this mode, or null. */
export type EligibilityRule = (name: string, mode: VolumeMode) => Ineligible | null;

interface EligibilityOptions {
  readonly readMode: (volume: VolumeId) => Promise<VolumeMode>;
  readonly primaryElsewhere: (named: NamedVolume) => Promise<VolumePrimary | null>;
}

export class Eligibility {
  /** Null if this node can serve every mode. */
  rule: EligibilityRule | null = null;
  readonly #options: EligibilityOptions;
  readonly #refused = new BoundedMap<VolumeId, true>(MAX_REMEMBERED_REFUSALS);

  constructor(options: EligibilityOptions) {
    this.#options = options;
  }

  wasRefused(volume: VolumeId): boolean {
    return this.#refused.has(volume);
  }

  /** Throws Ineligible. */
  require({ name, volume }: Pick<NamedVolume, 'name' | 'volume'>, mode: VolumeMode): void {
    const refusal = this.rule?.(name, mode) ?? null;
    this.#refused.delete(volume);
    if (refusal === null) return;
    this.#refused.set(volume, true);
    throw refusal;
  }

  /** Checks the stored mode. Rejects with Ineligible. */
  async requireStored(named: NamedVolume): Promise<void> {
    this.require(named, await this.#options.readMode(named.volume));
  }

  /** Works like `requireStored`, but rejects with VOLUME_HELD if another node can serve the request. */
  async beforeTakeover(named: NamedVolume): Promise<void> {
    try {
      await this.requireStored(named);
    } catch (error) {
      const primary = error instanceof Ineligible ? await this.#options.primaryElsewhere(named) : null;
      throw primary === null ? error : new VolumeHeld(named.name, primary);
    }
  }
}
