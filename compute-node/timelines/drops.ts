/**
 * Drops volumes, on request or when they expire. A volume is dropped once it has lost its name. The rest is cleanup
 * (cleanup.ts), which the sweep of any compute node resumes after a crash.
 *
 * A drop succeeds only when the volume is fenced and its name is free. A repeated drop finishes an interrupted one.
 */
import { isTidemarkError, orElse, TidemarkError } from '../../src/base/errors.ts';
import { MOVED_OR_UNAVAILABLE } from '../../src/base/retry-codes.ts';
import { deploymentOf, endsByItself } from '../../src/register/deployment.ts';
import { modeRefusal } from '../../src/register/mode.ts';
import type { RetentionValue } from '../../src/register/values.ts';
import { atPrimary } from '../cluster/io/at-primary.ts';
import { type NamedVolume, volumeNotFound } from '../cluster/io/directory.ts';
import { pause } from '../cluster/io/pause.ts';
import type { VolumePrimary } from '../cluster/io/primary-survey.ts';
import { retryWhileMoving } from '../cluster/io/retry-while-moving.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import type { OpenedVolume } from '../volumes/registry.ts';
import type { DropOptions } from './api.ts';
import { Cleanup, isNamed } from './cleanup.ts';
import { Sweep } from './sweep.ts';
import type { ComputeContext } from './context.ts';
import { keptSnapshots } from './keepers.ts';
import { lifetimeOf } from './lifetime.ts';
import { asDropped, changeRetention } from './pins/pins.ts';
import { requireUnprotected } from '../../src/register/tenant.ts';

/** A connection closes shortly after its client got the last response. A drop waits this long for that. */
const CLOSING_MS = 500;
const CLOSING_POLL_MS = 10;

export class Drops {
  readonly #context: ComputeContext;
  readonly #cleanup: Cleanup;
  readonly #sweep: Sweep;

  /** `onUnpinned` is called with a parent volume after a clone's pin was removed from it. */
  constructor(
    context: ComputeContext,
    orphanAgeMs?: number,
    onUnpinned: (parent: NamedVolume) => void = () => {},
  ) {
    this.#context = context;
    this.#cleanup = new Cleanup(context, onUnpinned);
    this.#sweep = new Sweep(context, this.#cleanup, orphanAgeMs);
  }

  async drop(
    name: string,
    { force = false, skipBackup = false, volume }: DropOptions = {},
  ): Promise<{ name: string }> {
    const { backups, directory, logger, volumes } = this.#context;
    const named = (await directory.lookup(name)) ?? directory.names.dropping(name);
    if (named === null) throw volumeNotFound(name);
    if (volume !== undefined && volume !== named.volume) {
      throw new TidemarkError('WRONG_MODE', `the name '${name}' now belongs to another volume`, {
        nextStep: 'Nothing was dropped. Check that volume before you drop it.',
      });
    }
    requireUnprotected(named);
    const mode = await this.#context.readMode?.(named.volume);
    if (endsByItself(deploymentOf(mode)) && mode?.kind === 'writable') {
      if (await this.#endDeployment(named, force, skipBackup)) return { name };
      return this.drop(name, { force, skipBackup, volume: named.volume });
    }
    if (mode !== undefined && (mode.kind !== 'writable' || mode.manager !== null))
      throw modeRefusal(name, mode, 'be dropped');
    if (directory.names.dropping(name) === null) {
      if (!force && (await this.#dropAtPrimary(named, skipBackup))) {
        await volumes.endDropped(named);
        return { name };
      }
      if (!skipBackup) await backups?.beforeDrop(name);
    }
    if (!(await directory.names.drop(named))) {
      throw new TidemarkError('WRONG_MODE', `volume '${name}' changed its mode while it was being dropped`, {
        nextStep: 'Nothing was dropped. Retry the request to learn whether the volume can be dropped now.',
      });
    }
    logger.log('info', 'dropped a volume', { name, volume: named.volume });
    try {
      await volumes.endDropped(named);
      for (const listener of this.#context.listeners) await listener.onUnnamed?.(named);
      if (force) await this.#closeAtPrimary(named);
      await this.clearAway(named);
    } catch (error) {
      if (!isTidemarkError(error) || this.#holdsName(named)) throw error;
      logger.log('warn', 'cleanup of a dropped volume will continue later', { name, error });
    }
    await backups?.afterDrop(name);
    return { name };
  }

  /**
   * Drops the volume if it has expired by `nowMicros`, unless it is protected, has clones or snapshots, or is managed.
   * Rejects with BACKUP_BEHIND while its backup lacks commits.
   * The mark comes before the name's removal here (clone-expiry.ts), and the next call finishes what a crash leaves.
   */
  async expire(named: NamedVolume, nowMicros: number): Promise<void> {
    const { backups, directory, logger } = this.#context;
    const { name, volume } = named;
    const isDue = (retention: RetentionValue): boolean =>
      !retention.dropped &&
      lifetimeOf({ retention }).expires &&
      (retention.expiresAtMicros ?? 0) <= nowMicros;
    let retention = await readRetention(directory.registers, named);
    if (isDue(retention)) {
      const judgedMicros = retention.expiresAtMicros;
      const isProtected = (await directory.lookup(name))?.tenant?.deleteProtection;
      const settings = { mode: await directory.settings.readMode(volume) };
      if (!lifetimeOf({ settings, retention, isProtected }).expires) return;
      if ((await keptSnapshots(this.#context, named)).length > 0) return;
      await backups?.beforeDrop(name);
      // Several nodes may get here at once. Only the one that makes the mark reports the drop.
      let isMarkedHere = false;
      retention = await changeRetention(directory.registers, named, (current) => {
        isMarkedHere = isDue(current) && current.expiresAtMicros === judgedMicros;
        // The next sweep finds an interrupted drop by its expiry.
        return isMarkedHere ? { ...current, ...asDropped(volume, current) } : null;
      });
      if (isMarkedHere) logger.log('info', 'dropped a clone that has expired', { name, volume });
    }
    if (!retention.dropped) return;
    await this.#closeAtPrimary(named);

    // The protection came after the mark, so its request has failed.
    if (!(await directory.names.drop(named).catch(orElse(true, 'VOLUME_PROTECTED')))) return;
    await this.clearAway(named);
    await backups?.afterDrop(name);
  }

  /** Cleans up a dropped or half-made volume as far as is possible now. */
  async clearAway(named: NamedVolume): Promise<void> {
    await this.#cleanup.run(named);
  }

  /** Resumes unfinished drops and cleans up orphans. */
  sweep(): Promise<void> {
    return this.#sweep.run();
  }

  /** Only the primary can end a deployment. Returns true if that is another node, which has then dropped the volume. */
  #endDeployment({ name, volume }: NamedVolume, force: boolean, skipBackup: boolean): Promise<boolean> {
    const { listeners, primaries } = this.#context;
    const here = async (): Promise<boolean> => {
      for (const listener of listeners) await listener.onDropOfDeployed?.(name, skipBackup);
      return false;
    };
    return atPrimary(this.#context, here, (primary) =>
      primaries.drop(primary, name, volume, skipBackup).then(
        () => true,
        (error: unknown) => (force && isTidemarkError(error, 'IN_USE') ? false : Promise.reject(error)),
      ),
    );
  }

  #holdsName({ name, volume }: NamedVolume): boolean {
    const { listing, names } = this.#context.directory;
    return (listing.names.get(name) ?? names.dropping(name))?.volume === volume;
  }

  /** A primary that closes the volume returns its lease, so the fence need not wait for that to expire. */
  async #closeAtPrimary(named: NamedVolume): Promise<void> {
    const { volumes, primaries } = this.#context;
    try {
      const primary = await volumes.primaryElsewhere(named);
      if (primary !== null) await primaries.closeDropped(primary, named.name, named.volume);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    }
  }

  /**
   * Forwards the drop to the primary, because only it knows the volume's connections. Returns true if another
   * node has dropped the volume, and false if this node must. Rejects with IN_USE.
   */
  async #dropAtPrimary(named: NamedVolume, skipBackup: boolean): Promise<boolean> {
    const { name } = named;
    const { volumes, primaries } = this.#context;
    let requested: VolumePrimary | null = null;
    try {
      return await retryWhileMoving(this.#context, MOVED_OR_UNAVAILABLE, async () => {
        // The request may have succeeded although its response was lost.
        if (requested !== null && !(await isNamed(this.#context, named))) return !this.#holdsName(named);
        const opened = await volumes.current(name);
        if (opened?.log.volume === named.volume) {
          await this.#refuseIfConnected(opened);
          return false;
        }
        const primary = await volumes.primaryElsewhere(named);
        if (primary === null) return false;
        requested = primary;
        await primaries.drop(primary, name, named.volume, skipBackup);
        return true;
      });
    } catch (error) {
      const primary = requested as VolumePrimary | null;
      if (primary === null || !isTidemarkError(error, 'UNAVAILABLE')) throw error;
      const why = `its primary, compute node ${primary.computeId} at ${primary.url}, does not respond`;
      throw inUse(name, why);
    }
  }

  async #refuseIfConnected({ name, engine }: OpenedVolume): Promise<void> {
    for (const listener of this.#context.listeners) await listener.onDropWanted?.(name);
    for (let waitedMs = 0; ; waitedMs += CLOSING_POLL_MS) {
      const { connections } = engine.status();
      if (connections === 0) return;
      if (waitedMs >= CLOSING_MS)
        throw inUse(name, `it has ${connections} open connection${connections === 1 ? '' : 's'}`);
      await pause(this.#context.timers, CLOSING_POLL_MS);
    }
  }
}

function inUse(name: string, why: string): TidemarkError {
  return new TidemarkError('IN_USE', `volume '${name}' is in use: ${why}`, {
    nextStep: 'Close its connections, or force the drop; open connections then fail with VOLUME_DROPPED.',
  });
}
