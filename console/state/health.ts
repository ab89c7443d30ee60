/** Summarizes a volume's health in one sentence, from the connections to its storage nodes. */
import type { LiveStatus, LiveStatusNode } from '../api/admin.ts';

export interface Health {
  readonly kind: 'good' | 'worn' | 'stopped' | 'missing';
  readonly text: string;
  readonly hasQuorum: boolean;
}

const COPIES = 6;
const WRITE_QUORUM = 4;
const READ_QUORUM = 3;
const BLOCKED = 'Reads continue, but writes are blocked';
const IN_ZONES = 'can survive a zone failure';
const ON_ONE_HOST = 'all run on one machine, which must not fail';

type Facts = Pick<
  LiveStatus,
  'nodes' | 'obstacle' | 'unreachedPeers' | 'isOnOneHost' | 'isClosedHere' | 'isMissing'
>;

export function healthOf(facts: Facts): Health {
  if (facts.isMissing) return { kind: 'missing', text: 'There is no volume with this name', hasQuorum: true };
  const health = healthOfVolume(facts);
  if (health.hasQuorum || !facts.isClosedHere) return health;
  const cause = health.text === BLOCKED ? 'There is no quorum' : health.text.replace(/:.*/, '');
  return {
    ...health,
    text: `${cause}: this compute node cannot open the volume, so reads and writes fail here`,
  };
}

function healthOfVolume({ nodes, obstacle, unreachedPeers, isOnOneHost }: Facts): Health {
  const health = healthOfDisks(nodes) ?? healthOfNodes(nodes, isOnOneHost ? ON_ONE_HOST : IN_ZONES);
  if (unreachedPeers !== undefined && health.hasQuorum) {
    const text = `The volume's state is unknown: this compute node cannot reach ${unreachedPeers.join(', ')}`;
    return { kind: 'worn', text, hasQuorum: true };
  }
  const full = nodes.filter(({ isDiskFull }) => isDiskFull).map(({ nodeId }) => nodeId);
  if (obstacle === null && health.kind === 'good' && full.length > 0)
    return { ...health, kind: 'worn', text: `Disk space is short on ${full.join(', ')}` };
  if (obstacle === null || !health.hasQuorum) return health;
  // A reachable node may still reject records, for example because its disk is full.
  return {
    kind: 'stopped',
    text: obstacle.code === 'UNAVAILABLE' ? 'Writes and strong reads are stopped by --max-lag' : BLOCKED,
    hasQuorum: obstacle.code !== 'NO_QUORUM',
  };
}

/** Returns null unless a disk is hung. */
function healthOfDisks(nodes: readonly LiveStatusNode[]): Health | null {
  const hung = nodes.filter(({ isDiskHung }) => isDiskHung).map(({ nodeId }) => nodeId);
  if (hung.length === 0) return null;
  const sound = nodes.filter(({ connected, isDiskHung }) => connected && !isDiskHung).length;
  const cause =
    hung.length === 1 ? `The disk of ${hung[0]} is hung` : `The disks of ${hung.join(', ')} are hung`;
  return sound >= WRITE_QUORUM
    ? { kind: 'worn', text: `${cause}: ${sound} of ${nodes.length} nodes accept writes`, hasQuorum: true }
    : { kind: 'stopped', text: `${cause}: writes wait`, hasQuorum: false };
}

/** `outlook` says which failure the volume survives if no zone is weakened. */
function healthOfNodes(nodes: readonly LiveStatusNode[], outlook: string): Health {
  const up = nodes.filter(({ connected }) => connected);
  // A volume of several protection groups may have more nodes; each group still has six.
  if (nodes.length !== COPIES) return healthOfMany(nodes, up, outlook);
  const share = `${up.length} of ${COPIES}`;
  if (up.length < READ_QUORUM) {
    return {
      kind: 'stopped',
      text: `Only ${share} nodes are reachable: writes and uncached reads wait`,
      hasQuorum: false,
    };
  }
  if (up.length < WRITE_QUORUM) {
    return {
      kind: 'stopped',
      text: `Only ${share} nodes are reachable: reads continue, writes wait`,
      hasQuorum: false,
    };
  }
  const survivesZone = zonesOf(nodes).every(
    (az) => up.filter((node) => node.az !== az).length >= WRITE_QUORUM,
  );
  if (survivesZone) return { kind: 'good', text: `Safe on ${share} nodes; ${outlook}`, hasQuorum: true };
  const spare = up.length - WRITE_QUORUM;
  const may = spare === 0 ? 'one more failure would block writes' : 'can survive one more node failure';
  return { kind: 'worn', text: `Safe on ${share} nodes; ${may}`, hasQuorum: true };
}

function healthOfMany(
  nodes: readonly LiveStatusNode[],
  up: readonly LiveStatusNode[],
  outlook: string,
): Health {
  const isWhole = up.length === nodes.length;
  const areMarked = nodes.some(({ isMetadataNode }) => isMetadataNode);
  const hasQuorum = up.filter(({ isMetadataNode }) => isMetadataNode || !areMarked).length >= WRITE_QUORUM;
  return {
    kind: isWhole ? 'good' : hasQuorum ? 'worn' : 'stopped',
    text: isWhole
      ? `Safe on all ${nodes.length} nodes; ${outlook}`
      : `${up.length} of ${nodes.length} nodes are reachable`,
    hasQuorum,
  };
}

export function zonesOf(nodes: readonly Pick<LiveStatusNode, 'az'>[]): readonly string[] {
  return [...new Set(nodes.map(({ az }) => az))].sort();
}
