/** Computes how far the cluster's level can be raised, from the levels that its processes report. */
import { TidemarkError } from '../../src/base/errors.ts';
import type { ProcessLevel } from '../../src/level/process-level.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import type { ClusterValue } from '../../src/register/values.ts';
import { isOutOfService } from '../../src/register/node-states.ts';

export interface LevelReport {
  /** The cluster's current level. */
  readonly level: number;
  /** The highest level that the responding compute node supports. */
  readonly highest: number;
  /** The level to which the cluster can be raised now. It equals `level` if no rise is possible. */
  readonly possible: number;
  /** The obstacles to reaching `highest`, one line each. */
  readonly hindrances: readonly string[];
}

/** The levels that a storage node reported, or null if it did not respond. */
export type ReportedLevels = Pick<StatusReply, 'version' | 'highestLevel' | 'olderProcesses'> | null;

/**
 * A level is possible once every process supports it. An unresponsive node may run any release, so it blocks
 * the upgrade, unless it is also draining or lost, and may be gone for good.
 */
export function reportLevel(
  { inForce, highest }: Pick<ProcessLevel, 'inForce' | 'highest'>,
  cluster: Pick<ClusterValue, 'nodes' | 'draining' | 'lost'>,
  reported: ReadonlyMap<NodeId, ReportedLevels>,
): LevelReport {
  let possible = highest;
  const hindrances = new Set<string>();
  const limit = (who: string, known: number): void => {
    possible = Math.min(possible, known);
    if (known < highest) hindrances.add(`${who} supports only level ${known}`);
  };
  for (const { nodeId } of cluster.nodes) {
    const levels = reported.get(nodeId) ?? null;
    if (levels === null) {
      if (isOutOfService(cluster, nodeId) || highest === inForce) continue;
      possible = inForce;
      hindrances.add(`storage node ${nodeId} does not respond`);
      continue;
    }
    limit(`storage node ${nodeId} (version ${levels.version})`, levels.highestLevel);
    for (const { name, host, highestLevel } of levels.olderProcesses) {
      limit(`${name} on ${host}`, highestLevel);
    }
  }
  return { level: inForce, highest, possible: Math.max(inForce, possible), hindrances: [...hindrances] };
}

/** Throws NOT_UPGRADED if there is a higher level, and a process blocks any rise. */
export function requireUnblocked({ level, possible, highest, hindrances }: LevelReport): void {
  if (possible > level || level >= highest) return;
  throw new TidemarkError('NOT_UPGRADED', `the cluster stays at level ${level}: ${hindrances.join('; ')}`, {
    nextStep: 'Restart every process with the new release, then retry.',
  });
}
