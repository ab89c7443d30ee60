/**
 * `tidemark snapshot` manages snapshots: named points in time that are kept until they are dropped, even
 * after they leave the history window.
 */
import type { Command } from 'commander';
import { isTidemarkError, orElse } from '../../src/base/errors.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import { formatPointInTime, splitPointInTime } from '../../src/timeline/point-in-time.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { isPattern } from '../../client/remote/select-volumes.ts';
import { TimelinesClient } from '../../client/remote/timelines.ts';
import type { CliContext } from '../terminal/context.ts';
import { pointInTimeText } from '../terminal/points-in-time.ts';
import { renderSnapshots } from '../reports/timelines-report.ts';
import {
  addContinueOption,
  addVolumesOptions,
  fixedTime,
  onVolumes,
  type Outcome,
  PATTERN_HELP,
  unchanged,
  type VolumesFlags,
} from './on-volumes.ts';
import { targetAndVolumes, targetCommand, type TargetFlags, VOLUME_DEFAULT_HELP } from './target-options.ts';

type SnapshotFlags = TargetFlags & VolumesFlags;

export function addSnapshotCommand(program: Command, context: CliContext): void {
  const snapshot = program
    .command('snapshot')
    .description('Create, list and drop snapshots, which are named points in time of a volume.');
  const sub = (name: string, description: string): Command =>
    addVolumesOptions(targetCommand(snapshot, name)).description(description);

  addContinueOption(sub('create', 'Create a snapshot, which keeps a point in time until you drop it.'))
    .argument(
      '<VOLUME[@WHEN]>',
      `volume ${PATTERN_HELP}, or a point in time in its history window: main, main@-15m, main@lsn:123`,
    )
    .argument('<NAME>', 'snapshot name, of a–z, 0–9 and "-"')
    .option('-y, --yes', 'accepted, although nothing is asked')
    .action((source: string, name: string, flags: SnapshotFlags) => create(source, name, flags, context));

  sub('list', 'List the snapshots of a volume.')
    .argument('[VOLUME]', `volume, ${PATTERN_HELP}; ${VOLUME_DEFAULT_HELP}`)
    .action(async (given: string | undefined, flags: SnapshotFlags) => {
      const [target, wanted] = await targetAndVolumes(flags, context, given);
      const work = async (volume: string): Promise<Outcome> => {
        const snapshots = await new TimelinesClient(target).snapshots(volume);
        const heading = isPattern(wanted) && snapshots.length > 0 ? `${volume}:\n` : '';
        return { result: { snapshots }, text: heading + renderSnapshots(snapshots, volume, context.style) };
      };
      await onVolumes(context, flags, { target, wanted, work });
    });

  sub('drop', 'Drop a snapshot. Its point in time is then kept only while it is in the history window.')
    .argument('<VOLUME>', `volume, ${PATTERN_HELP}`)
    .argument('<NAME>')
    .option('-y, --yes', 'do not ask before dropping the snapshots of a pattern')
    .action(async (given: string, name: string, flags: SnapshotFlags) => {
      const [target, wanted] = await targetAndVolumes(flags, context, given);
      await onVolumes(context, flags, {
        ...{ target, wanted },
        question: (volumes) => (isPattern(wanted) ? `Drop snapshot ${name} of ${volumes}?` : null),
        work: (volume) =>
          new TimelinesClient(target).dropSnapshot(volume, name).then(
            (result) => ({ result, text: `Dropped snapshot ${result.name} of ${result.volume}.\n` }),
            (error: unknown) =>
              isPattern(wanted) && isTidemarkError(error, 'SNAPSHOT_NOT_FOUND')
                ? unchanged(volume, `has no snapshot ${name}`)
                : Promise.reject(error),
          ),
      });
    });
}

async function create(
  source: string,
  name: string,
  flags: SnapshotFlags,
  context: CliContext,
): Promise<void> {
  const { name: given, pointInTime } = splitPointInTime(source);
  const [target, wanted] = await targetAndVolumes(flags, context, given);
  const startedAtMs = flags.continue ?? Date.now();
  const at =
    pointInTime && (isPattern(wanted) ? fixedTime(pointInTime, startedAtMs) : formatPointInTime(pointInTime));
  const pointOf = (volume: string, when: string | null) =>
    new AdminClient(target).call('GET /-/volumes/NAME/moment', {
      names: [volume],
      query: when === null ? {} : { at: when },
    });
  /** Returns true if an existing snapshot is what this run would have made, and not that of an earlier run. */
  const isOfThisRun = async (volume: string, snapshot: ReadPoint): Promise<boolean> => {
    const isContinued = at === null && flags.continue !== undefined;
    const when = isContinued ? new Date(startedAtMs).toISOString() : at;
    const wanted = await pointOf(volume, when).catch(orElse(null, 'BEFORE_CREATION'));
    if (wanted === null) return isContinued && (await pointOf(volume, null)).volume === snapshot.volume;
    return (
      wanted.volume === snapshot.volume &&
      (isContinued ? snapshot.lsn >= wanted.lsn : snapshot.lsn === wanted.lsn)
    );
  };
  const work = async (volume: string): Promise<Outcome> => {
    try {
      const result = await new TimelinesClient(target).createSnapshot(volume, name, at);
      const when = pointInTimeText(result.lsn, result.committedAtMicros);
      return {
        result,
        text: `Created snapshot ${volume}@${name} at ${when}. It is kept until you drop it.\n`,
      };
    } catch (error) {
      if (!isPattern(wanted) || !isTidemarkError(error, 'SNAPSHOT_EXISTS')) throw error;
      const existing = await pointOf(volume, name);
      if (!(await isOfThisRun(volume, existing))) throw error;
      const when = pointInTimeText(existing.lsn, existing.committedAtMicros);
      return unchanged(volume, `already has snapshot ${name}, at ${when}`);
    }
  };
  await onVolumes(context, flags, { target, wanted, work, startedAtMs });
}
