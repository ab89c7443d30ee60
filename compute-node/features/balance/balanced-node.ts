/** Gives the balancer access to a real compute node, and to the admin API of the others. */
import { callComputeNode, type Credentials } from '../../cluster/io/compute-node-request.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import type { Peer } from '../../peers/messages.ts';
import type { OpenVolumes } from '../../volumes/open.ts';
import type { PlannedFailovers } from '../../volumes/routing/planned-failovers.ts';
import type { OpenedPast } from '../../volumes/registry.ts';
import type { BalancedNode } from './balancer.ts';
import type { MeteredEngine } from './load-meter.ts';
import type { NodeLoad } from './plan.ts';

const LOAD_TIMEOUT_MS = 1_500;
/** The response to a move request waits until a thread has started. */
const MOVE_REQUEST_TIMEOUT_MS = 10_000;
/** After this many samples without a use, less than 1% of an engine's smoothed load is left. */
const IDLE_SAMPLES = 15;

interface BalancedParts {
  readonly volumes: OpenVolumes;
  readonly failovers: PlannedFailovers;
  readonly computeNodes: ComputeNodes;
}

export function balancedNode(
  { volumes, failovers, computeNodes }: BalancedParts,
  credentials: Credentials,
): BalancedNode {
  const peerOf = async (id: string): Promise<Peer | null> => {
    const found = (await computeNodes.others()).find(({ incarnation }) => incarnation === id);
    return found === undefined ? null : { computeId: id, url: found.url };
  };
  return {
    engines: usedEngines(volumes),
    openCount: () => volumes.counts.volumes + volumes.counts.pointsInTime,
    isOpen: (name) => volumes.stateOf(name).volume !== null,
    mayMove: (name) => volumes.mayMove(name),
    otherLoads: async () => {
      const request = { path: '/-/load', body: null, credentials, timeoutMs: LOAD_TIMEOUT_MS };
      const responses = await computeNodes.requestFromOthers(request);
      return responses.flatMap((response) =>
        response.status === 'fulfilled' ? [response.value as NodeLoad] : [],
      );
    },
    requestMove: async (to, body) => {
      const peer = await peerOf(to);
      if (peer === null) return false;
      const request = { path: '/-/load', body, credentials, timeoutMs: MOVE_REQUEST_TIMEOUT_MS };
      return ((await callComputeNode(peer, request)) as { readonly isAccepted: boolean }).isAccepted;
    },
    move: async (name, to) => {
      const peer = await peerOf(to);
      return peer !== null && failovers.moveUnnoticed(name, peer);
    },
  };
}

function usedEngines(volumes: OpenVolumes): BalancedNode['engines'] {
  const samplesLeft = new Map<OpenedPast, number>();
  volumes.watchUse({
    onUse: (opened) => samplesLeft.set(opened, IDLE_SAMPLES),
    onClosing: (opened) => samplesLeft.delete(opened),
  });
  return () =>
    [...samplesLeft].map(([opened, left]): MeteredEngine => {
      const { name, engine } = opened;
      if (left === 0 && engine.isAtRest) samplesLeft.delete(opened);
      else samplesLeft.set(opened, left === 0 ? IDLE_SAMPLES : left - 1);
      return { primaryOf: volumes.stateOf(name).volume === opened ? name : null, engine };
    });
}
