/** Resolves `VOLUME@WHEN` to a backup and a state in it. An ambiguous request is rejected. */
import { type Bound, gapsOf, isWithin } from '../../../src/backup/catalogue.ts';
import type { State } from '../../../src/backup/piece.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { clockBehindError, skewedTimeError, stampLeadMicros } from '../../../src/timeline/clock-skew.ts';
import { formatPointInTime, formatTime, type PointInTime } from '../../../src/timeline/point-in-time.ts';
import type { Archive } from '../archive/archive.ts';
import { isIndexedOpening } from '../archive/index-objects.ts';
import { type ArchiveSurvey, isCutOff } from '../archive/volume-archive.ts';

export interface RestoreSelection {
  readonly name: string;
  /** The point in time to restore, or null for the newest state. */
  readonly pointInTime: PointInTime | null;
  /** The backup's id or a prefix of it, for when several volumes had this name. */
  readonly id: string | null;
}

interface ChosenState {
  readonly survey: ArchiveSurvey;
  readonly bound: Bound;
  /** True if the requested time is later than the newest state in the backup. */
  readonly isPastEnd: boolean;
}

type FixedPointInTime = Exclude<PointInTime, { readonly kind: 'ago' }>;

const SEE_LIST = '`tidemark backup list` shows what can be restored.';

/** Rejects with NO_BACKUP, CORRUPT, SNAPSHOT_NOT_FOUND, IN_FUTURE, CLOCK_SKEW or BAD_REQUEST. */
export async function chooseState(
  archive: Archive,
  selection: RestoreSelection,
  nowMicros: number,
): Promise<ChosenState> {
  const { name, id } = selection;
  const pointInTime =
    selection.pointInTime?.kind === 'ago'
      ? { kind: 'time' as const, micros: nowMicros - selection.pointInTime.micros }
      : selection.pointInTime;
  const all = (await archive.survey(name)).filter((survey) => survey.archive.id.startsWith(id ?? ''));
  const then =
    pointInTime?.kind === 'time'
      ? all.filter(
          (survey) => existedAt(survey, pointInTime.micros) && !isSucceeded(survey, all, pointInTime.micros),
        )
      : pointInTime === null
        ? all.filter((survey) => hasName(survey) && !isSucceeded(survey, all, Number.POSITIVE_INFINITY))
        : all;
  const isRelative = selection.pointInTime?.kind === 'ago';
  const outcomeOf = async (survey: ArchiveSurvey): Promise<ChosenState | TidemarkError> =>
    pointInTime?.kind === 'lsn' && (await isIndexedOpening(archive, survey, pointInTime.lsn))
      ? { survey, bound: { by: 'lsn', value: survey.catalogue.newest?.lsn ?? 0 }, isPastEnd: false }
      : (clockError(survey, pointInTime, isRelative, nowMicros) ?? stateIn(survey, pointInTime, nowMicros));
  const outcomes = await Promise.all((then.length > 0 ? then : all).map(outcomeOf));
  const [first, ...others] = outcomes.filter((outcome): outcome is ChosenState => 'bound' in outcome);
  if (first === undefined) throw outcomes[0] ?? (await noBackup(archive, selection));
  // A snapshot or an LSN that exists in only one of the backups identifies that backup.
  const isReported = pointInTime?.kind === 'snapshot' || pointInTime?.kind === 'lsn';
  if (others.length === 0 && (isReported || outcomes.length === 1)) return first;
  throw new TidemarkError(
    'BAD_REQUEST',
    `the backup contains several volumes named '${name}': ${all.map(described).join('; ')}`,
    {
      nextStep: 'Select one with --id.',
    },
  );
}

/** Returns false for the side of a deployment that clients did not use when the backup was last written. */
function hasName({ label }: ArchiveSurvey): boolean {
  return label?.namePeriods === undefined || label.namePeriods.at(-1)?.toMicros === null;
}

/**
 * Returns true if a switch had given the name to another volume of the cluster by then. The label of the side
 * that lost the name may be older than that switch.
 */
function isSucceeded({ label }: ArchiveSurvey, all: readonly ArchiveSurvey[], micros: number): boolean {
  if (label === null) return false;
  const starts = (label.namePeriods ?? [])
    .map(({ fromMicros }) => fromMicros)
    .filter((from) => from <= micros);
  const sinceMicros = Math.max(label.begunAtMicros, ...starts);
  const untilMicros = Math.min(micros, label.droppedAtMicros ?? micros);
  return all
    .flatMap(({ label: other }) => (other?.clusterId === label.clusterId ? (other.namePeriods ?? []) : []))
    .some(
      ({ fromMicros, toMicros }) =>
        sinceMicros < fromMicros && fromMicros <= untilMicros && (toMicros === null || micros < toMicros),
    );
}

function existedAt({ catalogue, label }: ArchiveSurvey, micros: number): boolean {
  const hadName = label?.namePeriods?.some(
    ({ fromMicros, toMicros }) => fromMicros <= micros && micros < (toMicros ?? micros + 1),
  );
  if (hadName === false) return false;
  // The label records when the backup began, even after its first pieces are gone.
  const starts = [catalogue.ranges[0]?.from.micros, label?.begunAtMicros].flatMap((start) => start ?? []);
  const sinceMicros = starts.length === 0 ? 0 : Math.min(...starts);
  return sinceMicros <= micros && micros <= (label?.droppedAtMicros ?? micros);
}

/** Returns an error if clock skew could map the time to a state that clients did not see then, else null. */
function clockError(
  { archive, catalogue, label }: ArchiveSurvey,
  pointInTime: FixedPointInTime | null,
  isRelative: boolean,
  nowMicros: number,
): TidemarkError | null {
  if (pointInTime?.kind !== 'time') return null;
  const what = `the backup of '${archive.place.name}'`;
  const newestMicros = catalogue.newest?.micros ?? 0;
  if (stampLeadMicros(newestMicros, nowMicros) > 0) {
    // A later timestamp that the clock has passed proves that no commit of that time was stamped ahead.
    const isBeforeRightStamp = catalogue.pieces
      .flatMap(({ from, to }) => [from.micros, to.micros])
      .some((stamp) => pointInTime.micros <= stamp && stamp <= nowMicros);
    if (isRelative || !isBeforeRightStamp) return clockBehindError(what, newestMicros, nowMicros);
  }
  return skewedTimeError(what, label?.skewedSpans ?? [], pointInTime.micros);
}

function stateIn(
  survey: ArchiveSurvey,
  pointInTime: FixedPointInTime | null,
  nowMicros: number,
): ChosenState | TidemarkError {
  const { catalogue, label } = survey;
  const what = `the backup of '${survey.archive.place.name}'`;
  const { newest } = catalogue;
  if (newest === null) {
    return new TidemarkError('NO_BACKUP', `${what} has no complete base copy`, {
      nextStep:
        'If its cluster is running, `tidemark backup status` shows the progress of the first base copy.',
    });
  }
  const end: Bound = { by: 'lsn', value: newest.lsn };
  if (pointInTime === null)
    return isCutOff(survey) ? cutOff(survey, newest) : { survey, bound: end, isPastEnd: false };
  if (pointInTime.kind === 'time' && pointInTime.micros > newest.micros && !isCutOff(survey)) {
    if (pointInTime.micros <= nowMicros) return { survey, bound: end, isPastEnd: true };
    return new TidemarkError(
      'IN_FUTURE',
      `${formatPointInTime(pointInTime)} is in the future: the current time is ${formatTime(nowMicros)}`,
      {
        nextStep: 'Specify a time in the past; a time without a time zone is UTC.',
      },
    );
  }
  const bound = boundOf(survey, pointInTime);
  if (bound === null) {
    const known = label?.snapshots.map(({ name }) => name).join(', ');
    return new TidemarkError(
      'SNAPSHOT_NOT_FOUND',
      `${what} has no snapshot '${formatPointInTime(pointInTime)}'`,
      {
        nextStep: known
          ? `Available snapshots: ${known}.`
          : 'It has no snapshots. Specify a time or an LSN instead.',
      },
    );
  }
  if (pointInTime.kind === 'snapshot' && survey.hasDamagedLabel === true) {
    return new TidemarkError('CORRUPT', `the newest list of snapshots in ${what} is damaged`, {
      nextStep: `In an older list, '${pointInTime.name}' is lsn:${bound.value}. Restore that LSN if the snapshot was not created again since.`,
    });
  }
  if (catalogue.covers(bound)) return { survey, bound, isPastEnd: false };
  const gap = gapsOf(catalogue.ranges).find((range) => isWithin(range, bound));
  const oldest = catalogue.ranges[0]?.from ?? newest;
  return gap === undefined
    ? new TidemarkError('NO_BACKUP', `${what} does not cover ${formatPointInTime(pointInTime)}`, {
        nextStep: `Specify a point in time from ${stateText(oldest)} to ${stateText(newest)}.`,
      })
    : new TidemarkError('NO_BACKUP', `${what} has a gap at ${formatPointInTime(pointInTime)}`, {
        nextStep: `The nearest restorable points are ${stateText(gap.from)} and ${stateText(gap.to)}.`,
      });
}

function cutOff({ archive }: ArchiveSurvey, newest: State): TidemarkError {
  const { name } = archive.place;
  return new TidemarkError(
    'CORRUPT',
    `the backup of '${name}' is missing a piece: the commits after ${stateText(newest)} cannot be restored`,
    {
      nextStep: `Restore ${name}@lsn:${newest.lsn}, the nearest point in time, to go without them. If the cluster is running, \`tidemark backup verify\` uploads the piece again.`,
    },
  );
}

function boundOf({ label }: ArchiveSurvey, pointInTime: FixedPointInTime): Bound | null {
  if (pointInTime.kind === 'time') return { by: 'micros', value: pointInTime.micros };
  const value =
    pointInTime.kind === 'lsn'
      ? pointInTime.lsn
      : label?.snapshots.find(({ name }) => name === pointInTime.name)?.lsn;
  return value === undefined ? null : { by: 'lsn', value };
}

async function noBackup(archive: Archive, { name, id }: RestoreSelection): Promise<TidemarkError> {
  const which = id === null ? `'${name}'` : `'${name}' with id ${id}`;
  const isEmpty = (await archive.names()).length === 0;
  return new TidemarkError(
    'NO_BACKUP',
    `${archive.store.url} has no backup of ${isEmpty ? 'any volume' : which}`,
    {
      nextStep: isEmpty ? 'Use the same location as --backup on the compute nodes.' : SEE_LIST,
    },
  );
}

function described({ archive, catalogue, label }: ArchiveSurvey): string {
  const [from, to] = [catalogue.ranges[0]?.from, catalogue.newest];
  const range =
    from === undefined || to === null
      ? 'incomplete'
      : `${formatTime(from.micros)} to ${formatTime(to.micros)}`;
  return `${archive.id} (${range}${label?.droppedAtMicros == null ? '' : ', dropped'})`;
}

export function stateText({ lsn, micros }: State): string {
  return micros === 0 ? `lsn:${lsn}` : `lsn:${lsn} (${formatTime(micros)})`;
}
