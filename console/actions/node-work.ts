/** Storage nodes that are emptied, replaced or checked, and how that ended, in words. */
import { admin, type OperationProgress, type ScrubProgress } from '../api/admin.ts';
import { watch } from '../state/work.ts';

export function drain(nodeId: string): void {
  void watch(`Emptying ${nodeId}`, admin.drain(nodeId), moved);
}

export function stopDraining(nodeId: string): void {
  void watch(`${nodeId} stays`, admin.drain(nodeId, true), moved);
}

export function replace(nodeId: string, by: string): void {
  void watch(`${by} takes the place of ${nodeId}`, admin.replace(nodeId, by), moved);
}

export function scrub(): void {
  void watch('All data checked', admin.scrub({}), found);
}

function moved(last: OperationProgress): string {
  return last.kind === 'end'
    ? [
        `${last.movedSegments} ${last.movedSegments === 1 ? 'segment' : 'segments'} moved.`,
        ...last.notes,
      ].join(' ')
    : 'it goes on';
}

function found({ nodes }: ScrubProgress): string {
  const replies = nodes.flatMap(({ scrub: reply }) => (reply === null ? [] : [reply]));
  const damaged = replies.reduce((sum, { damagedPages }) => sum + damagedPages, 0);
  const inDoubt = replies.reduce((sum, { pagesInDoubt }) => sum + pagesInDoubt, 0);
  const silent = nodes.filter(({ error }) => error !== null).map(({ nodeId }) => nodeId);
  const repaired = inDoubt === 0 ? 'all repaired' : `${inDoubt} still to be repaired`;
  const damage = damaged === 0 ? 'no damage' : `${damaged} damaged pages, ${repaired}`;
  return silent.length === 0 ? damage : `${damage}; not asked: ${silent.join(', ')}`;
}
