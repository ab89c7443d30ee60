/**
 * Decides which volumes still exist, and under which name and tenant. One disk's knowledge of a drop outweighs all others,
 * because a drop is never undone (but see other-histories.ts). A volume that may have been dropped is *doubtful*: the store gets its rows, but marks
 * it as dropped, so that only a restore that asks for it brings it back.
 */
import { droppedIn, holderOf } from '../../../compute-node/cluster/io/name-moves.ts';
import { bootstrapSix, hasRoomForSix } from '../../../compute-node/cluster/placement.ts';
import type { VersionedTenant } from '../../../compute-node/features/backup/archive/tenant-record.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import { READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { decodeCluster, decodeName, decodeRetention } from '../../../src/register/codec.ts';
import { NAME_PREFIX, RECORD_PREFIX } from '../../../src/register/forgetting.ts';
import { tenantOf } from '../../../src/register/tenant.ts';
import type { NameValue } from '../../../src/register/values.ts';
import type { Survey, SurveyedDisk, VolumeTraces } from './survey.ts';

export interface FoundVolume {
  readonly volume: VolumeId;
  readonly name: string;
  readonly standing: 'living' | 'doubtful' | 'dropped';
  readonly tenant: VersionedTenant;
  readonly notes: readonly string[];
}

type Name = { readonly value: NameValue; readonly version: number };

/** Returns true if the disks include three intact metadata nodes, one of which has each committed value. */
export function hasMetadataQuorum(survey: Survey): boolean {
  return countNodes(intactSeats(survey)) >= READ_QUORUM;
}

/** Returns the volumes in the order of their names. */
export function findVolumes(survey: Survey): readonly FoundVolume[] {
  const names = new Map<VolumeId, Name>();
  for (const key of survey.keys(NAME_PREFIX)) {
    const name = survey.register(key, decodeName) as Name;
    const holder = holderOf(name.value);
    // During a deployment's switch, a volume has one name while another is reserved for it.
    if (holder !== null && (name.value.volume !== null || !names.has(holder))) names.set(holder, name);
  }
  const seats = intactSeats(survey);
  return [...survey.volumes]
    .flatMap(([volume, traces]) => judge(survey, seats, volume, traces, names.get(volume)) ?? [])
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns null for what is left of a volume that the disks cannot name, and of which they have no rows. */
function judge(
  survey: Survey,
  seats: readonly SurveyedDisk[],
  volume: VolumeId,
  traces: VolumeTraces,
  named: Name | undefined,
): FoundVolume | null {
  const record = survey.register(RECORD_PREFIX + volume, decodeName)?.value;
  const name = named?.value.name ?? record?.name ?? `unnamed-${volume}`;
  const tenant = { version: named?.version ?? 0, state: tenantOf({ volume, tenant: named?.value.tenant }) };
  const found = (standing: FoundVolume['standing'], ...notes: string[]): FoundVolume => ({
    ...{ volume, name, standing, tenant, notes },
  });
  // These metadata nodes have forgotten volumes since any disk last knew this one, and have nothing of it.
  const unaware = countNodes(seats.filter(({ round }) => round > traces.round));
  const isDropped =
    traces.isDropped ||
    survey.register(`retention/${volume}`, decodeRetention)?.value.dropped === true ||
    record?.volume === null ||
    (named === undefined ? traces.wasNamed : droppedIn(named.value) !== null) ||
    unaware >= READ_QUORUM;
  if (isDropped) return (named ?? record) === undefined ? null : found('dropped');
  if (named === undefined && !traces.copies.some(({ scl }) => scl > 0)) {
    const mayHaveRowsElsewhere = record !== undefined && countNodes(seats) < READ_QUORUM;
    if (!mayHaveRowsElsewhere) return null;
  }
  if (unaware > 0) return found('doubtful', 'only older disks know it, so it has probably been dropped');
  if (named !== undefined) return found('living');
  const isNameTaken = survey.register(NAME_PREFIX + name, decodeName) !== null;
  if (isNameTaken || countNodes(seats) >= READ_QUORUM)
    return found('doubtful', 'no name leads to it, so it has probably been dropped or replaced');
  const lacking = record === undefined ? 'name, settings, tokens' : 'tokens';
  return found('living', `the disks do not have its ${lacking} and blocks`);
}

function intactSeats(survey: Survey): readonly SurveyedDisk[] {
  const { metadata, nodes = [] } = survey.register('cluster', decodeCluster)?.value ?? {};
  const seats: readonly NodeId[] =
    metadata?.seats.map(({ nodeId }) => nodeId) ?? (hasRoomForSix(nodes) ? bootstrapSix(nodes) : []);
  return survey.disks.filter(
    ({ nodeId, clusterId, hasAllRegisters }) => hasAllRegisters && clusterId !== '' && seats.includes(nodeId),
  );
}

/** Two images of one disk count once. */
function countNodes(disks: readonly SurveyedDisk[]): number {
  return new Set(disks.map(({ nodeId }) => nodeId)).size;
}
