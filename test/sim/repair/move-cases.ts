/** Fixed cases of repairs, removals and balancing, which a seed would seldom hit. */
import assert from 'node:assert/strict';
import { markDraining, markVacated } from '../../../compute-node/cluster/io/cluster-nodes.ts';
import { readManifest } from '../../../compute-node/cluster/io/volume-registers.ts';
import { moveRegisters } from '../../../compute-node/log/write/io/register-mover.ts';
import { proveSurvey, surveyCluster } from '../../../compute-node/operations/cluster-survey.ts';
import { DroppedMembers } from '../../../compute-node/operations/dropped-members.ts';
import { Healer } from '../../../compute-node/operations/healer.ts';
import { planMoves } from '../../../compute-node/operations/move-plan.ts';
import { moveVolumes } from '../../../compute-node/operations/segment-mover.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import type { NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { isVacated } from '../../../src/register/node-states.ts';
import { placeOf, type RegisterPlace } from '../../../src/register/place.ts';
import type { NamedVolume } from '../../../src/register/values.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { REPAIR_AFTER_MS } from './episodes.ts';
import { onSite, type Scene } from './stage.ts';

const HEALING = { repairAfterMs: REPAIR_AFTER_MS };
const PG = 0 as PgIndex;
const FIRST_SIX = sixOf('a', 'b');

export const MOVE_CASES: Readonly<Record<string, () => Promise<void>>> = {
  'a repair includes closed volumes and dropped parents, and leaves no other dropped volume behind': onSite(
    async (scene) => {
      const { stage, site, node, add } = scene;
      await stage.create('closed');
      await stage.first.release('closed');
      await makeDroppedParent(scene);
      const junk = await stage.create('junk');
      await add('az1');
      const victim = node('az1-a');
      site.destroy(victim, false);
      await stage.drop('junk');
      await site.until(() => (isVacated(site.placements.value, victim.nodeId) ? null : 'no repair'));
      assert.equal(site.placements.isUsed(victim.nodeId), false);
      assert.equal(await stage.directory.records.read(junk.volume), null);
      await stage.write('heir');
    },
    HEALING,
  ),

  'an unfinished repair is reverted when the lost node returns': onSite(
    async (scene) => {
      const { stage, site } = scene;
      const { victim, reunite } = await stallRepair(scene);
      site.revive(victim);
      await stage.eventually(() => assert(!site.placements.isChanging, 'the change goes on'));
      assert(site.placements.isUsed(victim.nodeId));
      reunite();
    },
    { ...HEALING, storageNodes: 7 },
  ),

  'a repair whose newcomer is lost begins again with another node': onSite(
    async (scene) => {
      const { stage, site, add } = scene;
      site.destroy((await stallRepair(scene)).newcomer, false);
      await add('az1');
      await stage.eventually(() => assert.equal(site.placements.whatLacksCopies(), null));
    },
    { ...HEALING, storageNodes: 7 },
  ),

  'a volume without a quorum does not keep the others from being repaired': onSite(
    async ({ stage, site, node, nodes, add }) => {
      const { registerMembers } = await stage.create('doomed');
      const doomed = nodes('az1-c', 'az2-c', 'az3-c');
      assert(doomed.every(({ nodeId }) => registerMembers.includes(nodeId)));
      await stage.first.release('doomed');
      const spare = await add('az1');
      for (const victim of [...doomed, node('az1-b')]) site.destroy(victim, false);
      await stage.eventually(async () =>
        assert((await stage.directory.lookup('kept'))?.registerMembers.includes(spare.nodeId)),
      );
    },
    { ...HEALING, storageNodes: 9 },
  ),

  'a clone is repaired although its closed parent never learned that the branch point is durable': onSite(
    (scene) => repairHeirAfterPowerCut(scene, false),
    { ...HEALING, pgPages: 1 },
  ),

  'a clone is repaired although its dropped parent never learned that the branch point is durable': onSite(
    (scene) => repairHeirAfterPowerCut(scene, true),
    HEALING,
  ),

  'a clone moves alone although its closed parent does not know that the branch point is durable': onSite(
    (scene) => moveHeirAfterPowerCut(scene, false),
    { pgPages: 1 },
  ),

  'a clone moves alone although its dropped parent does not know that the branch point is durable': onSite(
    (scene) => moveHeirAfterPowerCut(scene, true),
  ),

  'a node stops being vacated when a segment turns up on it': onSite(async ({ stage, site, node, add }) => {
    const { view } = stage.directory;
    const { nodeId } = await add('az1');
    await markVacated(view, nodeId, true, await markDraining(view, nodeId, true));
    site.placements.excused.add(node('az1-a').nodeId);
    await (await stage.parts.members('kept')).propose(PG, replaced('az1-a', nodeId));
    await stage.eventually(() => assert(!isVacated(site.placements.value, nodeId), 'it is still vacated'));
  }, HEALING),

  'a node that keeps a copy is not removed': onSite(
    async ({ stage, node }) => {
      const { nodeId } = node('az1-c');
      assert((await stage.create('other')).registerMembers.includes(nodeId));
      await assert.rejects(stage.parts.operations.remove(nodeId), { code: 'BAD_REQUEST' });
    },
    { storageNodes: 7 },
  ),

  'an open volume outlasts the nodes that had its registers at the opening': onSite(
    async ({ stage, nodes }) => {
      const moveTo = async (six: readonly NodeId[]): Promise<void> =>
        (await stage.parts.members('kept')).moveRegisters(six);
      await moveTo(sixOf('b', 'c'));
      await stage.first.release('kept');
      await stage.write('kept');
      await moveTo(FIRST_SIX);
      for (const gone of nodes('az1-c', 'az2-c', 'az3-c')) gone.kill();
      await stage.parts.timelines.createSnapshot('kept', 'later', null);
      await moveTo(FIRST_SIX);
    },
    { storageNodes: 9 },
  ),

  "a writer's manifest follows the retention register to the place that a rival chose": onSite(
    async (scene) => {
      const { stage } = scene;
      const named = await stage.create('other');
      const rivals = letRivalWin(scene, named);
      const { registers } = stage.directory;
      const { process } = stage.first;
      let place = placeOf(named);
      const writer = {
        manifestPlace: () => place,
        moveManifest: (to: RegisterPlace) => {
          place = to;
        },
      };
      const options = { registers, volume: named.volume, from: place, clock: process, timers: process };
      await moveRegisters({ ...options, ...writer }, sixOf('b', 'c'));
      assert.deepEqual(place, rivals);
    },
    { storageNodes: 9 },
  ),

  "a dropped parent's manifest follows the retention register to the place that a rival chose": onSite(
    async (scene) => {
      const { parts, directory } = scene.stage;
      const parent = await makeDroppedParent(scene);
      const rivals = letRivalWin(scene, parent);
      await (await DroppedMembers.open(parts.surveying, parent.volume)).moveRegisters(sixOf('b', 'c'));
      const { place } = await directory.registers.readVolume('manifest', parent.volume, placeOf(parent));
      assert.deepEqual(place, rivals);
    },
    { storageNodes: 9 },
  ),

  "a survey completes an interrupted move of a dropped parent's registers": onSite(
    async (scene) => {
      const { parts, directory } = scene.stage;
      const parent = await makeDroppedParent(scene);
      const to = { members: FIRST_SIX, generation: 1 };
      await directory.registers.moveVolume('retention', parent.volume, placeOf(parent), to);
      await directory.registers.moveVolume('manifest', parent.volume, placeOf(parent), to);
      await proveSurvey(parts.surveying, await surveyCluster(parts.surveying), () => false);
      assert.deepEqual(placeOf((await directory.records.read(parent.volume)) as NamedVolume), to);
    },
    { storageNodes: 9 },
  ),

  'a dropped parent keeps its member until the newcomer is hydrated': onSite(async (scene) => {
    const { stage, site, node, add } = scene;
    const { volume } = await makeDroppedParent(scene);
    const newcomer = await add('az1');
    const reunite = site.separate([newcomer], stage.nodes);
    site.placements.excused.add(node('az1-a').nodeId);
    const members = await DroppedMembers.open(stage.parts.surveying, volume);
    await members.propose(PG, replaced('az1-a', newcomer.nodeId));
    await stage.pause(1_000);
    assert.equal((await members.read()).changes.length, 1);
    reunite();
    await stage.eventually(async () => assert.equal((await members.read()).changes.length, 0));
  }),

  'an added node relieves full ones, and no healer goes on before their disks show it': onSite(
    async ({ stage, site, nodes, add }) => {
      for (const name of ['one', 'two', 'three', 'four']) await stage.create(name);
      await stage.pause(2_000);
      const { volumes } = await surveyCluster(stage.parts.surveying);
      const sizes = volumes.map(({ volume, groups }) => ({ volume, bytes: groups[0]?.bytes ?? 0 }));
      const bytesOn = ({ core }: SimStorageNode): number =>
        sizes.reduce((sum, { volume, bytes }) => sum + (core?.segments.get(volume, PG) ? bytes : 0), 0);
      const full = nodes('az1-a', 'az1-b');
      const totalBytes = Math.round(bytesOn(full[0] as SimStorageNode) / 0.6);
      for (const one of full) {
        const space = { totalBytes, freeBytes: totalBytes - bytesOn(one) };
        one.space = () => space;
        site.placements.excused.add(one.nodeId);
      }
      const added = stage.cluster.spares.find(({ az }) => az === 'az1') as SimStorageNode;
      added.space = () => ({ totalBytes, freeBytes: totalBytes - bytesOn(added) });
      await add('az1');
      for (const [rank, compute] of stage.cluster.computes.entries()) {
        const { surveying, timelines } = await compute.parts();
        const sweep = (): Promise<void> => timelines.sweep();
        new Healer({ ...surveying, ...HEALING, logger: silentLogger, sweep, rank: () => rank });
      }
      await stage.eventually(() => assert.equal(site.placements.moves, 3));
      await stage.pause(30_000);
      assert.equal(site.placements.moves, 3);
      assert.equal(site.placements.whatLacksCopies(), null);
    },
  ),
};

function sixOf(...letters: readonly string[]): NodeId[] {
  return ['az1', 'az2', 'az3'].flatMap((az) => letters.map((letter) => `${az}-${letter}` as NodeId));
}

function replaced(leaving: string, taker: NodeId): NodeId[] {
  return FIRST_SIX.map((node) => (node === leaving ? taker : node));
}

/** Its clone `heir` has never been opened. */
async function makeDroppedParent({ stage }: Scene): Promise<NamedVolume> {
  const parent = await stage.create('parent');
  await stage.parts.timelines.clone({ name: 'parent', pointInTime: null }, 'heir');
  await stage.drop('parent');
  return parent;
}

async function repairHeirAfterPowerCut(scene: Scene, isDropped: boolean): Promise<void> {
  const { stage, site, node } = scene;
  await cloneBeforePowerCut(scene, isDropped);
  site.destroy(node('az1-a'), false);
  await stage.eventually(() => assert.equal(site.placements.whatLacksCopies(), null));
}

/** A move of the parent would bring its pages to the newcomer in another way. */
async function moveHeirAfterPowerCut(scene: Scene, isDropped: boolean): Promise<void> {
  const { stage, site, node } = scene;
  await cloneBeforePowerCut(scene, isDropped);
  const { nodeId } = node('az1-a');
  site.placements.excused.add(nodeId);
  const { surveying } = await stage.first.parts();
  const { waves } = planMoves(await surveyCluster(surveying), { kind: 'empty', node: nodeId });
  const heir = waves.flat().filter(({ label }) => label === 'heir');
  const options = { ...surveying, isAbandoned: () => false, patienceMs: 30_000 };
  let last = '';
  for await (const { kind } of moveVolumes(options, [heir])) last = kind;
  assert.equal(last, 'registers');
}

/** The parent's VDL is not announced, as in earlier versions, and a power cut ends its writer. */
async function cloneBeforePowerCut(scene: Scene, isDropped: boolean): Promise<void> {
  const { stage, site, add } = scene;
  await add('az1');
  const { volume } = await stage.create('parent');
  const opened = await stage.parts.context.volumes.current('parent', volume);
  assert(opened !== null);
  opened.log.past.announce = async () => {};
  await stage.parts.timelines.clone({ name: 'parent', pointInTime: null }, 'heir');
  await scene.cutAllPower();
  if (isDropped) await site.command('dropping', ({ timelines }) => timelines.drop('parent', { force: true }));
}

/** Destroys the one node without a seat, and waits for a repair whose newcomer reaches no other storage node. */
async function stallRepair({
  stage,
  site,
  node,
}: Scene): Promise<{ victim: SimStorageNode; newcomer: SimStorageNode; reunite: () => void }> {
  const { pgs } = await readManifest(stage.directory.registers, await stage.create('other'));
  const victim = node('az1-c');
  assert(pgs[0]?.members.includes(victim.nodeId));
  const newcomer = stage.nodes.find(
    ({ az, nodeId }) => az === victim.az && !pgs[0]?.members.includes(nodeId),
  ) as SimStorageNode;
  const reunite = site.separate([newcomer], stage.nodes);
  site.destroy(victim, false);
  await site.until(() => (site.placements.isChanging ? null : 'no repair begins'));
  return { victim, newcomer, reunite };
}

/** Lets a rival move the retention register just before this compute node next does. Returns the rival's place. */
function letRivalWin({ stage }: Scene, named: NamedVolume): RegisterPlace {
  const { registers } = stage.directory;
  const place = { members: FIRST_SIX, generation: 1 };
  const moveVolume = registers.moveVolume.bind(registers);
  registers.moveVolume = async (...request) => {
    registers.moveVolume = moveVolume;
    await moveVolume('retention', named.volume, placeOf(named), place);
    return moveVolume(...request);
  };
  return place;
}
