/** Formats what protects a cluster, for `tidemark status`. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import type { Style } from '../../terminal/style.ts';

export function protectionLines(report: ClusterReport, style: Style): readonly string[] {
  const { protections, computeNodes } = report;
  if (protections === undefined) return [];
  const { requiresTokens, isEncrypted } = protections;
  const parts = [
    requiresTokens ? 'tokens required' : 'no tokens required',
    backupText(report),
    isEncrypted ? 'encryption on' : 'no encryption',
  ];
  return [
    `${style.bold('protection')} ${parts.join('   ')}`,
    ...computeNodes.flatMap(({ computeId, protectionProblem }) =>
      protectionProblem === undefined ? [] : style.yellow(`Warning: on ${computeId}, ${protectionProblem}`),
    ),
  ];
}

function backupText({ protections, backup }: ClusterReport): string {
  if (protections?.backup == null) return 'no backup';
  if (backup == null) return 'backup NOT running';
  const { url, keepMs, volumes } = protections.backup;
  return `backup${volumes.includes('*') ? '' : ` of ${volumes.join()}`} to ${url} for ${keepMs / DAY_MS} days`;
}

/** Returns the storage nodes that store clear text, although they have a master key or the cluster is encrypted. */
export function plainNodesOf({ nodes, protections }: ClusterReport): readonly string[] {
  return nodes
    .filter(({ status }) => status?.isKeyUnused || (protections?.isEncrypted && status?.masterKey === ''))
    .map(({ nodeId }) => nodeId);
}
