/** Shows the copies that the cluster lacks, the repairs and moves, and what stands in their way. */
import {
  failedNodeText,
  movedSubjectText,
  moveProgressText,
  movesText,
  obstacleText,
  type RedundancyReport,
  redundancyText,
  type SpareAdvice,
  spareAdvice,
  totalMoves,
  type VolumeRedundancy,
} from '../../../src/quorum/redundancy.ts';
import { admin } from '../../api/admin.ts';
import { root } from '../../api/request.ts';
import { Copyable, quoted } from '../../design/command.tsx';
import { Known } from '../../frame/known.tsx';
import { bytesText } from '../../grid/cell.ts';
import { useRepeated, useRequest } from '../../state/use-request.ts';

const AGAIN_MS = 3_000;

export function Redundancy() {
  const request = useRequest(() => admin.redundancy(), []);
  return (
    <Known request={useRepeated(request, AGAIN_MS)} what="The number of copies">
      {(report) => <Report report={report} />}
    </Known>
  );
}

function Report({ report }: { readonly report: RedundancyReport }) {
  const advice = spareAdvice(report, location.origin + root().slice(0, -1), quoted);
  return (
    <section class="redundancy" aria-label="Redundancy">
      <h2>Redundancy</h2>
      <p class={`state ${report.state === 'complete' ? 'good' : 'worn'}`}>{redundancyText(report)}</p>
      {report.failedNodes.map((node) => (
        <p key={node.nodeId}>{failedNodeText(node, roughDuration)}</p>
      ))}
      {report.volumes !== null && <Volumes volumes={report.volumes} advice={advice} />}
      {report.vacatedNodes.map((nodeId) => (
        <p key={nodeId} class="soft">
          Nothing is left on {nodeId}. Its menu can remove it from the cluster.
        </p>
      ))}
    </section>
  );
}

function Volumes({
  volumes,
  advice,
}: {
  readonly volumes: VolumeRedundancy;
  readonly advice: SpareAdvice | null;
}) {
  const { obstacles, worstGroups, degradedGroups, moves } = volumes;
  return (
    <>
      {obstacles.map(obstacleText).map((text) => (
        <p key={text} class="work failed">
          {text}
        </p>
      ))}
      {advice !== null && <p>{advice.introduction}</p>}
      {advice?.commands.map((command) => (
        <Copyable key={command} text={command} what={`the command ${command}`} />
      ))}
      {worstGroups.length > 0 && (
        <ul class="lines" aria-label="Groups with the fewest copies">
          {worstGroups.map(({ volume, pg, copies, missing }) => (
            <li key={`${volume}/${pg}`}>
              <span class="fills">
                {volume} PG {pg}
              </span>
              <span class="soft number">
                {copies} of 6 copies, without {missing.join(', ')}
              </span>
            </li>
          ))}
          <More count={degradedGroups - worstGroups.length} />
        </ul>
      )}
      {moves.length > 0 && (
        <>
          <p>{movesText(volumes, bytesText, roughDuration)}</p>
          <ul class="lines" aria-label="Moves">
            {moves.map((move) => (
              <li key={movedSubjectText(move)}>
                <span class="fills">{movedSubjectText(move)}</span>
                <span class="soft">
                  {move.reason}, from {move.from} to {move.to}
                </span>
                <progress value={move.copiedShare} max={1} aria-label={`Move of ${movedSubjectText(move)}`} />
                <span class="soft number">{moveProgressText(move)}</span>
              </li>
            ))}
            <More count={totalMoves(volumes) - moves.length} />
          </ul>
        </>
      )}
    </>
  );
}

function More({ count }: { readonly count: number }) {
  return count > 0 ? <li class="soft number">and {count.toLocaleString('en')} more</li> : null;
}

function roughDuration(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}
