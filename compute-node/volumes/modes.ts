/**
 * Changes the mode (src/register/mode.ts) of a volume at its primary.
 *
 * Invariants
 * 1. A primary reads the mode after its takeover, and then confirms its epoch (opener.ts). So the run that the
 *    takeover closed was the last one, and if the mode is frozen, the end of that run is final.
 * 2. Every change is a compare-and-set on a mode that was confirmed in this way, or that this primary wrote.
 * 3. A change of kind takes effect through a forced takeover, which fences every primary that read the old
 *    mode. After a change that failed, the volume is closed, because the stored mode is then unknown.
 * 4. A change succeeds only if that takeover finds the new mode. A rival may have been the primary in between, and
 *    may have made a frozen volume writable again.
 */
import { Deposed } from '../../src/base/deposed.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Random, Timers } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { DEFAULT_MODE, type VolumeMode } from '../../src/register/mode.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import type { SlotGuard } from './guard.ts';
import type { OpenVolumes } from './open.ts';
import type { OpenedVolume } from './registry.ts';
import { deadlinesOf } from '../../src/base/deadlines.ts';
import type { SettingsChange } from '../../src/register/settings.ts';

const MODE_ID_CHARS = 12;

export type NextMode = Omit<VolumeMode, 'id'>;

export interface ModeChangeOptions {
  /** If true, transactions that outlast the drain make the change fail with IN_USE, and continue unharmed. */
  readonly mustDrain?: boolean;
}

export interface VolumeModesOptions {
  readonly directory: Pick<VolumeDirectory, 'settings'>;
  readonly volumes: Pick<OpenVolumes, 'transition' | 'lookup'>;
  readonly random: Random;
  readonly timers?: Timers;
}

/** Returns the mode of a volume that is open here. */
export function modeOf(opened: Pick<OpenedVolume, 'mode'>): VolumeMode {
  return opened.mode ?? DEFAULT_MODE;
}

export class VolumeModes {
  readonly #options: VolumeModesOptions;

  constructor(options: VolumeModesOptions) {
    this.#options = options;
  }

  /**
   * Drains the volume, commits the mode and takes the volume over again. Waiting batches are retried in the
   * new mode. Resolves with the reopened volume. Rejects with DEPOSED if `opened` or its mode is outdated.
   */
  change(
    opened: OpenedVolume,
    next: NextMode,
    { mustDrain = false }: ModeChangeOptions = {},
  ): Promise<OpenedVolume> {
    const { volumes } = this.#options;
    const { name, log } = opened;
    const { drainMs } = deadlinesOf(this.#options.timers);
    const find = async (): Promise<NamedVolume> => {
      const named = await volumes.lookup(name);
      if (named.volume !== log.volume) throw modeChanged(name);
      return named;
    };
    return this.#ifCurrent(opened, 'mode', async (guard) => {
      if (!mustDrain) await guard.drain(drainMs);
      else if (!(await guard.tryDrain(drainMs))) {
        throw new TidemarkError(
          'IN_USE',
          `a transaction or statement on volume '${name}' did not end within ${drainMs} ms`,
          { nextStep: 'Nothing was changed. Retry when it has ended.' },
        );
      }
      const { id } = await this.#commit(guard, opened, next);
      const reopened = await guard.reopen(modeChanged(name), { find, force: true });
      if (modeOf(reopened).id !== id) throw modeChanged(name);
      return reopened;
    });
  }

  /** Commits new fields without a takeover. The kind stays, and clients notice nothing. Rejects as `change`. */
  update(opened: OpenedVolume, next: Partial<Omit<NextMode, 'kind'>>): Promise<void> {
    return this.#ifCurrent(opened, 'update', async (guard) => {
      opened.mode = await this.#commit(guard, opened, { ...modeOf(opened), ...next });
    });
  }

  /**
   * Commits the mode of a volume that is not open here. The caller must take it over afterwards, or know that
   * `expected` allows no writes. Rejects with DEPOSED if the stored mode is another. `change` is committed
   * together with the mode.
   */
  async swap(
    { name, volume }: NamedVolume,
    expected: VolumeMode,
    next: NextMode,
    change?: SettingsChange,
  ): Promise<void> {
    if (!(await this.#options.directory.settings.swapMode(volume, expected, this.withId(next), change)))
      throw modeChanged(name);
  }

  /** Reads the stored mode of a volume, wherever it is open. */
  read(volume: VolumeId): Promise<VolumeMode> {
    return this.#options.directory.settings.readMode(volume);
  }

  withId(next: NextMode): VolumeMode {
    return { ...next, id: this.#options.random.id(MODE_ID_CHARS) };
  }

  /** The caller computed its change from the mode at the time of the call, so that mode must still hold. */
  #ifCurrent<T>(
    opened: OpenedVolume,
    by: 'mode' | 'update',
    work: (guard: SlotGuard) => Promise<T>,
  ): Promise<T> {
    const expected = modeOf(opened);
    return this.#options.volumes.transition(opened.name, by, async (guard) => {
      if ((await guard.current()) !== opened || modeOf(opened) !== expected) throw modeChanged(opened.name);
      return work(guard);
    });
  }

  async #commit(guard: SlotGuard, opened: OpenedVolume, next: NextMode): Promise<VolumeMode> {
    const { directory } = this.#options;
    const mode = this.withId(next);
    try {
      if (await directory.settings.swapMode(opened.log.volume, modeOf(opened), mode)) return mode;
      throw modeChanged(opened.name);
    } catch (error) {
      await guard.close(modeChanged(opened.name));
      throw error;
    }
  }
}

/** DEPOSED makes connections retry their batch, by the volume's name. */
export function modeChanged(name: string): TidemarkError {
  return new Deposed('mode', `volume '${name}' was reopened, because its mode changed`, {
    nextStep: 'Retry the request. If a transaction was open, retry it from the start.',
  });
}
