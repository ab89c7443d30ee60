/** Formats what the comparison of the compute nodes has found, and the use of their token keys. */
import type { TokenKeyUse } from '../../src/access/token-facts.ts';
import type { StatusFinding } from '../../compute-node/monitoring/doctor/findings.ts';
import type { ClusterTokenKey } from '../../compute-node/monitoring/doctor/token-findings.ts';
import { formatDuration } from '../terminal/progress.ts';
import type { Style } from '../terminal/style.ts';
import { tableText } from './table-text.ts';

export function findingsSection(findings: readonly StatusFinding[], style: Style): readonly string[] {
  if (findings.length === 0) return [];
  const lines = findings.flatMap(({ problem, remedy }) => [
    `  ${style.yellow(`${problem.charAt(0).toUpperCase()}${problem.slice(1)}.`)}`,
    `    ${remedy}`,
  ]);
  return ['', style.bold('Findings'), ...lines];
}

/** A single key needs no section. */
export function tokenKeysSection(
  keys: readonly ClusterTokenKey[],
  nowMs: number,
  style: Style,
): readonly string[] {
  if (keys.length < 2) return [];
  const rows = keys.map(({ fingerprint, isSuperseded, isSigning, use }) => [
    fingerprint,
    isSuperseded ? style.yellow('superseded') : isSigning ? 'signs' : 'verifies',
    use === null ? 'not since the nodes started' : lastUseText(use, nowMs),
    use === null ? '' : expiryText(use, nowMs),
  ]);
  const advice = keys
    .filter(({ isSuperseded }) => isSuperseded)
    .map(({ fingerprint, use }) =>
      isInUse(use, nowMs)
        ? `  Key ${fingerprint} is still in use. Give its clients new tokens, and then run \`tidemark token retire\`.\n`
        : `  No valid token of key ${fingerprint} has been seen. Unless a client that is idle has one, run \`tidemark token retire\`.\n`,
    );
  const head = ['key', 'state', 'last used', 'its tokens expire'];
  return [style.bold('Token keys'), tableText(head, rows, new Set(), style) + advice.join('')];
}

/** Returns true if a token that a client has presented is still valid. */
export function isInUse(use: TokenKeyUse | null, nowMs: number): use is TokenKeyUse {
  return use !== null && (use.untilMs === null || use.untilMs > nowMs);
}

export function lastUseText({ lastAtMs, lastClient }: TokenKeyUse, nowMs: number): string {
  return `${formatDuration(Math.max(0, nowMs - lastAtMs))} ago, by ${lastClient}`;
}

function expiryText({ untilMs }: TokenKeyUse, nowMs: number): string {
  if (untilMs === null) return 'never';
  return untilMs > nowMs ? `in ${formatDuration(untilMs - nowMs)}` : 'have expired';
}
