/**
 * A drop counts only within its own history. If a copy of the cluster ran on some of the disks, this finds the volumes that
 * one side has dropped or replaced while the other kept them. Each is then read from the disks that have kept it.
 *
 * Two disks have *parted* if they have different histories of any volume. Without that proof, two images of one node may
 * still be of a cluster and its copy, so a volume that only one of them has dropped is doubtful.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { historiesOf, type VolumeHistory } from './histories.ts';
import { type FoundVolume, findVolumes } from './names.ts';
import { type SegmentCopy, Survey, type SurveyedDisk } from './survey.ts';

export interface KeptVolume {
  readonly found: FoundVolume;
  /** The survey of the disks that have kept the volume. */
  readonly survey: Survey;
}

/** The disks of each history of one volume. A disk from before the parting is in several. */
type Sides = readonly ReadonlySet<SurveyedDisk>[];

/** `found` is the verdict of all disks together. */
export async function findKeptVolumes(
  survey: Survey,
  found: readonly FoundVolume[],
): Promise<ReadonlyMap<VolumeId, KeptVolume>> {
  const kept = new Map<VolumeId, KeptVolume>();
  const splits = splitsOf(survey);
  if (splits.length === 0 && !survey.disks.some((disk) => hasTwin(disk, survey.disks))) return kept;
  const standings = new Map(found.map(({ volume, standing }) => [volume, standing]));
  const lost = [...survey.volumes]
    .filter(([volume, { copies }]) => standings.get(volume) !== 'living' && copies.length > 0)
    .map(([volume]) => volume);
  if (lost.length === 0) return kept;

  const views = new Views();
  for (const volume of lost) {
    const keepers: SurveyedDisk[] = [];
    for (const disk of survey.disks) if (await views.livingOn([disk], volume)) keepers.push(disk);
    const others = survey.disks.filter((disk) => !keepers.includes(disk));
    const witnesses = others.filter((disk) => splits.flat().some((side) => side.has(disk)));
    const haveParted = (one: SurveyedDisk, other: SurveyedDisk): boolean =>
      splits.some((sides) => areApart(sides, one, other));
    const isProven =
      witnesses.length > 0 && keepers.some((keeper) => witnesses.every((other) => haveParted(keeper, other)));
    const isPossible = keepers.some(
      (keeper) => hasTwin(keeper, others) || others.some((other) => haveParted(keeper, other)),
    );
    const living = isPossible ? await views.livingOn(keepers, volume) : null;
    if (living === null) continue;
    const disks = keepers.map(({ name }) => name).join(', ');
    const note = isProven
      ? `a copy of the cluster ran on some disks, and only one side has dropped or replaced it; this is from ${disks}`
      : `it was dropped or replaced, but not on ${disks}, which are older images or those of a copy`;
    const standing = isProven ? 'living' : 'doubtful';
    kept.set(volume, {
      ...living,
      found: { ...living.found, standing, notes: [...living.found.notes, note] },
    });
  }
  return kept;
}

/** Surveys each set of disks once. */
class Views {
  readonly #living = new Map<string, ReadonlyMap<VolumeId, KeptVolume>>();
  readonly #numbers = new Map<SurveyedDisk, number>();

  /** Returns null unless these disks by themselves show the volume as living. */
  async livingOn(disks: readonly SurveyedDisk[], volume: VolumeId): Promise<KeptVolume | null> {
    const key = disks.map((disk) => this.#numbers.getOrInsert(disk, this.#numbers.size)).join();
    let living = this.#living.get(key);
    if (living === undefined) {
      const survey = await Survey.of(disks, () => {});
      const volumes = findVolumes(survey).filter(({ standing }) => standing === 'living');
      living = new Map(volumes.map((found) => [found.volume, { found, survey }]));
      this.#living.set(key, living);
    }
    return living.get(volume) ?? null;
  }
}

function splitsOf({ volumes }: Survey): readonly Sides[] {
  return [...volumes.values()].flatMap(({ copies }) => {
    const histories = historiesOf(copies, null);
    return histories.length > 1 ? [histories.map((history) => sideOf(history, copies))] : [];
  });
}

/** A segment that was not written since the parting is in both histories, so all of a disk's segments must fit. */
function sideOf(history: VolumeHistory, all: readonly SegmentCopy[]): ReadonlySet<SurveyedDisk> {
  const side = new Set(history.copies.map(({ disk }) => disk));
  for (const { disk, pg, isReadable } of all)
    if (isReadable && !history.copies.some((copy) => copy.disk === disk && copy.pg === pg)) side.delete(disk);
  return side;
}

function areApart(sides: Sides, one: SurveyedDisk, other: SurveyedDisk): boolean {
  const hasBoth = sides.some((side) => side.has(one) && side.has(other));
  return !hasBoth && [one, other].every((disk) => sides.some((side) => side.has(disk)));
}

function hasTwin(disk: SurveyedDisk, among: readonly SurveyedDisk[]): boolean {
  return among.some((other) => other !== disk && other.nodeId === disk.nodeId);
}
