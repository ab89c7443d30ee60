/** What the connections to a volume's storage nodes mean for its data, in one sentence. */
import type { Pulse, PulseNode } from '../api/admin.ts';

export interface Health {
  readonly kind: 'good' | 'worn' | 'stopped';
  readonly text: string;
  readonly hasQuorum: boolean;
}

const COPIES = 6;
const WRITE_QUORUM = 4;
const READ_QUORUM = 3;

export function healthOf({ nodes, obstacle }: Pick<Pulse, 'nodes' | 'obstacle'>): Health {
  const health = healthOfNodes(nodes);
  if (obstacle === null || !health.hasQuorum) return health;
  // A node that answers may still take no records: its disk is full, say.
  return {
    kind: 'stopped',
    text: 'Reads go on, no write can begin',
    hasQuorum: obstacle.code !== 'NO_QUORUM',
  };
}

function healthOfNodes(nodes: readonly PulseNode[]): Health {
  const up = nodes.filter(({ connected }) => connected);
  // A volume of several protection groups may have more nodes; each group still has six.
  if (nodes.length !== COPIES) return healthOfMany(nodes, up);
  const share = `${up.length} of ${COPIES}`;
  if (up.length < READ_QUORUM) {
    return {
      kind: 'stopped',
      text: `Only ${share} answer: writes wait, and so does what is not in memory`,
      hasQuorum: false,
    };
  }
  if (up.length < WRITE_QUORUM) {
    return { kind: 'stopped', text: `Only ${share} answer: reads go on, writes wait`, hasQuorum: false };
  }
  const survivesZone = zonesOf(nodes).every(
    (az) => up.filter((node) => node.az !== az).length >= WRITE_QUORUM,
  );
  if (survivesZone) return { kind: 'good', text: `Safe on ${share}; a zone may fail`, hasQuorum: true };
  const spare = up.length - WRITE_QUORUM;
  const may = spare === 0 ? 'if one more fails, writes wait' : 'one more node may fail';
  return { kind: 'worn', text: `Safe on ${share}; ${may}`, hasQuorum: true };
}

function healthOfMany(nodes: readonly PulseNode[], up: readonly PulseNode[]): Health {
  const isWhole = up.length === nodes.length;
  return {
    kind: isWhole ? 'good' : up.length >= WRITE_QUORUM ? 'worn' : 'stopped',
    text: isWhole
      ? `Safe on all ${nodes.length} nodes; a zone may fail`
      : `${up.length} of ${nodes.length} nodes answer`,
    hasQuorum: up.length >= WRITE_QUORUM,
  };
}

export function zonesOf(nodes: readonly Pick<PulseNode, 'az'>[]): readonly string[] {
  return [...new Set(nodes.map(({ az }) => az))].sort();
}
