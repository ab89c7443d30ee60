/**
 * Stops and starts the nodes of a local cluster on request. A process whose nodes are all stopped is killed. Any
 * other crashes the stopped ones itself (storage-node/host.ts), and leaves them out if it is restarted.
 */
import { badRequest, TidemarkError } from '../../src/base/errors.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { errorOf } from './child.ts';
import type { ClusterProcess, LocalCluster } from './cluster.ts';
import { type FailedNode, STOPPED_NODES } from './notices.ts';

export interface SwitchRequest {
  readonly action: 'stop' | 'start';
  /** A storage node, a zone or a compute node. */
  readonly name: string;
}

export interface Switched extends SwitchRequest {
  /** The named nodes that were not in the requested state yet. */
  readonly changed: readonly string[];
  /** All nodes that are stopped now. */
  readonly stopped: readonly string[];
  /** The storage nodes of each zone. */
  readonly zones: readonly (readonly string[])[];
}

export class NodeSwitch {
  readonly #cluster: LocalCluster;
  readonly #storageNodes: readonly string[];
  readonly #zones = new Map<string, string[]>();
  readonly #stopped = new Set<string>();
  /** Each process takes one change at a time. A compute node that waits for storage must not hold up its start. */
  readonly #changes = new Map<ClusterProcess, Promise<unknown>>();

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
    this.#storageNodes = cluster.nodes.map(({ nodeId }) => nodeId);
    for (const { az, nodeId } of cluster.nodes) this.#zones.getOrInsert(az, []).push(nodeId);
  }

  /** Rejects if a node does not start. That node is then retried, as after a crash. */
  async apply({ action, name }: SwitchRequest): Promise<Switched> {
    const named = this.#nodesNamed(name);
    const changed = named.filter((node) => this.#stopped.has(node) !== (action === 'stop'));
    if (action === 'start' && changed.some((node) => !this.#storageNodes.includes(node)))
      this.#requireQuorum();
    for (const node of named) this.#stopped[action === 'stop' ? 'add' : 'delete'](node);
    const affected = this.#cluster.processes.filter(({ nodeIds }) =>
      nodeIds.some((id) => named.includes(id)),
    );
    const failures = await Promise.all(affected.map((process) => this.#change(process)));
    const failed = failures.flat().find(({ nodeId }) => named.includes(nodeId));
    if (failed !== undefined) throw errorOf(failed.error, failed.nodeId);
    return { action, name, changed, stopped: [...this.#stopped], zones: [...this.#zones.values()] };
  }

  #nodesNamed(name: string): readonly string[] {
    const nodes = this.#cluster.processes.flatMap(({ nodeIds }) => nodeIds);
    const named = nodes.includes(name) ? [name] : this.#zones.get(name);
    if (named !== undefined) return named;
    throw badRequest(`the cluster has no node or zone '${name}'`, {
      nextStep: `Its zones are ${[...this.#zones.keys()].join(', ')}, and its nodes are ${nodes.join(', ')}.`,
    });
  }

  #requireQuorum(): void {
    const down = this.#storageNodes.filter((node) => this.#stopped.has(node));
    if (this.#storageNodes.length - down.length >= WRITE_QUORUM) return;
    throw new TidemarkError('UNAVAILABLE', 'a compute node needs four storage nodes to start', {
      nextStep: `First start more of these: ${down.join(', ')}.`,
    });
  }

  #change(process: ClusterProcess): Promise<readonly FailedNode[]> {
    const { supervisor, nodeIds } = process;
    const stopped = nodeIds.filter((node) => this.#stopped.has(node));
    supervisor.spec = {
      ...supervisor.spec,
      env: { ...supervisor.spec.env, [STOPPED_NODES]: stopped.join() },
    };
    // A stop does not wait for an earlier start to finish.
    if (stopped.length === nodeIds.length) void supervisor.halt();
    const change = (): Promise<readonly FailedNode[]> => this.#bringInLine(process);
    const changing = (this.#changes.get(process) ?? Promise.resolve()).then(change, change);
    this.#changes.set(process, changing);
    return changing;
  }

  async #bringInLine({ supervisor, nodeIds }: ClusterProcess): Promise<readonly FailedNode[]> {
    const stopped = (): string[] => nodeIds.filter((node) => this.#stopped.has(node));
    if (stopped().length < nodeIds.length && supervisor.child?.isServing) {
      const response =
        nodeIds.length === 1 ? { failed: [] } : await supervisor.child.ask({ stopped: stopped() });
      if (response !== null) return response.failed;
    }
    await supervisor.halt();
    if (stopped().length === nodeIds.length) return [];
    const ready = await supervisor.restart();
    return ready.kind === 'storage-nodes' ? ready.failed : [];
  }
}
