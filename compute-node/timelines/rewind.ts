/** The takeover that carries out a backtrack (backtrack.ts) on the volume's primary. */
import { Deposed } from '../../src/base/deposed.ts';
import type { TidemarkError } from '../../src/base/errors.ts';
import { hasCodeIn, MOVED } from '../../src/base/retry-codes.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { DEFAULT_MODE, requireWritable } from '../../src/register/mode.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import { continuesFrom, leftBehind, leftByClosing } from '../../src/timeline/ancestry.ts';
import { headRun } from '../../src/timeline/visibility.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { readManifest } from '../cluster/io/volume-registers.ts';
import type { NewEpoch } from '../cluster/manifests.ts';
import type { ComputeContext } from './context.ts';

/**
 * Closes the volume's head run and opens a new run from the target. Existing connections fail with
 * `reason`, and new requests wait. Resolves with the last LSN of the state that was left behind. Rejects
 * with VOLUME_HELD or DEPOSED if another compute node took the volume before the backtrack was committed.
 */
export async function rewind(
  { directory, volumes }: Pick<ComputeContext, 'directory' | 'volumes'>,
  named: NamedVolume,
  rewindTo: NonNullable<NewEpoch['rewindTo']>,
  reason: TidemarkError,
): Promise<{ readonly leftAtLsn: Lsn }> {
  // Opening the gate may need a change of the mode, so this wait comes before the transition.
  await (await volumes.current(named.name))?.gate?.whenOpen();
  return volumes.transition(named.name, 'backtrack', async (guard) => {
    const { log, mode = DEFAULT_MODE, gate } = await guard.open();
    requireWritable(named.name, mode, 'be backtracked');
    if (log.volume !== named.volume)
      throw new Deposed('renamed', `the name '${named.name}' has moved to another volume`, {
        nextStep: 'Check which volume has the name now before you retry.',
      });
    if (gate?.isOpen === false)
      throw new Deposed('region', `another region may have become the primary region of '${named.name}'`);
    // These checks hold for this run only. A later primary may have frozen the volume without this node knowing.
    const ifHeadIs = headRun(log.past.manifest.runs).id;
    const { volume } = named;
    const leftIn = ({ runs }: ManifestValue): Lsn | null =>
      runs.at(-2)?.id === ifHeadIs || continuesFrom(runs, volume, rewindTo)
        ? leftBehind(runs, volume)
        : leftByClosing(runs, volume, ifHeadIs, rewindTo);
    let leftAtLsn: Lsn | null = null;
    try {
      await guard.reopen(reason, {
        find: () => named,
        rewindTo: { ...rewindTo, ifHeadIs },
        beforeOpening: ({ manifest }) => {
          leftAtLsn = leftIn(manifest);
        },
      });
    } catch (error) {
      if (!hasCodeIn(error, MOVED)) throw error;
      // Another node has taken the volume. If it found the backtrack committed, a retry would undo its commits.
      const { registers } = directory;
      leftAtLsn ??= leftByClosing((await readManifest(registers, named)).runs, volume, ifHeadIs, rewindTo);
      if (leftAtLsn === null) throw error;
    }
    if (leftAtLsn !== null) return { leftAtLsn };
    throw new Deposed('newer-epoch', `another compute node took over '${named.name}' before the backtrack`, {
      nextStep: 'Retry; the volume was not backtracked.',
    });
  });
}
