/**
 * Gives a name to a new volume, and drops the volume that had it. This runs at the old volume's primary, where
 * requests for the name wait meanwhile.
 *
 * Invariants
 * 1. One change of the name register decides. A crash leaves either volume without a name, and the sweep drops it.
 * 2. The old volume acknowledges no write after that change. It is closed here first. Its mode announces the reset,
 *    so a node that opens it anyway claims the name, and either the claim or the change fails (`resetWatcher`).
 * 3. The name moves only if each acknowledged snapshot has a keeper (timelines/keepers.ts, despite-reset.ts).
 * 4. The new volume is cleaned up only when it is certain that it cannot get the name.
 * 5. The new volume's LSNs continue above the old one's, so session tokens stay valid.
 */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { toLsn } from '../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import { newVolumeId } from '../../timelines/clone.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import { keepName } from '../../timelines/despite-reset.ts';
import { keeperName } from '../../timelines/keepers.ts';
import { type KeptSnapshot, modeWithOrigin } from '../../timelines/origin.ts';
import type { Pin } from '../../timelines/pins/pins.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import { modeOf, type VolumeModes } from '../../volumes/modes.ts';
import type { VolumeWatcher } from '../../volumes/opener.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';

export interface PreviewContext extends ComputeContext {
  readonly timelines: TimelinesOnNode;
  readonly modes: VolumeModes;
}

/** The volume that a reset replaces. */
export interface ReplacedVolume {
  readonly named: NamedVolume;
  readonly opened: OpenedVolume;
}

/** DEPOSED makes idle connections and waiting batches continue by the volume's name. */
export function wasReset(name: string): TidemarkError {
  return new Deposed('renamed', `volume '${name}' was reset`, {
    nextStep: 'Retry the request. If a transaction was open, retry it from the start.',
  });
}

export function changedDuringReset(name: string): TidemarkError {
  return new Deposed('closed', `volume '${name}' was moved, changed or dropped during its reset`, {
    nextStep: 'The reset had no effect. Run it again.',
  });
}

/** Applies invariant 2 to every opening. */
export function resetWatcher(context: ComputeContext): VolumeWatcher {
  return {
    needs: () => false,
    async onMode({ name, log, mode }) {
      if (!(await keepName(context, { name, volume: log.volume }, mode))) throw wasReset(name);
    },
  };
}

/** Creates the keeper of one snapshot of the old volume. */
export async function keepSnapshot(
  context: PreviewContext,
  successor: NamedVolume,
  { name: pinName, point }: Pin,
  committedAtMicros: number | null,
): Promise<KeptSnapshot> {
  const { name } = successor;
  const snapshot = pinName.slice(SNAPSHOT_PIN_PREFIX.length);
  const keeper = newVolumeId(context.random);
  const from = { ...(await new Lineage(context.directory).resolve(point)), committedAtMicros };
  const mode = modeWithOrigin(context, { keeps: { name, snapshot, successor: successor.volume } });
  const choices = { volume: keeper, mode, snapshot, expiresInMs: 0 };
  await context.timelines.cloneAt(from, keeperName(name, keeper), choices);
  return { name: snapshot, keeper, lsn: point.lsn, committedAtMicros };
}

/**
 * Moves the name, unless `check` rejects once the reset is announced. After any error but OUTCOME_UNKNOWN, `successor`
 * will never get it.
 */
export async function moveName(
  context: PreviewContext,
  { named, opened }: ReplacedVolume,
  successor: NamedVolume,
  check: () => Promise<void>,
): Promise<void> {
  const { directory, volumes, modes, timers, backups } = context;
  const { name } = named;
  const generation = (named.move?.generation ?? 0) + 1;
  await modes.update(opened, { features: { ...modeOf(opened).features, resetGeneration: generation } });
  const announced = modeOf(opened);
  try {
    await backups?.beforeDrop(name);
    await check();
    // A node that took the volume over before the announcement has not read it.
    await opened.log.confirmReadable();
    await volumes.transition(name, 'mode', async (guard) => {
      if ((await guard.current()) !== opened || modeOf(opened) !== announced) throw changedDuringReset(name);
      await guard.drain(deadlinesOf(timers).drainMs);
      await guard.reopen(wasReset(name), {
        find: () => successor,
        force: true,
        // A transaction that has outlasted the drain may still commit.
        openAboveLsn: toLsn(opened.log.headLsn + directory.cluster.constants.lal),
        beforeOpening: async () => {
          if (!(await directory.names.bind(successor, named.volume, generation, { dropsFrom: true })))
            throw changedDuringReset(name);
        },
      });
    });
  } catch (error) {
    if (!(await hasMoved(context, named, successor, generation))) throw error;
  }
}

/** Settles a change of the name that failed or was not confirmed. The claim keeps it from taking effect later. */
async function hasMoved(
  { directory }: ComputeContext,
  { name, volume }: NamedVolume,
  successor: NamedVolume,
  generation: number,
): Promise<boolean> {
  try {
    if (await directory.names.claim(name, volume, generation + 1)) return false;
    return (await directory.lookup(name))?.volume === successor.volume;
  } catch (cause) {
    throw new TidemarkError('OUTCOME_UNKNOWN', `volume '${name}' may or may not have been reset`, {
      cause,
      nextStep: 'Run `tidemark status` to check the storage nodes, then repeat the reset.',
    });
  }
}

/** Drops the volume that has lost its name. The sweep continues after a failure. */
export async function dropReplaced(context: PreviewContext, old: NamedVolume): Promise<void> {
  const { volumes, timelines, backups, logger } = context;
  const { name, volume } = old;
  try {
    await volumes.endDropped(old, wasReset(name));
    await timelines.giveUp(old);
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    logger.log('warn', 'cleanup of a volume that a reset has replaced will continue later', { name, error });
  }
  // The backup that is running under the name is the successor's, so this must not wait for it.
  await backups?.afterDrop(volume, name);
}
