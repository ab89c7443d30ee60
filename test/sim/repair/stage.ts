/** The stage of the fixed cases (forget/stage.ts), with spare nodes and the checks of every placement. */
import assert from 'node:assert/strict';
import { metadataPlaceOf } from '../../../compute-node/cluster/io/cluster-nodes.ts';
import { giveSeat, moveSeat } from '../../../compute-node/operations/metadata-mover.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { PgIndex } from '../../../src/log/lsn.ts';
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

  /** Gives the seat away at once, whether or not the taker has copied anything. */
  readonly beginMove = async (from: SimStorageNode, to: SimStorageNode): Promise<void> => {
    this.site.placements.excused.add(from.nodeId);
    const place = metadataPlaceOf(await this.stage.directory.view.refresh());
    assert(await giveSeat(this.stage.parts.surveying, place, { from: from.nodeId, to: to.nodeId }));
  };

  /** Moves a seat, and waits until its new holder votes. */
  readonly move = async (from: SimStorageNode, to: SimStorageNode): Promise<void> => {
    this.site.placements.excused.add(from.nodeId);
    assert(await moveSeat(this.stage.parts.surveying, { from: from.nodeId, to: to.nodeId }, () => false));
  };

  /** Begins to move the segment of the volume's first PG. */
  readonly propose = async (name: string, from: SimStorageNode, to: SimStorageNode): Promise<void> => {
    this.site.placements.excused.add(from.nodeId);
    const access = await this.stage.parts.members(name);
    const members = (await access.read()).pgs[0]?.members ?? [];
    await access.propose(0 as PgIndex, members.with(members.indexOf(from.nodeId), to.nodeId));
    await this.site.until(() => (this.site.placements.isChanging ? null : 'no change begins'), 1);
  };

  /** Runs one drain, and does not repeat it if it fails. */
  readonly drain = async ({ nodeId }: SimStorageNode): Promise<void> => {
    this.site.placements.excused.add(nodeId);
    for await (const _ of this.stage.parts.operations.drain(nodeId, () => false));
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
