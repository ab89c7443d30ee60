/**
 * Clears a storage node of the dropped volumes that have no clones. The planner moves nothing of them, because their cleanup
 * deletes it all. But a cleanup waits for every node in service, and needs the volume's registers until it ends.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterSurvey, SurveyContext } from './cluster-survey.ts';
import { droppedRetention, moveDroppedRegisters, namelessRecords } from './dropped-members.ts';
import { Room } from './move-room.ts';

export interface SweepContext extends Pick<SurveyContext, 'directory'> {
  /** Continues the cleanup of every dropped volume as far as is possible now. */
  readonly sweep: () => Promise<void>;
}

/** Returns false if a volume that clones read has turned up on the node since the survey, so the caller must plan again. */
export async function clearOfDropped(
  { directory, sweep }: SweepContext,
  survey: ClusterSurvey,
  node: NodeId,
): Promise<boolean> {
  await sweep();
  const room = new Room(survey);
  const surveyed = new Set(survey.volumes.map(({ volume }) => volume));
  for (const record of await namelessRecords(directory)) {
    const members = record.registerMembers;
    if (surveyed.has(record.volume)) continue;
    const retention = await droppedRetention(directory, record);
    if (retention === null) continue;
    if (retention.hasClones) return false;
    const taker = members.includes(node) ? room.best(room.spares(node, members), null) : undefined;
    if (taker === undefined) continue;
    await moveDroppedRegisters(directory, record, members.with(members.indexOf(node), taker.nodeId));
  }
  return true;
}
