/**
 * Implements the operator's commands for storage nodes: list, add, drain and replace. Each volume's writer
 * does the actual work (segment-mover.ts), or dropped-members.ts if the volume is dropped. This module decides
 * what to request, and reports progress.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Clock, Random, Timers } from '../../src/env/env.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { decodeManifest } from '../../src/register/codec.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { addNode, isBootstrap, markDraining } from '../cluster/io/cluster-nodes.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import { pause } from '../cluster/io/pause.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import { DroppedMembers, droppedParents } from './dropped-members.ts';
import { type ListedVolume, planMoves } from './move-plan.ts';
import {
  type MembersVisit,
  type MoveOptions,
  type MoveProgress,
  moveVolumes,
  revertMoves,
} from './segment-mover.ts';
import { placeReplacement, zoneOf } from '../cluster/placement.ts';

export interface NodeSummary {
  readonly nodeId: NodeId;
  readonly az: string;
  readonly address: string;
  readonly reachable: boolean;
  /** True if the node gets no new segments and its data is being, or has been, moved away. */
  readonly draining: boolean;
  /** True if the node stores the cluster's own registers, which never move. */
  readonly bootstrap: boolean;
  /** This field and the next two are null while the node is unreachable. */
  readonly segments: number | null;
  readonly diskBytes: number | null;
  readonly version: string | null;
  /** Present while the node's disk is hung. */
  readonly diskHungMs?: number;
  /** Present while another process has the node's id. */
  readonly runsTwice?: true;
}

export type OperationProgress =
  | MoveProgress
  /** Moved segments are deleted in the background. */
  | { readonly kind: 'clearing'; readonly segments: number }
  | {
      readonly kind: 'end';
      readonly node: NodeId;
      readonly movedSegments: number;
      readonly revertedChanges: number;
      /** Follow-up advice for the operator. */
      readonly notes: readonly string[];
    };

export interface OperationsOptions {
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly connect: (node: ClusterNode) => StorageNodeClient;
  readonly visit: (volume: string) => MembersVisit;
  /** Returns the manifests that a listing proves to be committed. */
  readonly manifestsOf: (volumes: readonly NamedVolume[]) => Promise<ReadonlyMap<VolumeId, Uint8Array>>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
}

interface Emptying {
  readonly nodeId: NodeId;
  /** Chooses the node that replaces `nodeId` among these members of a PG or register. */
  readonly choose: (members: readonly NodeId[]) => Promise<NodeId>;
  readonly isAbandoned: () => boolean;
}

const STATUS_TIMEOUT_MS = 1_500;
/**
 * Other compute nodes learn of a drain within one refresh interval. After this delay, another round finds any
 * segments that they placed on the node in the meantime.
 */
const SETTLE_PAUSE_MS = 3_000;
/** How long to wait for the background deletion of moved segments. */
const CLEAR_TIMEOUT_MS = 20_000;
const CLEAR_POLL_MS = 500;

export class NodeOperations {
  readonly #options: OperationsOptions;

  constructor(options: OperationsOptions) {
    this.#options = options;
  }

  async list(): Promise<readonly NodeSummary[]> {
    const cluster = await this.#options.directory.view.refresh();
    return Promise.all(
      cluster.nodes.map(async (node) => {
        const status = await this.#statusOf(node.nodeId);
        return {
          ...node,
          reachable: status !== null,
          draining: cluster.draining.includes(node.nodeId),
          bootstrap: isBootstrap(cluster, node.nodeId),
          segments: status && totalsOf(status).segments,
          diskBytes: status?.diskBytes ?? null,
          version: status?.version ?? null,
          ...(status?.runsTwice && { runsTwice: status.runsTwice }),
          ...(status?.diskHungMs ? { diskHungMs: status.diskHungMs } : {}),
        };
      }),
    );
  }

  async add(node: ClusterNode): Promise<void> {
    const { directory, connect, logger } = this.#options;
    const client = connect(node);
    try {
      await addNode(directory.view, node, client);
    } finally {
      client.close();
    }
    logger.log('info', 'added a storage node', { ...node });
  }

  /** Moves everything off the node, each segment to the least loaded node of its zone. */
  async *drain(nodeId: NodeId, isAbandoned: () => boolean): AsyncGenerator<OperationProgress> {
    const choose = (members: readonly NodeId[]) => this.#leastLoaded(nodeId, members);
    yield* this.#empty({ nodeId, choose, isAbandoned });
  }

  /**
   * Moves everything from one node to `taker`, which must be in the same zone. Anything of which `taker`
   * already has a copy goes to a third node.
   */
  async *replace(
    nodeId: NodeId,
    taker: NodeId,
    isAbandoned: () => boolean,
  ): AsyncGenerator<OperationProgress> {
    const { nodes } = await this.#options.directory.view.refresh();
    checkMayReplace(nodes, nodeId, taker);
    const choose = async (members: readonly NodeId[]): Promise<NodeId> =>
      members.includes(taker) ? this.#leastLoaded(nodeId, members) : taker;
    yield* this.#empty({ nodeId, choose, isAbandoned });
  }

  /** Reverts the unfinished changes of a `drain` or `replace`. Completed moves are not undone. */
  async revert(nodeId: NodeId): Promise<OperationProgress> {
    const { directory, clock, timers } = this.#options;
    await markDraining(directory.view, nodeId, false);
    const { volumes, visit } = await this.#volumes();
    const changing = volumes.filter(
      ({ manifest }) => manifest?.pgs.some(({ proposed }) => proposed !== null) ?? true,
    );
    const options = { leaving: nodeId, visit, clock, timers, isAbandoned: () => false };
    const revertedChanges = await revertMoves(
      options,
      changing.map(({ label }) => label),
    );
    return { kind: 'end', node: nodeId, movedSegments: 0, revertedChanges, notes: [] };
  }

  async *#empty({ nodeId, choose, isAbandoned }: Emptying): AsyncGenerator<OperationProgress> {
    const { directory, clock, timers } = this.#options;
    await directory.view.refresh();
    await markDraining(directory.view, nodeId, true);
    const common = { leaving: nodeId, choose, clock, timers, isAbandoned };
    let moved = 0;
    for (;;) {
      const { volumes, visit } = await this.#volumes();
      let found = 0;
      for await (const progress of moveVolumes({ ...common, visit }, planMoves(volumes, nodeId))) {
        if (progress.kind === 'moving' && progress.phase === 'done') found += 1;
        yield progress;
      }
      moved += found;
      if (isAbandoned()) return;
      if (found === 0) break;
      await pause(timers, SETTLE_PAUSE_MS);
    }
    const left = yield* this.#awaitClear(nodeId, isAbandoned);
    yield {
      kind: 'end',
      node: nodeId,
      movedSegments: moved,
      revertedChanges: 0,
      notes: this.#notes(nodeId, left),
    };
  }

  async #leastLoaded(leaving: NodeId, members: readonly NodeId[]): Promise<NodeId> {
    const { directory } = this.#options;
    return placeReplacement(directory.cluster.nodes, await directory.loads(), members, leaving);
  }

  /** Waits for the node to delete the segments that it has left, and returns how many it still has. */
  async *#awaitClear(nodeId: NodeId, isAbandoned: () => boolean): AsyncGenerator<OperationProgress, number> {
    const { clock, timers } = this.#options;
    const untilMs = clock.now().monotonicMs + CLEAR_TIMEOUT_MS;
    for (;;) {
      const status = await this.#statusOf(nodeId);
      const segments = status === null ? 0 : totalsOf(status).segments;
      if (segments === 0 || isAbandoned() || clock.now().monotonicMs >= untilMs) return segments;
      yield { kind: 'clearing', segments };
      await pause(timers, CLEAR_POLL_MS);
    }
  }

  #notes(nodeId: NodeId, segmentsLeft: number): readonly string[] {
    const { cluster } = this.#options.directory;
    if (segmentsLeft > 0 && !isBootstrap(cluster, nodeId)) {
      return [
        `${nodeId} still stores ${segmentsLeft} segment(s): leave it running until \`tidemark node list\` shows none.`,
        'If they remain, run this command again.',
      ];
    }
    if (!isBootstrap(cluster, nodeId)) return [`${nodeId} can be shut down.`];
    return [
      `${nodeId} stores a copy of the cluster registers, which cannot be moved: leave it running. Without it, dropped volumes keep counting towards the limit of volumes.`,
      `To retire its machine, start an empty storage node under the same id (${nodeId}) elsewhere and change its address in the configuration.`,
    ];
  }

  /** Lists the named volumes, and the dropped ones that clones still read. */
  async #volumes(): Promise<Pick<MoveOptions, 'visit'> & { readonly volumes: readonly ListedVolume[] }> {
    const { directory, visit, manifestsOf } = this.#options;
    const named = (await directory.list()).map((record) => [record.name, record] as const);
    const dropped = new Map(
      (await droppedParents(directory)).map((record) => [
        `${record.name} (dropped, ${record.volume})`,
        record,
      ]),
    );
    const all = [...named, ...dropped];
    const manifests = await manifestsOf(all.map(([, record]) => record));
    return {
      volumes: all.map(([label, record]) => {
        const bytes = manifests.get(record.volume);
        return { label, record, manifest: bytes === undefined ? null : decodeManifest(bytes) };
      }),
      visit: (label) => {
        const record = dropped.get(label);
        if (record === undefined) return visit(label);
        return { access: () => DroppedMembers.open(this.#options, record.volume), end: async () => {} };
      },
    };
  }

  async #statusOf(nodeId: NodeId): Promise<StatusReply | null> {
    try {
      const call = this.#options.clients
        .get(nodeId)
        ?.call('status', { clusterId: '', onlyTotals: true }, { timeoutMs: STATUS_TIMEOUT_MS });
      const status = await call;
      return status === undefined || status.refusal !== null ? null : status;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return null;
    }
  }
}

function checkMayReplace(nodes: readonly ClusterNode[], leaving: NodeId, taker: NodeId): void {
  const from = zoneOf(nodes, leaving);
  const to = zoneOf(nodes, taker);
  if (leaving !== taker && from === to) return;
  const why =
    leaving === taker
      ? `${taker} cannot replace itself`
      : `${taker} is in ${to}, but ${leaving} is in ${from}: a protection group needs two segments in each of three zones`;
  throw new TidemarkError('BAD_REQUEST', why, { nextStep: `Choose another storage node in ${from}.` });
}
