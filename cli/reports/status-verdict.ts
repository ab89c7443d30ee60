/** Says in one sentence whether a cluster is well. The rest of the status has the details. */
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { isNearItemLimit } from '../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { Style } from '../terminal/style.ts';
import type { StatusPart } from './status-part.ts';

const MAX_NAMED = 3;

/** `troubled` are the storage nodes whose state is anything but `up`. */
export function verdictText(
  report: ClusterReport,
  troubled: readonly string[],
  style: Style,
  parts: readonly StatusPart[],
): string {
  const outage = outageOf(report);
  if (outage !== null) return style.red(`${outage}.`);
  const problems = problemsOf(report, troubled, parts);
  if (problems.length > 0) return style.yellow(`The cluster needs attention: ${problems.join('; ')}.`);
  return style.green('All is well: every node is up, and nothing needs attention.');
}

function outageOf({ nodes: all, redundancy, volumes }: ClusterReport): string | null {
  const nodes = all.filter(({ vacated }) => !vacated);
  const sound = nodes.filter(({ reachable, status }) => reachable && !status?.diskHungMs).length;
  if (sound < WRITE_QUORUM)
    return `Writes have stopped: they need four storage nodes, and only ${sound} of ${nodes.length} can take them`;
  const fewest = Math.min(redundancy.metadataCopies, redundancy.volumes?.fewestCopies ?? sound);
  if (fewest < WRITE_QUORUM)
    return `Some writes have stopped: they need four copies, and some data has only ${fewest}`;
  const blocked = volumes.filter(({ status }) => status?.obstacle != null).map(({ name }) => name);
  return blocked.length === 0 ? null : `Writes to ${named('volume', blocked)} are blocked`;
}

function problemsOf(
  report: ClusterReport,
  troubled: readonly string[],
  parts: readonly StatusPart[],
): readonly string[] {
  const { nodes, redundancy, volumes, computeNodes, attention, authWarnings = [], findings = [] } = report;
  const storage = nodes.filter(
    ({ nodeId, status }) => troubled.includes(nodeId) || (status !== null && isNearItemLimit(status)),
  );
  const compute = computeNodes.filter(
    ({ reachable, withdrawal, unreachedPeers }) =>
      !reachable || withdrawal !== undefined || unreachedPeers !== undefined,
  );
  const hasWrongClock =
    computeNodes.some(({ clocks = [] }) => clocks.some(({ warning }) => warning !== null)) ||
    volumes.some(({ status }) => status?.stampsAheadMs !== undefined);
  const isCounted = redundancy.volumes !== null;
  return [
    storage.length > 0 &&
      `check ${named(
        'storage node',
        storage.map(({ nodeId }) => nodeId),
      )}`,
    compute.length > 0 &&
      `check ${named(
        'compute node',
        compute.map(({ computeId }) => computeId),
      )}`,
    redundancy.state !== 'complete' &&
      (isCounted ? 'some data has fewer than six copies' : 'its copies have not been counted yet'),
    ...parts.flatMap(({ problems }) => problems?.(report) ?? []),
    Object.values(attention?.counts ?? {}).some((count) => count > 0) &&
      '`tidemark status --attention` lists volumes',
    report.isComplete === false && 'its volumes cannot be listed',
    hasWrongClock && 'a clock is wrong',
    authWarnings.length > 0 && 'there is a warning about tokens',
    findings.length > 0 &&
      `see the ${findings.length === 1 ? 'finding' : `${findings.length} findings`} below`,
  ].filter((problem) => problem !== false);
}

export function named(noun: string, names: readonly string[]): string {
  if (names.length > MAX_NAMED) return `${names.length} ${noun}s`;
  return `${noun}${names.length === 1 ? '' : 's'} ${new Intl.ListFormat('en-GB').format(names)}`;
}
