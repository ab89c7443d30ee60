/** Resolves `VOLUME@WHEN` to a backup and a state in it. An ambiguous request is rejected. */
import { type Bound, gapsOf, isWithin } from '../../../../src/backup/catalogue.ts';
import type { State } from '../../../../src/backup/piece.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { clockBehindError, skewedTimeError, stampLeadMicros } from '../../../../src/timeline/clock-skew.ts';
import { formatPointInTime, formatTime, type PointInTime } from '../../../../src/timeline/point-in-time.ts';
import type { Archive } from '../archive/archive.ts';
import { isIndexedOpening } from '../archive/index-objects.ts';
import { type ArchiveSurvey, isCutOff } from '../archive/volume-archive.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { isNamed, preferring } from '../../../../src/backup/choose-cluster.ts';
import {
  described,
  describedWithCluster,
  holdersAt,
  newestHolders,
  notesOnOtherClusters,
  ofNamedTenants,
  requireOneCluster,
  rivalsOf,
  severalVolumes,
} from './candidates.ts';
import { type Holder, hasContent, isSameTenant, livingHolders, mayHaveBeenReset } from './holders.ts';
import { keepersOf } from './kept-snapshots.ts';
import { requireOwnPresent, requireOwnState } from './lineages.ts';
import { presentOf } from './profile.ts';
import { requireReached, type UploadView } from './reached.ts';
import { readHolders } from './read-holders.ts';
import { summaryOf } from '../archive/summary.ts';

export interface RestoreSelection extends UploadView {
  readonly name: string;
  /** The point in time to restore, or null for the newest state. */
  readonly pointInTime: PointInTime | null;
  /** The backup's id or a prefix of it, for when several volumes had this name. */
  readonly id: string | null;
  /** Limits the choice to this volume and the other volumes of this tenant. */
  readonly owner?: { readonly volume: VolumeId; readonly tenantId: VolumeId | null };
  /** True if the result takes the name in `ownCluster`, which it can only if that volume is empty. */
  readonly isOwnName?: boolean;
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

/** Rejects with NO_BACKUP, BACKUP_BEHIND, CORRUPT, SNAPSHOT_NOT_FOUND, IN_FUTURE, CLOCK_SKEW or BAD_REQUEST. */
export async function chooseState(
  archive: Archive,
  selection: RestoreSelection,
  nowMicros: number,
): Promise<ChosenState> {
  return chooseAmong(archive, await readHolders(archive, selection.name, selection), selection, nowMicros);
}

/** Works like `chooseState` with the name's backups already read. */
export async function chooseAmong(
  archive: Archive,
  holders: readonly Holder[],
  selection: RestoreSelection,
  nowMicros: number,
): Promise<ChosenState> {
  const { name, id, owner, pointInTime } = selection;
  const needsKeeper =
    pointInTime?.kind === 'snapshot' &&
    !holders.some((holder) => summaryOf(holder).snapshots.includes(pointInTime.name));
  const keepers = needsKeeper ? await keepersOf(archive, name, pointInTime.name, holders) : [];
  const allowed = [...holders, ...keepers].filter(
    ({ archive: backup, tenantId }) =>
      backup.id.startsWith(id ?? '') &&
      (owner === undefined || owner.volume === backup.place.volume || owner.tenantId === tenantId),
  );
  const found = await findState(archive, allowed, selection, nowMicros);
  const { survey } = found;
  if (id === null) requireSettledTenant(survey, holders, selection);
  const { hasPassedOver, notes } = judgeTenant(survey, holders, selection);
  const present = presentOf(survey, holders);
  const isFallback = id === null && pointInTime === null && present !== null && present !== survey;
  const isAsAsked = id !== null || selection.fromCluster !== undefined;
  const more = isFallback
    ? [
        `the later backup ${describedWithCluster(present)}, has no copy of the rows yet, so this is the one before it; any reset or commit since then is missing`,
      ]
    : isAsAsked
      ? []
      : notesOnOtherClusters(survey, holders);
  return { ...found, holders, hasPassedOver, notes: [...notes, ...more] };
}

/** Throws BAD_REQUEST if the state was found in one cluster's backup, but the result would differ with another's. */
function requireSettledTenant(survey: Holder, holders: readonly Holder[], selection: RestoreSelection): void {
  const rivals = rivalsOf(survey, holders);
  const isDisputed = rivals.some(
    ({ access, isDropped }) => access !== rivals[0]?.access || isDropped !== rivals[0].isDropped,
  );
  // All clusters count LSNs from the same start, and a volume under its own name gets the newest tokens and blocks.
  if (selection.pointInTime?.kind === 'lsn' || (selection.isOwnName === true && isDisputed))
    requireOneCluster(selection.name, rivals, holders);
}

/** Throws BAD_REQUEST if the backup may be of another customer than the one that has the name now. */
function judgeTenant(
  survey: Holder,
  holders: readonly Holder[],
  selection: RestoreSelection,
): Pick<ChosenState, 'hasPassedOver' | 'notes'> {
  const { name, id, pointInTime } = selection;
  if (presentOf(survey, holders) !== null) {
    const former =
      id === null && pointInTime === null && selection.isRecovery !== true
        ? holders.filter((other) => other.droppedAtMicros !== null && !isSameTenant(other, survey))
        : [];
    const notes = former.map(
      (other) => `an earlier volume also had this name, and --id selects it: ${described(other)}`,
    );
    return { hasPassedOver: former.length > 0, notes };
  }
  const mayBeReset = mayHaveBeenReset(survey, holders);
  const hasStranger = livingHolders(holders).some((living) => mayBeStranger(living, survey, selection));
  if ((mayBeReset || hasStranger) && id === null) {
    throw badRequest(
      `that point in time is of a ${mayBeReset ? 'reset or ' : ''}dropped volume, and another one has the name '${name}' now`,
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
  return { hasPassedOver: false, notes };
}

/** Returns false if the living volume was restored from the dropped one, or has neither rows nor tokens. */
function mayBeStranger(
  living: Holder,
  dropped: Holder,
  { ownCluster, isOwnName }: RestoreSelection,
): boolean {
  const { label, tenant, history, clusterId } = living;
  if (living.tenantId === dropped.tenantId) return false;
  if (label?.ancestry?.first === (dropped.label?.ancestry?.first ?? dropped.archive.place.volume))
    return false;
  if (tenant === null || tenant.state.tokens !== null || living.hasDamagedRecord) return true;
  return !history.isUnused && !(isOwnName === true && clusterId === ownCluster);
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
  const then = candidatesOf(all, pointInTime, selection);
  const isRelative = selection.pointInTime?.kind === 'ago';
  const outcomeOf = async (survey: Holder): Promise<FoundState | TidemarkError> =>
    pointInTime?.kind === 'lsn' && (await isIndexedOpening(archive, survey, pointInTime.lsn))
      ? { survey, bound: { by: 'lsn', value: survey.catalogue.newest?.lsn ?? 0 }, isPastEnd: false }
      : (clockError(survey, pointInTime, isRelative, nowMicros) ??
        stateIn(survey, all, pointInTime, nowMicros));
  const outcomes = await Promise.all(then.map(outcomeOf));
  const [first, ...others] = preferring(
    outcomes.filter((outcome): outcome is FoundState => 'bound' in outcome),
    ({ survey }) =>
      selection.fromCluster === undefined
        ? survey.clusterId === selection.ownCluster && !survey.history.isUnused
        : isNamed(survey, selection),
  );
  if (first === undefined) throw outcomes[0] ?? (await noBackup(archive, selection));
  if (pointInTime === null) requireOwnPresent(first.survey);
  else
    requireOwnState(
      first.survey,
      pointInTime.kind === 'time' ? { by: 'micros', value: pointInTime.micros } : first.bound,
    );
  // A snapshot or an LSN that exists in only one of the backups identifies that backup.
  const isReported = pointInTime?.kind === 'snapshot' || pointInTime?.kind === 'lsn';
  if (others.length > 0 || (!isReported && outcomes.length > 1)) throw severalVolumes(selection.name, all);
  if (first.isPastEnd && pointInTime?.kind === 'time')
    await requireReached(archive, first.survey, pointInTime.micros, selection);
  return first;
}

function candidatesOf(
  all: readonly Holder[],
  pointInTime: FixedPointInTime | null,
  selection: RestoreSelection,
): readonly Holder[] {
  const { name, id } = selection;
  if (id !== null && all.length === 1) return all;
  if (pointInTime?.kind === 'time') return holdersAt(name, all, pointInTime.micros, selection);
  const possible = ofNamedTenants(all, selection);
  // All clusters count LSNs from the same start, so an LSN never selects a drill.
  if (pointInTime !== null)
    return possible.filter((holder) => hasContent(holder) && !(holder.isDrill && pointInTime.kind === 'lsn'));
  const newest = newestHolders(name, all, selection);
  return newest.length > 0 ? newest : possible;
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
  all: readonly Holder[],
  pointInTime: FixedPointInTime | null,
  nowMicros: number,
): FoundState | TidemarkError {
  const { catalogue, label } = survey;
  const what = `the backup of '${survey.archive.place.name}'`;
  const { newest } = catalogue;
  if (newest === null) {
    const others = all.filter(
      (other) => other.tenantId === survey.tenantId && other.catalogue.newest !== null,
    );
    const choice =
      others.length === 0
        ? ''
        : ` To restore another of its backups, give a target and --id: ${others.map(described).join('; ')}.`;
    return new TidemarkError('NO_BACKUP', `${what} has no complete base copy`, {
      nextStep: `If its cluster is running, \`tidemark backup status\` shows the progress of the first base copy.${choice}`,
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

async function noBackup(
  archive: Archive,
  { name, id, fromCluster }: RestoreSelection,
): Promise<TidemarkError> {
  const which = `'${name}'${id === null ? '' : ` with id ${id}`}${fromCluster === undefined ? '' : ` from cluster ${fromCluster}`}`;
  const isEmpty = (await archive.names()).length === 0;
  return new TidemarkError(
    'NO_BACKUP',
    `${archive.store.url} has no backup of ${isEmpty ? 'any volume' : which}`,
    {
      nextStep: isEmpty ? 'Use the same location as --backup on the compute nodes.' : SEE_LIST,
    },
  );
}

export function stateText({ lsn, micros }: State): string {
  return micros === 0 ? `lsn:${lsn}` : `lsn:${lsn} (${formatTime(micros)})`;
}
