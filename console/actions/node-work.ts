/** Drains, replaces and scrubs storage nodes, and describes the outcome. */
import { admin, type OperationProgress, type ScrubProgress } from '../api/admin.ts';
import { watch } from '../state/work.ts';

export function drain(nodeId: string): void {
  void watch(`Draining ${nodeId}`, admin.drain(nodeId), moved);
}

export function stopDraining(nodeId: string): void {
  void watch(`Cancelling the drain of ${nodeId}`, admin.drain(nodeId, true), moved);
}

export function replace(nodeId: string, by: string): void {
  void watch(`Replacing ${nodeId} with ${by}`, admin.replace(nodeId, by), moved);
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
    : 'still in progress';
}

function found({ nodes }: ScrubProgress): string {
  const replies = nodes.flatMap(({ scrub: reply }) => (reply === null ? [] : [reply]));
  const damaged = replies.reduce((sum, { damagedPages }) => sum + damagedPages, 0);
  const suspect = replies.reduce((sum, { pagesInDoubt }) => sum + pagesInDoubt, 0);
  const silent = nodes.filter(({ error }) => error !== null).map(({ nodeId }) => nodeId);
  const repaired = suspect === 0 ? 'all repaired' : `${suspect} still to be repaired`;
  const damage = damaged === 0 ? 'no damage' : `${damaged} damaged pages, ${repaired}`;
  const restarted = nodes.filter(({ hasRestarted }) => hasRestarted).map(({ nodeId }) => nodeId);
  return [
    damage,
    ...(restarted.length === 0 ? [] : [`restarted, perhaps to repair a file: ${restarted.join(', ')}`]),
    ...(silent.length === 0 ? [] : [`not checked: ${silent.join(', ')}`]),
  ].join('; ');
}
