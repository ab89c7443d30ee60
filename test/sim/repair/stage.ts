/** The stage of the fixed cases (forget/stage.ts), with spare nodes and the checks of every placement. */
import assert from 'node:assert/strict';
import { awaitSeat, moveSeat } from '../../../compute-node/operations/metadata-mover.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { RegisterPrepareReply } from '../../../src/messages/registers.ts';
import type { Scenario } from '../cluster/cluster.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { type Stage, staged } from '../forget/stage.ts';
import { Site, SLOW_UPKEEP } from './site.ts';

const KEY = 'retention/compute-ledger-0';
const VALUE = Uint8Array.of(7);

export function onSite(
  story: (scene: Scene) => Promise<void>,
  scenario: Partial<Scenario> = {},
): () => Promise<void> {
  let site: Site;
  return staged(
    (stage) => story(new Scene(stage, site)),
    { spareNodes: 6, forgetAfterMs: undefined, limits: SLOW_UPKEEP, ...scenario },
    (cluster) => {
      site = new Site(cluster);
      for (const compute of cluster.computes) compute.mayDepose = () => true;
    },
  );
}

export class Scene {
  readonly stage: Stage;
  readonly site: Site;

  constructor(stage: Stage, site: Site) {
    this.stage = stage;
    this.site = site;
  }

  readonly node = (name: string): SimStorageNode => this.site.cluster.node(name);

  readonly nodes = (...names: readonly string[]): SimStorageNode[] => names.map(this.node);

  /** Adds a node, and waits until it could vote. */
  readonly add = async (az: string): Promise<SimStorageNode> => {
    const node = await this.site.addSpare(az);
    await this.stage.directory.view.refresh();
    await this.site.until(() => (node.core?.isIntact ? null : `${node.nodeId} does not start`));
    return node;
  };

  /** Restarts every storage node and compute node at once. */
  readonly cutAllPower = async (): Promise<void> => {
    const { stage, site } = this;
    for (const one of stage.nodes) one.cutPower();
    for (const one of stage.nodes) one.start();
    await Promise.all(stage.cluster.computes.map((compute) => site.restartCompute(compute, 10)));
    await site.untilHealed();
  };

  readonly beginMove = async (from: SimStorageNode, to: SimStorageNode): Promise<void> => {
    this.site.placements.excused.add(from.nodeId);
    assert(await moveSeat(this.stage.parts.surveying, { from: from.nodeId, to: to.nodeId }));
  };

  /** Moves a seat, and waits until its new holder votes. */
  readonly move = async (from: SimStorageNode, to: SimStorageNode): Promise<void> => {
    await this.beginMove(from, to);
    await awaitSeat(this.stage.parts.surveying, to.nodeId, () => false);
  };

  /** Commits a value to one register of the metadata, which the `missing` nodes do not get. */
  readonly commit = async (missing: readonly SimStorageNode[] = []): Promise<void> => {
    const { registers, metadata } = this.stage.directory;
    await this.stage.without(missing, () => registers.change(KEY, metadata, () => VALUE));
  };

  /** Peeks under the newest place. */
  readonly peek = (node: SimStorageNode, key = KEY): Promise<RegisterPrepareReply> => {
    const { stamp } = this.stage.directory.metadata.acceptors;
    return this.stage.call(node, 'registerPrepare', { key, ballot: NO_EPOCH, ...stamp });
  };

  /** Waits until the node reports the value of `commit`. */
  readonly hasValue = (node: SimStorageNode): Promise<void> =>
    this.stage.eventually(async () =>
      assert.deepEqual([...(await this.peek(node)).acceptedValue], [...VALUE]),
    );
}
