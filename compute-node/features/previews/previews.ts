/**
 * Makes previews: clones that can be reset, and masked copies. Either is first built as a volume without a name,
 * which no client can reach and which the sweep (timelines/sweep.ts) removes after a crash. It gets the name last.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import { DEFAULT_MODE } from '../../../src/register/mode.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import { checkVolumeName, type NamedVolume, volumeExists } from '../../cluster/io/directory.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import { creationTimedOut } from '../../cluster/io/volume-records.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import type { Preview } from '../../timelines/api.ts';
import { type CloneSource, namesLsn, refuseCycle } from '../../timelines/clone.ts';
import { despiteReset } from '../../timelines/despite-reset.ts';
import { type KeptSnapshot, modeWithOrigin, originOf } from '../../timelines/origin.ts';
import { changeRetention } from '../../timelines/pins/pins.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { lookUpAgain, requireSameTenant } from '../../timelines/same-tenant.ts';
import { limitsOfPreview } from './limits.ts';
import { interrupted, MaskedCopies, type MaskingOptions, type MaskObserver } from './masked-copies.ts';
import {
  changedDuringReset,
  dropReplaced,
  keepSnapshot,
  moveName,
  type PreviewContext,
  type ReplacedVolume,
  resetWatcher,
} from './replace-volume.ts';
import { type PreviewChoices, type PreviewPlan, planPreview, requireAsPlanned } from './reset-plan.ts';
import { ScrubbedExports } from './scrubbed-copies.ts';
import { requireUnprotected } from '../../../src/register/tenant.ts';

const EARLIER_VOLUME_WARNING =
  'the volume that had this name was not masked, so its clones and backups still have the original values';

interface PreviewTarget {
  readonly name: string;
  /** The volume that had the name when the request arrived. */
  readonly first: NamedVolume | null;
}

export class Previews {
  readonly #context: PreviewContext;
  readonly scrubbedExports: ScrubbedExports;
  readonly #copies: MaskedCopies;
  readonly #mutex = new KeyedMutex();

  constructor(context: PreviewContext, masking: MaskingOptions) {
    this.#context = context;
    this.scrubbedExports = new ScrubbedExports(context, masking);
    this.#copies = new MaskedCopies(context, masking);
    context.volumes.watch(resetWatcher(context));
  }

  /**
   * Creates or resets the volume `name`. Rejects like Timelines.clone, and with VOLUME_HELD if another node is the
   * primary of the volume to reset.
   */
  async make(
    source: CloneSource,
    name: string,
    choices: PreviewChoices,
    watch?: MaskObserver,
  ): Promise<Preview> {
    const { directory, volumes } = this.#context;
    checkVolumeName(name);
    refuseCycle(source, name);
    // A masked copy may take hours, and so may the wait for another one.
    const [firstSource, first] = await Promise.all([directory.lookup(source.name), directory.lookup(name)]);
    const attempt = (): Promise<Preview> =>
      volumes.keepOpen(name, () => this.#make(source, firstSource, { name, first }, choices, watch));
    return this.#mutex.take(name, () => despiteReset(this.#context, source.name, attempt));
  }

  /** Aborts the masked copies in progress, and resolves when they have been cleaned up. */
  async close(): Promise<void> {
    this.#copies.abort();
    await this.#mutex.settled();
  }

  async #make(
    source: CloneSource,
    firstSource: NamedVolume | null,
    target: PreviewTarget,
    choices: PreviewChoices,
    watch?: MaskObserver,
  ): Promise<Preview> {
    const context = this.#context;
    const { name } = target;
    const { mask, accept: accepted = [] } = choices;
    let old = await this.#replaced(target, choices);
    const from = await context.timelines
      .resolveKept(source.name, source.pointInTime)
      .finally(() => firstSource && lookUpAgain(context.directory, firstSource));
    let plan = await planPreview(context, from, old, choices);
    const {
      volume,
      warnings: ofMask,
      from: branch,
    } = mask === undefined
      ? {
          ...(await context.timelines.cloneAt(from, name, { isUnnamed: true, isExact: namesLsn(source) })),
          warnings: [],
        }
      : { ...(await this.#copies.make(from, name, { sql: mask, accepted }, watch)), from };
    const named = await context.directory.records.read(volume);
    if (named === null) throw creationTimedOut(name);
    const keepers: KeptSnapshot[] = [];
    const warnings = [...ofMask];
    try {
      if (mask !== undefined) {
        // The copy may have taken hours.
        old = await this.#replaced(target, choices);
        plan = await planPreview(context, from, old, choices);
      }
      warnings.push(...(await this.#prepare(named, from, plan, keepers, choices)));
      if (watch?.signal.aborted === true) throw interrupted();
      if (old === null) await this.#giveName(named, choices);
      else await moveName(context, old, named, requireAsPlanned.bind(null, context, old, plan));
    } catch (error) {
      if (!isTidemarkError(error, 'OUTCOME_UNKNOWN'))
        await this.#cleanUp([...keepers.map(({ keeper }) => keeper), volume]);
      throw error;
    }
    const { origin, expiresAtMicros, isNewlyMasked } = plan;
    if (old !== null) await dropReplaced(context, old.named);
    for (const listener of context.listeners) listener.onChanged?.(name);
    const event = old === null ? 'made a preview' : 'reset a volume';
    context.logger.log('info', event, { name, volume, from: source.name, isMasked: origin.isMasked });
    return {
      name,
      volume,
      from: branch,
      ...(expiresAtMicros !== undefined && { expiresAtMicros }),
      ...(context.backups !== undefined && plan.notes.wantsBackup === false && { isBackedUp: false }),
      startLsn: mask === undefined ? branch.point.lsn : BULK_LOADED_LSN,
      wasReset: old !== null,
      warnings: isNewlyMasked ? [...warnings, EARLIER_VOLUME_WARNING] : warnings,
    };
  }

  /** Opens the volume that has the name, or returns null if there is none. */
  async #replaced({ name, first }: PreviewTarget, { reset }: PreviewChoices): Promise<ReplacedVolume | null> {
    const { directory, volumes } = this.#context;
    const found = await directory.lookup(name);
    if (found === null) return null;
    if (!reset) throw volumeExists(name);
    if (first !== null) requireSameTenant(first, found);
    // Only a rival reset may have taken a name that was free.
    else if (originOf(await this.#context.readMode?.(found.volume)).isResettable !== true)
      throw volumeExists(name);
    requireUnprotected(found);
    await this.#context.blocks?.require(name, 'write');
    try {
      const opened = await volumes.get(name);
      // The opening may have claimed the name, so this lookup comes after it.
      const named = await volumes.lookup(name);
      if (named.volume === found.volume && named.volume === opened.log.volume) return { named, opened };
    } catch (error) {
      if (!isTidemarkError(error, 'VOLUME_DROPPED') && !isTidemarkError(error, 'VOLUME_NOT_FOUND'))
        throw error;
    }
    throw changedDuringReset(name);
  }

  /** Gives the new volume its settings, limits, origin and expiry, and returns warnings. It adds each new keeper to `keepers`. */
  async #prepare(
    named: NamedVolume,
    from: ResolvedPoint,
    plan: PreviewPlan,
    keepers: KeptSnapshot[],
    choices: PreviewChoices,
  ): Promise<readonly string[]> {
    const context = this.#context;
    const { registers, settings } = context.directory;
    const { origin, expiresAtMicros } = plan;
    const listed = plan.snapshots.length === 0 ? [] : await context.timelines.snapshots(named.name);
    for (const pin of plan.snapshots) {
      const snapshot = listed.find(({ name }) => SNAPSHOT_PIN_PREFIX + name === pin.name);
      if (snapshot === undefined) throw changedDuringReset(named.name);
      keepers.push(await keepSnapshot(context, named, pin, snapshot.committedAtMicros));
    }
    const [stored, retention] = await Promise.all([
      settings.read(from.point.volume),
      readRetention(registers, named),
    ]);
    const ofSource = sqlSettingsOf(stored);
    const offered = { maxBytes: ofSource.maxBytes, windowMs: retention.windowMs };
    const { maxBytes, windowMs, inherited, warnings } = limitsOfPreview(plan, offered, choices.maxBytes);
    const snapshots = [...(origin.snapshots ?? []), ...keepers];
    const mode = modeWithOrigin(context, { ...origin, snapshots, inherited }, plan.notes);
    const isSet = await settings.swapMode(named.volume, DEFAULT_MODE, mode, { ...ofSource, maxBytes });
    const changes = {
      ...(expiresAtMicros !== undefined && { expiresAtMicros }),
      ...(windowMs !== offered.windowMs && { windowMs }),
    };
    const { dropped } = await changeRetention(registers, named, (current) =>
      current.dropped || Object.keys(changes).length === 0 ? null : { ...current, ...changes },
    );
    if (!isSet || dropped) throw creationTimedOut(named.name);
    return warnings;
  }

  async #giveName(named: NamedVolume, { reset }: PreviewChoices): Promise<void> {
    const { directory } = this.#context;
    try {
      await directory.giveName(named);
    } catch (error) {
      // Another request has created the volume meanwhile, so a repetition of this one resets it.
      const isTaken =
        isTidemarkError(error, 'VOLUME_EXISTS') && (await directory.lookup(named.name)) !== null;
      throw reset && isTaken ? changedDuringReset(named.name) : error;
    }
  }

  async #cleanUp(volumes: readonly VolumeId[]): Promise<void> {
    const { directory, timelines, logger } = this.#context;
    try {
      for (const volume of volumes) {
        const record = await directory.records.read(volume);
        if (record !== null) await timelines.giveUp(record);
      }
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'cleanup of an incomplete preview is deferred', { error });
    }
  }
}
