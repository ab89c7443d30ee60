/**
 * A keepalive for a volume that has no name yet, which would otherwise be deleted as an orphan left by a
 * crash (timelines/sweep.ts). It periodically rewrites the retention register with its current value.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import { decodeRetention } from '../../src/register/codec.ts';
import { placeOf } from '../../src/register/place.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { Registers } from '../cluster/io/registers.ts';

export class Keepalive {
  readonly #registers: Registers;
  readonly #named: NamedVolume;
  readonly #timer: Timer;
  #giving: Promise<void> | null = null;
  #isAbandoned = false;

  constructor(registers: Registers, timers: Timers, named: NamedVolume, intervalMs: number) {
    this.#registers = registers;
    this.#named = named;
    this.#timer = timers.every(intervalMs, () => {
      this.#giving ??= this.#give().finally(() => {
        this.#giving = null;
      });
    });
  }

  /** True if the volume was deleted as an orphan despite the keepalive. It can then never get its name. */
  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  /** Stops the keepalive. No write is in flight once this resolves. */
  async end(): Promise<void> {
    this.#timer.cancel();
    await this.#giving;
  }

  async #give(): Promise<void> {
    try {
      const { content } = await this.#registers.changeVolume(
        'retention',
        this.#named.volume,
        placeOf(this.#named),
        (current) => (current === null || decodeRetention(current).dropped ? null : current),
      );
      this.#isAbandoned = content.value === null || decodeRetention(content.value).dropped;
    } catch (error) {
      // The next keepalive may succeed. If none does, the bulk load detects the deletion when it finishes.
      if (!isTidemarkError(error)) throw error;
    }
  }
}
