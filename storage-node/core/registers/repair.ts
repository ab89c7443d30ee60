/**
 * Repairs the registers after journal damage, when this acceptor may have lost promises and accepted values.
 *
 * The node reads its peers' state with peeks, which disturb no proposer, and adopts the highest promise and
 * the newest accepted value of every key. Three intact responses suffice. Quorums are four of six, so any two
 * share two nodes, and one acceptor that lost state cannot break them. A value decided with its vote is held
 * by three of the other five, so any three responses include it. Nodes that are themselves under repair
 * refuse and do not count, so they cannot vouch for each other.
 *
 * A peer that lost one register's accepted value (registers/acceptor.ts) reports only its promise. That counts as a
 * response: the peer abstains until a newer value arrives, so any four voters still include one that has the
 * value.
 *
 * The same peers report which segments this node should have, since it may have lost those too
 * (discovery.ts). A segment was installed on four nodes, so any three of the other five include one that
 * knows it. In a cluster of more than six nodes, all are asked, and the repair succeeds when no PG can have
 * more than two of its other five nodes among those that did not respond.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { NodeContext } from '../segment/context.ts';
import type { DurableOp } from '../api/effects.ts';
import { discoverFrom } from '../members/discovery.ts';
import { type Coroutine, callPeer } from '../api/coroutine.ts';
import { CLUSTER_KEY, type Registers, clusterOf, joinCluster, notifyNodes } from './acceptor.ts';

const NEEDED_PEERS = 3;
const MISSED_PEERS = 2;

/** Makes one attempt over all peers. Returns whether the registers can now be trusted. */
export function* repairRegisters(ctx: NodeContext, registers: Registers): Coroutine<boolean> {
  const ops: DurableOp[] = [];
  const peers = yield* findPeers(ctx, registers, ops);
  const keys = new Set<string>([CLUSTER_KEY, ...registers.keys('')]);
  const listed: NodeId[] = [];
  for (const { nodeId: peer } of peers) {
    const known = yield* listKeys(ctx, peer);
    if (known === null) continue;
    listed.push(peer);
    for (const key of known) keys.add(key);
  }
  const complete = new Set<NodeId>();
  for (const peer of listed) {
    if ((yield* adoptFrom(ctx, registers, peer, keys, ops)) && (yield* discoverFrom(ctx, peer)))
      complete.add(peer);
  }
  ctx.persist(ops, []);
  const missing = peers.filter(({ nodeId }) => !complete.has(nodeId));
  if (complete.size < NEEDED_PEERS || missedOfOnePg(ctx, missing) > MISSED_PEERS) {
    const names = missing.map(({ nodeId }) => nodeId).join(', ');
    const why = `this node lost data and needs three intact copies to recover, but ${names} are down or lost data too`;
    const nextStep = 'Start them with their disks. If four disks of six are lost, restore from a backup.';
    if (why !== registers.whyUnrepaired) ctx.log('warn', why, { nextStep });
    registers.whyUnrepaired = why;
    return false;
  }
  registers.whyUnrepaired = null;
  registers.isTrusted = true;
  ctx.log('info', 'repaired the registers from peers', {
    peers: complete.size,
    keys: keys.size,
  });
  return true;
}

/**
 * Returns all nodes that may share a register or segment with this one. They are listed in the cluster
 * register, which any node may read. The cluster id for the other requests comes from a peer that has joined.
 */
function* findPeers(
  ctx: NodeContext,
  registers: Registers,
  ops: DurableOp[],
): Coroutine<readonly ClusterNode[]> {
  const others = (nodes: readonly ClusterNode[]) =>
    nodes.filter(({ nodeId }) => nodeId !== ctx.options.nodeId);
  const bootstrap = others(ctx.options.peers);
  for (const { nodeId } of bootstrap) {
    yield* adoptFrom(ctx, registers, nodeId, new Set([CLUSTER_KEY]), ops);
    if (ctx.clusterId === '') yield* joinAs(ctx, nodeId, ops);
  }
  const cluster = clusterOf(registers.get(CLUSTER_KEY).value);
  if (cluster === null) return bootstrap;
  notifyNodes(ctx, registers);
  const known = new Set(bootstrap.map(({ nodeId }) => nodeId));
  return [...bootstrap, ...others(cluster.nodes).filter(({ nodeId }) => !known.has(nodeId))];
}

/** Joins the cluster that a peer belongs to. A merely accepted value may be from a failed bootstrap. */
function* joinAs(ctx: NodeContext, peer: NodeId, ops: DurableOp[]): Coroutine<void> {
  try {
    const reply = yield* callPeer(peer, { method: 'status', body: { clusterId: '' } });
    if (reply.method === 'status' && reply.body.clusterId !== '')
      ops.push(...joinCluster(ctx, reply.body.clusterId));
  } catch (error) {
    if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
  }
}

/** Returns how many of one PG's other five nodes can be missing: two per AZ, one in this node's own AZ. */
function missedOfOnePg(ctx: NodeContext, missing: readonly ClusterNode[]): number {
  const byAz = new Map<string, number>();
  for (const { az } of missing) byAz.set(az, (byAz.get(az) ?? 0) + 1);
  return [...byAz].reduce((sum, [az, count]) => sum + Math.min(count, az === ctx.options.az ? 1 : 2), 0);
}

function* listKeys(ctx: NodeContext, peer: NodeId): Coroutine<readonly string[] | null> {
  try {
    const reply = yield* callPeer(peer, {
      method: 'registerList',
      body: { clusterId: ctx.clusterId, prefix: '' },
    });
    return reply.method === 'registerList' && reply.body.refusal === null ? reply.body.keys : null;
  } catch (error) {
    if (isTidemarkError(error, 'UNAVAILABLE')) return null;
    throw error;
  }
}

function* adoptFrom(
  ctx: NodeContext,
  registers: Registers,
  peer: NodeId,
  keys: ReadonlySet<string>,
  ops: DurableOp[],
): Coroutine<boolean> {
  try {
    for (const key of keys) {
      const body = { clusterId: ctx.clusterId, key, ballot: NO_EPOCH };
      const reply = yield* callPeer(peer, { method: 'registerPrepare', body });
      if (reply.method !== 'registerPrepare') return false;
      const { refusal } = reply.body;
      if (refusal?.code === 'QUARANTINED' && refusal.promised !== null) {
        ops.push(...registers.recall({ ...registers.itemOf(key), promised: refusal.promised }));
        continue;
      }
      if (refusal !== null) return false;
      const { promisedBallot, acceptedBallot, acceptedVersion, acceptedValue } = reply.body;
      ops.push(
        ...registers.merge(key, {
          promised: promisedBallot ?? NO_EPOCH,
          acceptedBallot,
          acceptedVersion,
          value: new Uint8Array(acceptedValue),
        }),
      );
    }
    return true;
  } catch (error) {
    if (isTidemarkError(error, 'UNAVAILABLE')) return false;
    throw error;
  }
}
