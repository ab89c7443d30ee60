/** The formats with which the cluster's metadata moves, and its storage nodes are lost and removed. */
import type { NodeId } from '../../src/log/lsn.ts';
import { decodeCluster, encodeCluster } from '../../src/register/codec.ts';
import { decodeStamp, encodeStamp } from '../../src/register/metadata.ts';
import {
  type ClusterNode,
  type ClusterValue,
  type MetadataPlace,
  REGISTER_FORMAT,
} from '../../src/register/values.ts';
import type { GoldenCase } from './golden-case.ts';

const node = (id: string): ClusterNode => ({
  nodeId: id as NodeId,
  az: id.slice(0, 3),
  address: `${id}:7100`,
});
const SEATED = ['az1-c', 'az1-b', 'az2-c', 'az2-b', 'az3-a', 'az3-b'].map(node);
const LOST = node('az2-a');

const PLACE: MetadataPlace = {
  clusterId: 'golden-cluster',
  generation: 2,
  seats: SEATED.map((seated, at) => ({ ...seated, since: [1, 0, 2][at] ?? 0 })),
};

const CLUSTER: ClusterValue = {
  format: REGISTER_FORMAT,
  clusterId: PLACE.clusterId,
  nodes: [LOST, ...SEATED],
  draining: [],
  constants: { lal: 1_000, leaseTermMs: 750, defaultPgPages: 64 },
  metadata: PLACE,
  lost: [LOST.nodeId],
  returned: [{ nodeId: 'az3-a' as NodeId, atMicros: 1_700_000_000_000_000 }],
  vacated: [LOST.nodeId],
  removed: [node('az1-a')],
};

export const METADATA_CASES: readonly GoldenCase[] = [
  { name: 'metadata-place', encode: () => encodeStamp(PLACE), decode: decodeStamp, value: PLACE },
  {
    name: 'register-cluster-repaired',
    encode: () => encodeCluster(CLUSTER),
    decode: decodeCluster,
    value: CLUSTER,
  },
];
