/**
 * Makes storage nodes appear to discard immediately everything that they may discard: their logs, and the
 * changed pages of states that are not retained. Real nodes take longer to do so than a seed lasts.
 */
import type { StorageNodeClients } from '../../../compute-node/cluster/io/registers.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { ChangedPagesReply, ChangedPagesRequest } from '../../../src/messages/history.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { SimCluster } from './cluster.ts';

export function forgetfulClients(clients: StorageNodeClients, cluster: SimCluster): StorageNodeClients {
  const forgetful = (client: StorageNodeClient): StorageNodeClient => ({
    nodeId: client.nodeId,
    openStream: (method, handlers) => client.openStream(method, handlers),
    close: () => {},
    call: async (method, request, options) => {
      const reply = await client.call(method, request, options);
      if (method === 'pullRecords') return { ...reply, boxcars: [] };
      if (method !== 'changedPages') return reply;
      const { pages } = reply as ChangedPagesReply;
      return {
        ...reply,
        pages: pages.filter((page) => isSeenChanged(cluster, request as ChangedPagesRequest, page)),
      };
    },
  });
  // Look clients up on demand, because nodes can join later.
  const get: StorageNodeClients['get'] = (node) => {
    const client = clients.get(node);
    return client && forgetful(client);
  };
  return Object.assign(new Map(), { get });
}

function isSeenChanged(
  { oracle, chosen }: SimCluster,
  { volume, afterLsn }: ChangedPagesRequest,
  page: PageNumber,
): boolean {
  const { floor = 0, pins = [] } = chosen.retentionOf(volume) ?? {};
  const ends = oracle
    .runsOf(volume)
    .map(({ id, lastLsn }) => ({ volume, run: id, lsn: lastLsn ?? (Number.MAX_SAFE_INTEGER as Lsn) }));
  const kept = [...ends.filter(({ lsn }) => lsn >= floor), ...pins.map(({ point }) => point)];
  return kept.some((point) => oracle.expected(point, page).lsn > afterLsn);
}
