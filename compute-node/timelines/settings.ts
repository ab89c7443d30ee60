/**
 * Reads and changes a volume's settings, which apply to all its clients. A change is committed first, and
 * then the primary is notified.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { deploymentOf } from '../../src/register/deployment.ts';
import { modeRefusal, type VolumeMode, firstNotesOf } from '../../src/register/mode.ts';
import { type SettingsChange, sqlSettingsOf } from '../../src/register/settings.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { VolumeSettings } from './api.ts';
import { isOfTenant, tokenRevoked } from '../../src/register/tenant.ts';
import type { ComputeContext } from './context.ts';
import { despiteSwitch } from './despite-switch.ts';
import { noteOwnLimit, noteSizeAtLimit } from './limit-notes.ts';

export class SettingsOfVolumes {
  readonly #context: ComputeContext;

  constructor(context: ComputeContext) {
    this.#context = context;
  }

  async read(name: string): Promise<VolumeSettings> {
    const { backups, volumes, directory } = this.#context;
    // The name almost always leads to the volume that is open under it, so both reads can share a round.
    const likely = volumes.stateOf(name).volume?.log.volume;
    const [named, early] = await Promise.all([
      volumes.lookup(name),
      likely === undefined ? null : directory.settings.read(likely),
    ]);
    const { volume } = named;
    const stored = early?.volume === volume ? early : await directory.settings.read(volume);
    const member = deploymentOf(stored.mode);
    const isLeftOut = firstNotesOf(stored.mode).wantsBackup === false && (await backups?.isLeftOut?.(named));
    return {
      name,
      ...sqlSettingsOf(stored),
      ...(member && { deployment: member.role }),
      ...(isLeftOut && { isBackedUp: false }),
    };
  }

  /**
   * A node that opens the volume reads the settings after it has won the epoch. So it either reads the new
   * values, or is found here as the primary and notified.
   */
  async change(
    target: string | NamedVolume,
    change: SettingsChange,
    tenant?: VolumeId,
  ): Promise<VolumeSettings> {
    const { directory, primaries, logger, volumes } = this.#context;
    const [named, changed] = await despiteSwitch(this.#context, target, async (found) => {
      if (!isOfTenant(found, tenant)) throw tokenRevoked(found.name);
      const mode = await this.#context.readMode?.(found.volume);
      if (followsOtherRegion(mode)) throw modeRefusal(found.name, mode, 'change its settings');
      if (change.maxBytes !== undefined) {
        await noteOwnLimit(this.#context, found, 'maxBytes', change.maxBytes);
        await noteSizeAtLimit(this.#context, found, change.maxBytes);
      }
      return [found, await directory.settings.change(found.volume, change)] as const;
    });
    const { name } = named;
    if (!(await this.followHere(name))) {
      const primary = await volumes.primaryElsewhere(named);
      if (primary !== null) {
        await primaries.followSettings(primary, name).catch((error: unknown) => {
          if (!isTidemarkError(error)) throw error;
          logger.log(
            'warn',
            'a compute node will use the old settings of a volume until it reopens the volume',
            {
              name,
              computeId: primary.computeId,
              error,
            },
          );
        });
      }
    }
    // The mode is in the same register, so a change that finds the volume writable precedes any switchover.
    if (followsOtherRegion(changed.mode)) throw lostToOtherRegion(name);
    return { name, ...sqlSettingsOf(changed) };
  }

  /** Reloads the settings after a change. Returns false if the volume is not open here. */
  async followHere(name: string): Promise<boolean> {
    const opened = await this.#context.volumes.current(name);
    if (opened === null) return false;
    const stored = await this.#context.directory.settings.read(opened.log.volume);
    opened.engine.applySettings(sqlSettingsOf(stored));
    return true;
  }
}

/** Returns true if the other region's settings replace this volume's, or may do so when a switchover ends. */
function followsOtherRegion(mode: VolumeMode | undefined): mode is VolumeMode {
  return mode?.kind === 'secondary' || (mode?.kind === 'frozen' && deploymentOf(mode) === null);
}

function lostToOtherRegion(name: string): TidemarkError {
  return new TidemarkError(
    'OUTCOME_UNKNOWN',
    `the regions of volume '${name}' are changing their roles, and may lose the change`,
    {
      nextStep: 'Repeat the change in the primary region.',
    },
  );
}
