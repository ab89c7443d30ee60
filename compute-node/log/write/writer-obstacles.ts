/**
 * Describes why storage nodes accept no records. The text appears in the error of a write, and must let an
 * operator identify the machine and the disk.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import { listed, type Shortages, shortageText } from '../../../src/messages/shortages.ts';
import type { WriteObstacle } from '../write-obstacle.ts';
import type { NodeLink } from './writer-lane.ts';

/** Reports too many nearly full disks. `isPersistent` means that the shortage outlasts a compaction spike. */
export function freeSpaceObstacle(shortages: Shortages, isPersistent: boolean): WriteObstacle {
  return {
    code: 'DISK_FULL',
    why: shortageText(shortages),
    nextStep:
      'Free up disk space on those nodes (see docs/operation/troubleshooting.md); writes then resume automatically.',
    isPersistent,
  };
}

/** Reports the nodes that accept no records, or returns null if no node has a known problem. */
export function quorumObstacle(links: Iterable<NodeLink>, shortages: Shortages): WriteObstacle | null {
  const unreachable: NodeId[] = [];
  const refusals: string[] = [];
  let isOfDisks = true;
  for (const { nodeId, isUp, refusal } of links) {
    if (!isUp) unreachable.push(nodeId);
    else if (refusal !== null && !shortages.has(nodeId)) {
      refusals.push(`${nodeId} rejects writes (${refusal.code}: ${refusal.message})`);
      isOfDisks &&= refusal.code === 'DISK_FULL';
    }
  }
  const problems = [
    ...(unreachable.length > 0 ? [`${listed(unreachable)} cannot be reached`] : []),
    ...refusals,
    ...(shortages.size > 0 ? [shortageText(shortages)] : []),
  ];
  if (problems.length === 0) return null;
  return {
    code: isOfDisks && unreachable.length === 0 ? 'DISK_FULL' : 'NO_QUORUM',
    why: problems.join('; '),
    nextStep: 'Check `tidemark status`: writes need four of six storage nodes, and resume automatically.',
    isPersistent: false,
  };
}
