/**
 * Lists the compute nodes: the current volume's primary, its read replicas and their lag, and other volumes.
 */
import { admin, type TopologyNode } from '../../api/admin.ts';
import { Button } from '../../design/controls.tsx';
import { Known } from '../../frame/known.tsx';
import { openAction } from '../../state/actions.ts';
import { useRequest, useRepeated } from '../../state/use-request.ts';
import { hasQuorum } from '../../state/cluster.ts';
import { revision } from '../../state/revision.ts';
import { useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { Regions } from './regions.tsx';
import { sentence } from '../../state/notices.ts';

const AGAIN_MS = 2_000;
const LISTED = 3;
const LISTED_MOVES = 20;

export function ComputeNodes({ volume }: { readonly volume: string }) {
  const topology = useRequest(() => topologyWith(volume), [], useStore(revision));
  return (
    <Known request={useRepeated(topology, AGAIN_MS)} what="The list of compute nodes">
      {(listed) => <Topology listed={listed} volume={volume} />}
    </Known>
  );
}

function Topology({ listed, volume }: { readonly listed: readonly TopologyNode[]; readonly volume: string }) {
  const mayMove = useRights().can('admin', volume);
  const isWhole = useStore(hasQuorum);
  // The responding node is listed first, and behind a load balancer that changes, so the list is sorted.
  const nodes = [...listed].sort((a, b) => a.computeId.localeCompare(b.computeId));
  const held = nodes
    .flatMap(({ volumes }) => volumes)
    .find(({ name, role }) => name === volume && role === 'holder');
  const statuses = nodes.flatMap(({ global = [] }) => global).sort((a, b) => a.name.localeCompare(b.name));
  return (
    <>
      <WrongClocks nodes={nodes} />
      <Regions statuses={statuses} />
      <section aria-label="Compute nodes">
        <h2>Compute nodes</h2>
        <ul class="lines">
          {nodes.map((node) => (
            <li key={`${node.computeId} ${node.url}`}>
              <b class={`state ${stateOf(node)}`}>{node.computeId}</b>
              {node.label !== null && <span class="badge">{node.label}</span>}
              <span class="number">{roleText(node, volume, held?.vdl ?? null)}</span>
              <span class="soft fills">
                {[node.url, ...problemsOf(node), ...loadText(node), ...otherVolumes(node, volume)].join(
                  ' · ',
                )}
              </span>
              {mayMove && node.reachable && held !== undefined && !node.volumes.includes(held) && (
                <Button onClick={() => openAction({ kind: 'failover', volume, to: node.computeId })}>
                  Make primary
                </Button>
              )}
            </li>
          ))}
        </ul>
        {!isWhole && <p class="soft">Without a quorum, this list may be incomplete.</p>}
      </section>
      <Moves nodes={nodes} />
    </>
  );
}

/** Returns the nodes with the first page of open volumes, and with `volume` even if it is on a later one. */
async function topologyWith(volume: string): Promise<readonly TopologyNode[]> {
  const { nodes, next } = await admin.topology('*');
  if (next == null || volume <= next) return nodes;
  const current = await admin.topology(volume);
  return nodes.map((node) => {
    const { volumes = [], global = [] } =
      current.nodes.find(({ url, computeId }) => url === node.url && computeId === node.computeId) ?? {};
    return { ...node, volumes: [...node.volumes, ...volumes], global: [...(node.global ?? []), ...global] };
  });
}

function WrongClocks({ nodes }: { readonly nodes: readonly TopologyNode[] }) {
  // Every compute node reports the storage nodes' clocks.
  const warnings = new Map<string, string>();
  for (const { kind, node, warning } of nodes.flatMap(({ clocks = [] }) => clocks))
    if (warning !== null) warnings.set(`${kind} ${node}`, warning);
  if (warnings.size === 0) return null;
  return (
    <section aria-label="Clocks to synchronize">
      <h2>Clocks to synchronize</h2>
      <ul class="lines">
        {[...warnings].map(([key, warning]) => (
          <li key={key}>
            <span class="state worn">{sentence(warning)}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

/** Lists the latest moves that balanced the load. */
function Moves({ nodes }: { readonly nodes: readonly TopologyNode[] }) {
  const moves = nodes
    .flatMap(({ computeId: from, balance }) => (balance?.moves ?? []).map((move) => ({ ...move, from })))
    .sort((a, b) => b.atMicros - a.atMicros);
  if (moves.length === 0) return null;
  return (
    <section aria-label="Moves that balanced the load">
      <h2>Moves that balanced the load</h2>
      <ul class="lines">
        {moves.slice(0, LISTED_MOVES).map(({ atMicros, volume, from, to, reason }) => (
          <li key={`${atMicros} ${volume}`}>
            <b>{volume}</b>
            <span class="number">{`${from} → ${to}`}</span>
            <span class="soft fills">{`${new Date(atMicros / 1_000).toLocaleString()} · ${reason}`}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

function stateOf(node: TopologyNode): string {
  if (!node.reachable) return 'gone';
  return problemsOf(node).length > 0 ? 'worn' : 'good';
}

function problemsOf({ withdrawal, unreachedPeers = [] }: TopologyNode): readonly string[] {
  return withdrawal === undefined
    ? unreachedPeers.map((peer) => `cannot reach ${peer}`)
    : [`not ready: ${withdrawal}`];
}

function loadText({ balance }: TopologyNode): readonly string[] {
  return balance === undefined ? [] : [`load ${balance.load.toFixed(2)}`];
}

function roleText({ reachable, volumes }: TopologyNode, volume: string, primaryVdl: number | null): string {
  if (!reachable) return 'unreachable';
  const own = volumes.find(({ name }) => name === volume);
  if (own === undefined) return 'standby';
  if (own.role === 'holder') return `primary of ${volume}`;
  if (primaryVdl === null) return `read replica of ${volume}`;
  const lag = primaryVdl - own.vdl;
  return `read replica of ${volume}, ${lag > 0 ? `${lag.toLocaleString('en')} records behind` : 'up to date'}`;
}

function otherVolumes({ volumes, counts }: TopologyNode, volume: string): readonly string[] {
  return (['holder', 'follower'] as const).flatMap((role) => {
    const verb = role === 'holder' ? 'primary of' : 'read replica of';
    const listed = volumes.filter((one) => one.role === role).map(({ name }) => name);
    const shown = listed.filter((name) => name !== volume).slice(0, LISTED);
    const more = (counts?.[role] ?? listed.length) - shown.length - Number(listed.includes(volume));
    if (shown.length === 0) return more > 0 ? [`${verb} ${more} more`] : [];
    return [`${verb} ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`];
  });
}
