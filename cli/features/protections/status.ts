/** Formats what protects a cluster, for `tidemark status`. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import type { Style } from '../../terminal/style.ts';
import { unusedKeyWarning } from '../../reports/encryption-report.ts';
import type { StatusPart } from '../../reports/status-part.ts';
import { named } from '../../reports/status-verdict.ts';

export const STATUS_PART: StatusPart = {
  problems: problemsOf,
  lines: { nodeWarnings: plainWarnings, facts: protectionLines },
};

function problemsOf(report: ClusterReport): readonly string[] {
  const plain = plainNodesOf(report);
  const unprotected = report.computeNodes.flatMap(({ computeId, protectionProblem }) =>
    protectionProblem ? computeId : [],
  );
  return [
    plain.length > 0 && `the data of ${named('storage node', plain)} is not encrypted`,
    unprotected.length > 0 && `a protection is missing on ${named('compute node', unprotected)}`,
  ].filter((problem) => problem !== false);
}

function plainWarnings(report: ClusterReport, style: Style): readonly string[] {
  const warning = unusedKeyWarning(plainNodesOf(report), null);
  return warning === null ? [] : [style.yellow(warning)];
}

function protectionLines(report: ClusterReport, style: Style): readonly string[] {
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
function plainNodesOf({ nodes, protections }: ClusterReport): readonly string[] {
  return nodes
    .filter(({ status }) => status?.isKeyUnused || (protections?.isEncrypted && status?.masterKey === ''))
    .map(({ nodeId }) => nodeId);
}
