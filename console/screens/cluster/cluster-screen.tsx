/** The Cluster screen: the health of the data, and the nodes that store it. */
import { stopDraining } from '../../actions/node-work.ts';
import { admin, type ClusterReport, type NodeSummary, type LiveStatusNode } from '../../api/admin.ts';
import { Line } from '../../charts/line.tsx';
import { Button, MenuItem } from '../../design/controls.tsx';
import { Popover } from '../../design/popover.tsx';
import { Prose } from '../../design/prose.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { Known } from '../../frame/known.tsx';
import { bytesText } from '../../grid/cell.ts';
import { type NodeQuestion, openAction } from '../../state/actions.ts';
import { useRequest, useRepeated } from '../../state/use-request.ts';
import { heartbeat } from '../../state/cluster.ts';
import { healthOf, zonesOf } from '../../state/health.ts';
import { notify, sentence } from '../../state/notices.ts';
import type { Place } from '../../state/place.ts';
import { revision } from '../../state/revision.ts';
import { CLUSTER, useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { startWork } from '../../state/work.ts';
import { ComputeNodes } from './compute-nodes.tsx';
import { Operations } from './operations.tsx';
import { Redundancy } from './redundancy.tsx';
import { COMMIT_RATE_MS, useCommitRate } from './commit-rate.ts';
import '../../charts/charts.css';
import './cluster.css';

const NODES_MS = 3_000;
const STATUS_MS = 10_000;
const STATEMENTS_MS = 2_000;

export function ClusterScreen({ here }: { readonly here: Place }) {
  const beat = useStore(heartbeat);
  const rights = useRights();
  const seesCluster = rights.has('read', CLUSTER);
  const isAdmin = rights.has('admin', CLUSTER);
  const version = useStore(revision);
  const nodes = useRepeated(
    useRequest(async () => (seesCluster ? admin.nodes() : []), [], version),
    NODES_MS,
  );
  const liveStatus = beat?.volume === here.volume ? beat.liveStatus : null;
  const known = mergeNodes(nodes.value ?? [], liveStatus?.nodes ?? []);
  const isLive = (node: ShownNode): boolean => node.liveStatus !== null || nodes.error === null;
  // The status is requested only to learn why a node does not respond.
  const wantsErrors = seesCluster && !known.every((node) => responds(node) || node.summary?.vacated);
  const status = useRepeated(
    useRequest(async () => (wantsErrors ? admin.status(here.volume) : null), [wantsErrors]),
    STATUS_MS,
  );
  return (
    <div class="cluster">
      <header>
        <Sentence volume={here.volume} />
        {isAdmin && (
          <div class="row wraps">
            <Button onClick={() => openAction({ kind: 'scrub' })}>Check all data</Button>
            <Button onClick={() => openAction({ kind: 'add-node' })}>Add a node</Button>
          </div>
        )}
      </header>
      {seesCluster && <Operations />}
      {/* The live status stands in for the list of nodes, which needs a quorum. */}
      {nodes.error !== null && (
        <Known request={nodes} what="The list of storage nodes">
          {() => null}
        </Known>
      )}
      <div class="zones">
        {zonesOf(known).map((az) => (
          <section key={az} aria-label={`Zone ${az}`}>
            <h2>Zone {az}</h2>
            <ul>
              {known
                .filter((node) => node.az === az)
                .map((node) => (
                  <NodeLine
                    key={node.nodeId}
                    node={node}
                    isLive={isLive(node)}
                    isLagKnown={liveStatus?.role === 'holder'}
                    error={errorOf(status.value, node.nodeId)}
                    onQuestion={isAdmin ? openAction : null}
                  />
                ))}
            </ul>
          </section>
        ))}
      </div>
      {seesCluster ? (
        <>
          <Redundancy />
          <ComputeNodes volume={here.volume} />
          <Statements mayEnd={isAdmin} />
        </>
      ) : (
        <p class="soft">
          Compute nodes and running operations are shown only to tokens that can read all volumes.
        </p>
      )}
    </div>
  );
}

function Sentence({ volume }: { readonly volume: string }) {
  const beat = useStore(heartbeat);
  const commitRate = useCommitRate(volume);
  if (beat === null || beat.volume !== volume) return <div class="sentence" />;
  const { liveStatus } = beat;
  if (liveStatus === null) return <ErrorNotice error={beat.error} />;
  const { kind, text } = healthOf(liveStatus);
  if (kind === 'missing') return <h1 class="sentence state">There is no volume named {volume}</h1>;
  if (liveStatus.role === null) {
    return (
      <div class="sentence">
        <h1 class={`state ${kind}`}>{text}</h1>
        <p class="soft">{volume} is not open. A compute node opens it on first use, which needs a quorum.</p>
      </div>
    );
  }
  const now = Math.round(commitRate.at(-1)?.value ?? 0);
  return (
    <div class="sentence">
      <h1 class={`state ${kind}`}>{text}</h1>
      <p class="soft number">
        {volume} is durable up to log position (LSN) {liveStatus.vdl.toLocaleString('en')}
        {liveStatus.headLsn > liveStatus.vdl &&
          `, ${(liveStatus.headLsn - liveStatus.vdl).toLocaleString('en')} more in flight`}{' '}
        · {now.toLocaleString('en')} records per second
      </p>
      {liveStatus.obstacle !== null && (
        <p>
          {sentence(`cause: ${liveStatus.obstacle.why}`)}{' '}
          {liveStatus.obstacle.nextStep != null && <Prose text={sentence(liveStatus.obstacle.nextStep)} />}
        </p>
      )}
      <figure class="pace">
        <figcaption>
          <span>Redo records written per second</span>
          <span class="number">
            peak {Math.round(Math.max(0, ...commitRate.map(({ value }) => value))).toLocaleString('en')}
          </span>
        </figcaption>
        <Line
          label={`Records per second over the last minute, now ${now}`}
          points={commitRate}
          from={(commitRate.at(-1)?.at ?? 0) - COMMIT_RATE_MS}
          height={36}
        />
        <div class="load-times">
          <span>1 minute ago</span>
          <span>now</span>
        </div>
      </figure>
    </div>
  );
}

interface ShownNode {
  readonly nodeId: string;
  readonly az: string;
  /** The node's live status, or null if it stores no segment of the volume. */
  readonly liveStatus: LiveStatusNode | null;
  readonly summary: NodeSummary | null;
}

function mergeNodes(
  summaries: readonly NodeSummary[],
  liveStatuses: readonly LiveStatusNode[],
): readonly ShownNode[] {
  const ids = [...new Set([...summaries, ...liveStatuses].map(({ nodeId }) => nodeId))].sort();
  return ids.map((nodeId) => {
    const liveStatus = liveStatuses.find((node) => node.nodeId === nodeId) ?? null;
    const summary = summaries.find((node) => node.nodeId === nodeId) ?? null;
    return { nodeId, az: (summary ?? liveStatus)!.az, liveStatus, summary };
  });
}

function responds({ liveStatus, summary }: Pick<ShownNode, 'liveStatus' | 'summary'>): boolean {
  return liveStatus?.connected ?? summary?.reachable ?? false;
}

function isDiskHung({ liveStatus, summary }: Pick<ShownNode, 'liveStatus' | 'summary'>): boolean {
  return liveStatus?.isDiskHung ?? summary?.diskHungMs !== undefined;
}

function stateText(
  { liveStatus, summary }: Pick<ShownNode, 'liveStatus' | 'summary'>,
  isLagKnown: boolean,
): string {
  if (isDiskHung({ liveStatus, summary })) return 'its disk is hung';
  if (liveStatus?.isDiskFull) return 'its disk is nearly full';
  if (summary?.runsTwice) return 'its id runs twice';
  // A volume that has no pages yet has no segment, but still counts on the node.
  if (summary?.draining) return summary.vacated && summary.segments === 0 ? 'drained' : 'draining';
  if (!isLagKnown) return 'reachable';
  if (liveStatus === null) return 'no segments of this volume';
  return liveStatus.lagRecords > 0
    ? `${liveStatus.lagRecords.toLocaleString('en')} records behind`
    : 'up to date';
}

interface NodeLineProps {
  readonly node: ShownNode;
  /** False if all that is known about the node is out of date. */
  readonly isLive: boolean;
  /** Only the volume's primary knows the lag. */
  readonly isLagKnown: boolean;
  readonly error: string | null;
  readonly onQuestion: ((question: NodeQuestion) => void) | null;
}

function NodeLine({
  node: { nodeId, liveStatus, summary },
  isLive,
  isLagKnown,
  error,
  onQuestion,
}: NodeLineProps) {
  const isUp = responds({ liveStatus, summary });
  const lag = liveStatus?.lagRecords ?? 0;
  const isHung = isDiskHung({ liveStatus, summary });
  const state =
    summary?.vacated || !isLive
      ? ''
      : !isUp || isHung
        ? 'gone'
        : lag > 0 || summary?.runsTwice || liveStatus?.isDiskFull
          ? 'worn'
          : 'good';
  const reached = isUp || isHung ? stateText({ liveStatus, summary }, isLagKnown) : 'unreachable';
  const word = `${isLive ? '' : 'was '}${summary?.lost ? 'lost' : reached}${summary?.vacated ? ', vacated' : ''}`;
  return (
    <li class={`node ${isUp || summary?.vacated ? '' : 'gone'}`}>
      <div class="node-name">
        <b class={`state ${state}`}>{nodeId}</b>
        <span class="soft number">{word}</span>
      </div>
      <div class="node-facts soft number">
        {liveStatus?.ackLatencyMs != null && isUp && (
          <span class="figure" title="The time this node takes to make a commit durable">
            <small>Write latency</small>
            {liveStatus.ackLatencyMs.toFixed(1)} ms
          </span>
        )}
        {summary?.diskBytes != null && (
          <span class="figure" title="The data of all volumes on this node">
            <small>Disk used</small>
            {bytesText(summary.diskBytes)}
          </span>
        )}
        {onQuestion !== null && (
          <Popover
            label={
              <span role="img" aria-label={`Actions for ${nodeId}`}>
                …
              </span>
            }
            hint={`Actions for ${nodeId}`}
            buttonClass="button plain icon"
          >
            {(close) => (
              <NodeChoices
                nodeId={nodeId}
                isDraining={summary?.draining ?? false}
                isVacated={summary?.vacated ?? false}
                onChoice={(question) => {
                  close();
                  if (question !== null) onQuestion(question);
                }}
              />
            )}
          </Popover>
        )}
      </div>
      {!isUp && !summary?.vacated && error !== null && <p class="node-error">{error}</p>}
    </li>
  );
}

interface NodeChoicesProps {
  readonly nodeId: string;
  readonly isDraining: boolean;
  readonly isVacated: boolean;
  readonly onChoice: (question: NodeQuestion | null) => void;
}

function NodeChoices({ nodeId, isDraining, isVacated, onChoice }: NodeChoicesProps) {
  return (
    <>
      {isDraining ? (
        <MenuItem
          onClick={() => {
            stopDraining(nodeId);
            onChoice(null);
          }}
        >
          <span>Cancel drain</span>
        </MenuItem>
      ) : (
        <MenuItem onClick={() => onChoice({ kind: 'drain', nodeId })}>
          <span>Drain</span>
        </MenuItem>
      )}
      <MenuItem onClick={() => onChoice({ kind: 'replace', nodeId })}>
        <span>Replace</span>
      </MenuItem>
      {isVacated && (
        <MenuItem onClick={() => onChoice({ kind: 'remove-node', nodeId })}>
          <span>Remove</span>
        </MenuItem>
      )}
    </>
  );
}

function errorOf(status: ClusterReport | null, nodeId: string): string | null {
  return status?.nodes.find((node) => node.nodeId === nodeId)?.error ?? null;
}

/** Statements that are younger than this are not listed, because they finish too soon. */
const SHOWN_FROM_MS = 500;

function cancel(id: string): Promise<boolean> {
  return startWork(`kill ${id}`, { title: 'Cancelling the statement' }, async () => {
    const { ended } = await admin.killStatement(id);
    notify(ended ? 'The statement has ended' : 'The statement is still stopping');
  });
}

function Statements({ mayEnd }: { readonly mayEnd: boolean }) {
  const running = useRepeated(
    useRequest(() => admin.statements(), []),
    STATEMENTS_MS,
  );
  const long = (running.value ?? []).filter(({ ageMs }) => ageMs >= SHOWN_FROM_MS);
  const section = long.length > 0 && (
    <section>
      <h2>Running statements</h2>
      <ul class="lines">
        {long.map(({ id, volume, ageMs, waitsFor, sql }) => (
          <li key={id}>
            <span class="number">{(ageMs / 1_000).toFixed(1)} s</span>
            <span class="soft">{volume}</span>
            <code class="fills">{sql}</code>
            {waitsFor !== null && <span class="soft">waiting for {waitsFor}</span>}
            {mayEnd && (
              <Button title={`tidemark kill ${id}`} onClick={() => cancel(id).then(running.again)}>
                Cancel
              </Button>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
  return (
    <Known request={running} what="The list of running statements">
      {() => section}
    </Known>
  );
}
