/** Checks every storage node's copy of every customer's volume, without opening or waking the volumes. */
import { statusWithAllSegments } from '../../compute-node/cluster/io/status/all-segments.ts';
import type { CatalogEntry } from '../../compute-node/volumes/catalog.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { assert } from '../../src/base/assert.ts';
import { toPageNumber, toPgIndex, toRunId } from '../../src/log/lsn.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { TenantCluster } from './tenant-cluster.ts';

/** A clone inherits the second page, and has its own name in the fourth. */
const RANGE = { pg: toPgIndex(0), firstPage: toPageNumber(1), pageCount: 4 };
/** Each volume has been opened once, so it is still in its first run. */
const RUN = toRunId(0);
const TIMEOUT_MS = 30_000;

/** Notes the digest of each volume at `witness`. Returns a function that counts a node's missing or wrong copies. */
export async function noteCopies(
  { admin, size }: TenantCluster,
  witness: ClusterNode,
): Promise<(node: ClusterNode) => Promise<number>> {
  const { volumes } = await admin.json<{ volumes: CatalogEntry[] }>('GET', '/-/volumes');
  const tenants = new Set(
    volumes.filter(({ name }) => name.startsWith('tenant-')).map(({ volume }) => volume),
  );
  const client = new GrpcStorageNodeClient({ address: witness.address });
  const { clusterId, segments } = await statusWithAllSegments(client, '', TIMEOUT_MS).finally(() =>
    client.close(),
  );
  const points = segments
    .filter(({ volume }) => tenants.has(volume))
    .map(({ volume, scl }) => ({ volume, run: RUN, lsn: scl }));
  const noted = await digestsAt(witness, clusterId, points);
  assert(points.length === size && !noted.includes(null), 'the witness has every volume');
  return async (node) =>
    (await digestsAt(node, clusterId, points)).filter((digest, i) => digest !== noted[i]).length;
}

async function digestsAt(
  { address }: ClusterNode,
  clusterId: string,
  points: readonly ReadPoint[],
): Promise<(number | null)[]> {
  const client = new GrpcStorageNodeClient({ address });
  const digests: (number | null)[] = [];
  try {
    for (const point of points) {
      const request = { ...RANGE, ...point, clusterId, requiredScl: point.lsn };
      const ask = () => client.call('digestPages', request, { timeoutMs: TIMEOUT_MS });
      let reply = await ask();
      // The scrubs of the node's peers may be taking its turns.
      while (reply.refusal?.code === 'OVERLOADED') reply = await ask();
      digests.push(reply.refusal === null ? reply.digest : null);
    }
  } finally {
    client.close();
  }
  return digests;
}
