/** Drains, replaces and scrubs storage nodes, and describes the outcome. */
import { admin, type OperationProgress, type ScrubProgress } from '../api/admin.ts';
import { ApiError, orUnknownOutcome } from '../api/request.ts';
import { notifyEnd } from '../state/notices.ts';
import { reloadData } from '../state/revision.ts';
import { startWork } from '../state/work.ts';

export function drain(nodeId: string): void {
  watch(`Draining ${nodeId}`, admin.drain(nodeId), moved(`Drained ${nodeId}`));
}

export function stopDraining(nodeId: string): void {
  watch(`Cancelling the drain of ${nodeId}`, admin.drain(nodeId, true), (step) =>
    step.kind === 'end' ? `${nodeId} is in service again` : null,
  );
}

export function replace(nodeId: string, by: string): void {
  watch(`Replacing ${nodeId} with ${by}`, admin.replace(nodeId, by), moved(`Replaced ${nodeId} with ${by}`));
}

export function scrub(): void {
  watch('Checking all data', admin.scrub({}), found);
}

/** `outcomeOf` returns null for every step but the last. */
function watch<T>(title: string, steps: AsyncIterable<T>, outcomeOf: (step: T) => string | null): void {
  void startWork(title, { title, knowsOutcome: true, isRepeatable: true }, async () => {
    try {
      for await (const step of steps) {
        const outcome = outcomeOf(step);
        if (outcome !== null) return notifyEnd(outcome);
      }
    } catch (error) {
      if (orUnknownOutcome(error) === error) throw error;
    } finally {
      reloadData();
    }
    throw new ApiError(0, {
      code: 'OUTCOME_UNKNOWN',
      message: 'the compute node stopped responding before the end',
      nextStep: 'steps that have begun continue; start it again to finish it and see the result',
    });
  });
}

function moved(done: string): (step: OperationProgress) => string | null {
  return (step) => {
    if (step.kind !== 'end') return null;
    const segments = `${step.movedSegments} ${step.movedSegments === 1 ? 'segment' : 'segments'}`;
    return [`${done}: ${segments} moved.`, ...step.notes].join(' ');
  };
}

function found({ done, nodes, problem }: ScrubProgress): string | null {
  if (!done) return null;
  const damaged = nodes.reduce((sum, { scrub }) => sum + (scrub?.damagedPages ?? 0), 0);
  const findings = nodes.flatMap(({ nodeId, scrub }) => (scrub?.findings.length ? [nodeId] : []));
  const restarted = nodes.filter(({ hasRestarted }) => hasRestarted).map(({ nodeId }) => nodeId);
  const facts = [
    ...(damaged === 0 ? [] : [`${damaged} damaged pages${problem === undefined ? ', all repaired' : ''}`]),
    ...(findings.length === 0 ? [] : [`see the log of ${findings.join(', ')}`]),
    ...(restarted.length === 0 ? [] : [`restarted, perhaps to repair a file: ${restarted.join(', ')}`]),
  ];
  if (problem !== undefined) throw new ApiError(0, { message: [problem, ...facts].join('; ') });
  return `All data checked: ${facts.join('; ') || 'no damage'}`;
}
