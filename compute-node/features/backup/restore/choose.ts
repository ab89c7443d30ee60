/** Resolves `VOLUME@WHEN` to a backup and a state in it. An ambiguous request is rejected. */
import { type Bound, gapsOf, isWithin } from '../../../../src/backup/catalogue.ts';
import type { State } from '../../../../src/backup/piece.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { clockBehindError, skewedTimeError, stampLeadMicros } from '../../../../src/timeline/clock-skew.ts';
import { formatPointInTime, formatTime, type PointInTime } from '../../../../src/timeline/point-in-time.ts';
import type { Archive } from '../archive/archive.ts';
import { isIndexedOpening } from '../archive/index-objects.ts';
import { type ArchiveSurvey, isCutOff } from '../archive/volume-archive.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import {
  type Holder,
  hasContent,
  isSameTenant,
  isSucceeded,
  lastHolders,
  livingHolders,
  mayHaveBeenReset,
  readHolders,
  recovers,
} from './holders.ts';

export interface RestoreSelection {
  readonly name: string;
  /** The point in time to restore, or null for the newest state. */
  readonly pointInTime: PointInTime | null;
  /** The backup's id or a prefix of it, for when several volumes had this name. */
  readonly id: string | null;
  /** Limits the choice to this volume and the other volumes of this tenant. */
  readonly owner?: { readonly volume: VolumeId; readonly tenantId: VolumeId | null };
}

interface FoundState {
  readonly survey: Holder;
  readonly bound: Bound;
  /** True if the requested time is later than the newest state in the backup. */
  readonly isPastEnd: boolean;
}

export interface ChosenState extends FoundState {
  /** All backups of the name. */
  readonly holders: readonly Holder[];
  /** True if the living volume was preferred to another tenant's dropped one. */
  readonly hasPassedOver: boolean;
  readonly notes: readonly string[];
}

type FixedPointInTime = Exclude<PointInTime, { readonly kind: 'ago' }>;

const SEE_LIST = '`tidemark backup list` shows what can be restored.';

/** Rejects with NO_BACKUP, CORRUPT, SNAPSHOT_NOT_FOUND, IN_FUTURE, CLOCK_SKEW or BAD_REQUEST. */
export async function chooseState(
  archive: Archive,
  selection: RestoreSelection,
  nowMicros: number,
): Promise<ChosenState> {
  return chooseAmong(archive, await readHolders(archive, selection.name), selection, nowMicros);
}

/** Works like `chooseState` with the name's backups already read. */
export async function chooseAmong(
  archive: Archive,
  holders: readonly Holder[],
  selection: RestoreSelection,
  nowMicros: number,
): Promise<ChosenState> {
  const { name, id, owner, pointInTime } = selection;
  const allowed = holders.filter(
    ({ archive: backup, tenantId }) =>
      backup.id.startsWith(id ?? '') &&
      (owner === undefined || owner.volume === backup.place.volume || owner.tenantId === tenantId),
  );
  const found = await findState(
    archive,
    pointInTime === null ? allowed : allowed.filter(hasContent),
    selection,
    nowMicros,
  );
  const { survey } = found;
  const living = livingHolders(holders);
  if (living.some((holder) => isSameTenant(survey, holder))) {
    const former =
      id === null && pointInTime === null
        ? holders.filter((other) => other.droppedAtMicros !== null && !isSameTenant(other, survey))
        : [];
    const notes = former.map(
      (other) => `an earlier volume also had this name, and --id selects it: ${described(other)}`,
    );
    return { ...found, holders, hasPassedOver: former.length > 0, notes };
  }
  if (mayHaveBeenReset(survey, holders)) {
    const note = `this is the data of an earlier volume named '${name}', which was reset or dropped; if it was dropped, it may be another customer's`;
    return { ...found, holders, hasPassedOver: false, notes: [note] };
  }
  if (living.length > 0 && id === null) {
    throw new TidemarkError(
      'BAD_REQUEST',
      `that point in time is of a dropped volume, and another one has the name '${name}' now`,
      {
        nextStep: `It may be another customer's data. To restore it all the same, pass --id ${survey.archive.id}.`,
      },
    );
  }
  const { droppedAtMicros } = survey;
  const notes =
    droppedAtMicros === null
      ? []
      : [`this is the data of a volume that was dropped at ${formatTime(droppedAtMicros)}`];
  return { ...found, holders, hasPassedOver: false, notes };
}

async function findState(
  archive: Archive,
  all: readonly Holder[],
  selection: RestoreSelection,
  nowMicros: number,
): Promise<FoundState> {
  const pointInTime =
    selection.pointInTime?.kind === 'ago'
      ? { kind: 'time' as const, micros: nowMicros - selection.pointInTime.micros }
      : selection.pointInTime;
  const then = holdersAt(all, pointInTime);
  const isRelative = selection.pointInTime?.kind === 'ago';
  const outcomeOf = async (survey: Holder): Promise<FoundState | TidemarkError> =>
    pointInTime?.kind === 'lsn' && (await isIndexedOpening(archive, survey, pointInTime.lsn))
      ? { survey, bound: { by: 'lsn', value: survey.catalogue.newest?.lsn ?? 0 }, isPastEnd: false }
      : (clockError(survey, pointInTime, isRelative, nowMicros) ?? stateIn(survey, pointInTime, nowMicros));
  const outcomes = await Promise.all((then.length > 0 ? then : all).map(outcomeOf));
  const [first, ...others] = outcomes.filter((outcome): outcome is FoundState => 'bound' in outcome);
  if (first === undefined) throw outcomes[0] ?? (await noBackup(archive, selection));
  // A snapshot or an LSN that exists in only one of the backups identifies that backup.
  const isReported = pointInTime?.kind === 'snapshot' || pointInTime?.kind === 'lsn';
  if (others.length === 0 && (isReported || outcomes.length === 1)) return first;
  throw severalVolumes(selection.name, all);
}

function holdersAt(all: readonly Holder[], pointInTime: FixedPointInTime | null): readonly Holder[] {
  if (pointInTime === null) {
    const living = livingHolders(all);
    return living.length > 0 ? living : lastHolders(all);
  }
  if (pointInTime.kind !== 'time') return all;
  const { micros } = pointInTime;
  const then = all.filter((holder) => existedAt(holder, micros) && !isSucceeded(holder, all, micros));
  return then.filter((holder) => !then.some((other) => recovers(other, holder)));
}

export function severalVolumes(name: string, all: readonly Holder[]): TidemarkError {
  return new TidemarkError(
    'BAD_REQUEST',
    `the backup contains several volumes named '${name}': ${all.map(described).join('; ')}`,
    {
      nextStep: 'Select one with --id.',
    },
  );
}

function existedAt({ catalogue, label, droppedAtMicros }: Holder, micros: number): boolean {
  const hadName = label?.namePeriods?.some(
    ({ fromMicros, toMicros }) => fromMicros <= micros && micros < (toMicros ?? micros + 1),
  );
  if (hadName === false) return false;
  // The label records when the backup began, even after its first pieces are gone.
  const starts = [catalogue.ranges[0]?.from.micros, label?.begunAtMicros].flatMap((start) => start ?? []);
  const sinceMicros = starts.length === 0 ? 0 : Math.min(...starts);
  return sinceMicros <= micros && micros <= (droppedAtMicros ?? micros);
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
  survey: Holder,
  pointInTime: FixedPointInTime | null,
  nowMicros: number,
): FoundState | TidemarkError {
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

function described({ archive, catalogue, droppedAtMicros }: Holder): string {
  const [from, to] = [catalogue.ranges[0]?.from, catalogue.newest];
  const range =
    from === undefined || to === null
      ? 'incomplete'
      : `${formatTime(from.micros)} to ${formatTime(to.micros)}`;
  return `${archive.id} (${range}${droppedAtMicros === null ? '' : ', dropped'})`;
}

export function stateText({ lsn, micros }: State): string {
  return micros === 0 ? `lsn:${lsn}` : `lsn:${lsn} (${formatTime(micros)})`;
}
