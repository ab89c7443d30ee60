/** Fixed cases of newcomers that count in no quorum, for a segment or for a seat, and of moves that are given up. */
import assert from 'node:assert/strict';
import { moveSeat } from '../../../compute-node/operations/metadata-mover.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { encodeRound } from '../../../src/register/forgetting.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { REPAIR_AFTER_MS } from './episodes.ts';
import { onSite, type Scene } from './stage.ts';

const NAME = 'name/late';
const ZONE = ['az2-a', 'az2-b'];
const OTHER_SEATS = ['az1-b', ...ZONE, 'az3-a', 'az3-b'] as NodeId[];

export const LEARNER_CASES: Readonly<Record<string, () => Promise<void>>> = {
  'any two nodes may be down while a newcomer copies a segment': onSite(async (scene) => {
    const { stage, site, node, nodes, add } = scene;
    const newcomer = await add('az1');
    const reunite = site.separate([newcomer], stage.nodes);
    await scene.propose('kept', node('az1-a'), newcomer);
    for (const absent of [nodes(...ZONE), [newcomer, node('az3-a')], nodes('az1-a', 'az3-b')]) {
      for (const one of absent) one.kill();
      await useCluster(scene);
      await stage.restart(absent.filter((one) => one !== newcomer));
      newcomer.start();
    }
    assert(site.placements.isChanging);
    for (const one of nodes(...ZONE)) one.kill();
    reunite();
    await stage.eventually(() => assert(!site.placements.isChanging, 'the change goes on'));
    await useCluster(scene);
  }),

  'a seat stays with its holder while the learner copies': onSite(async (scene) => {
    const { stage, site, node, nodes, add } = scene;
    const learner = await add('az1');
    site.separate([learner], stage.nodes);
    const moving = moveSeat(
      stage.parts.surveying,
      { from: node('az1-a').nodeId, to: learner.nodeId },
      () => false,
    );
    await stage.pause(5_000);
    for (const one of nodes(...ZONE)) one.kill();
    await useCluster(scene);
    assert.equal(await moving, false);
  }),

  'a zone may fail at the moment at which a seat moves': onSite(async (scene) => {
    const { stage, site, node, nodes, add, beginMove } = scene;
    const taker = await add('az1');
    await learn(scene, taker);
    await beginMove(node('az1-a'), taker);
    for (const one of nodes(...ZONE)) site.destroy(one, true);
    await site.until(() => (taker.core?.metadata.place ? null : 'the taker knows no place'), 1);
    await stage.pause(500);
    assert.equal(taker.core?.metadata.isCopying, false);
    await useCluster(scene);
  }),

  'a seat waits while another is being copied, but not for ever': onSite(
    async ({ stage, site, node, add, beginMove, move }) => {
      const [first, second] = [await add('az1'), await add('az2')];
      const reunite = site.separate([first], stage.nodes);
      await beginMove(node('az1-a'), first);
      const moving = move(node('az2-a'), second);
      await stage.pause(5_000);
      assert(!site.placements.seats.includes(second.nodeId));
      await moving;
      reunite();
    },
  ),

  'a learner fetches what was committed before it got the seat': onSite(async (scene) => {
    const { node, add, beginMove, commit, hasValue } = scene;
    const taker = await add('az1');
    await learn(scene, taker);
    await commit();
    await beginMove(node('az1-a'), taker);
    await hasValue(taker);
  }),

  'a learner starts again with sources that have restarted': onSite(async (scene) => {
    const { stage, node, nodes, add, beginMove, commit, hasValue } = scene;
    const taker = await add('az1');
    const { registers, metadata } = stage.directory;
    // The sources' change numbers are then higher than those that they give out after a restart.
    for (let i = 0; i < 100; i += 1) await registers.change('usage/busy', metadata, () => Uint8Array.of(i));
    await learn(scene, taker);
    await commit();
    await stage.restart(nodes(...OTHER_SEATS));
    await beginMove(node('az1-a'), taker);
    await hasValue(taker);
  }),

  'a learner starts again after it has caught up with forgetting rounds': onSite(async (scene) => {
    const { stage, site, node, nodes, add, beginMove } = scene;
    const [taker, source] = [await add('az1'), node('az3-b')];
    await acceptName(scene, source);
    await learn(scene, taker);
    // The other seats do not have the name, so the taker deletes it.
    const reunite = site.separate([taker], [source]);
    await forget(scene, [1, 2], nodes('az1-a', ...OTHER_SEATS));
    await stage.eventually(async () => {
      const { refusal, acceptedBallot } = await scene.peek(taker, NAME);
      assert.deepEqual([refusal, acceptedBallot], [null, null]);
    });
    reunite();
    site.separate([taker], nodes(...ZONE));
    await beginMove(node('az1-a'), taker);
    await hasName(scene, taker);
  }),

  'a learner starts again with a source that had no seat': onSite(async (scene) => {
    const { stage, site, node, nodes, add, beginMove, move } = scene;
    const [taker, source] = [await add('az1'), await add('az3')];
    await forget(scene, [1], stage.nodes);
    await acceptName(scene, source);
    await learn(scene, taker, [source.nodeId]);
    await move(node('az3-b'), source);
    site.separate([taker], nodes(...ZONE));
    await beginMove(node('az1-a'), taker);
    await hasName(scene, taker);
  }),

  'a learner that is drained gets no seat': onSite(async ({ stage, site, node, add, drain }) => {
    const learner = await add('az1');
    const reunite = site.separate([learner], stage.nodes);
    const moving = moveSeat(
      stage.parts.surveying,
      { from: node('az1-a').nodeId, to: learner.nodeId },
      () => false,
    );
    await drain(learner);
    reunite();
    assert.equal(await moving, false);
    assert.equal(await stage.parts.operations.remove(learner.nodeId), true);
  }),

  'a drain of a dead newcomer gives its copy up, also while the replacement still runs': onSite(
    async ({ stage, site, node, add, drain }) => {
      const [old, newcomer] = [node('az1-a'), await add('az1')];
      const { operations } = stage.parts;
      site.separate([newcomer], stage.nodes);
      site.placements.excused.add(old.nodeId);
      const replacing = assert.rejects(
        async () => {
          for await (const _ of operations.replace(old.nodeId, newcomer.nodeId, () => false));
        },
        { code: 'NO_PLACE' },
      );
      await site.until(() => (site.placements.isChanging ? null : 'no change begins'));
      site.destroy(newcomer, false);
      await drain(newcomer);
      await replacing;
      assert.equal(await operations.remove(newcomer.nodeId), true);
    },
  ),

  'a drain goes on with another node if its newcomer dies': onSite(async (scene) => {
    const { site, node, drain } = scene;
    const old = node('az1-a');
    const newcomer = await stuckNewcomer(scene);
    const draining = drain(old);
    await site.until(() => (site.placements.isChanging ? null : 'no change begins'));
    site.destroy(newcomer, false);
    await scene.add('az1');
    await draining;
    assert.equal(site.placements.isUsed(old.nodeId), false);
  }),

  "a repair goes on with another node if its newcomer's disk fills": onSite(
    async (scene) => {
      const { stage, site, node } = scene;
      const newcomer = await stuckNewcomer(scene);
      await scene.add('az1');
      site.destroy(node('az1-a'), false);
      await site.until(() => (site.placements.isChanging ? null : 'no repair begins'));
      newcomer.space = () => ({ totalBytes: 2 ** 30, freeBytes: 0 });
      await stage.eventually(() => assert.equal(site.placements.whatLacksCopies(), null));
    },
    { repairAfterMs: REPAIR_AFTER_MS },
  ),

  'a repair of clones does not wait for the deferred round of their busy parent': onSite(
    async ({ stage, site, node, add }) => {
      await add('az1');
      let isWriting = true;
      const writing = (async () => {
        for (; isWriting; await stage.pause(200)) await stage.write('kept');
      })();
      site.destroy(node('az1-a'), false);
      await stage.pause(1_000);
      for (const name of ['a', 'b', 'c', 'd'])
        await stage.parts.timelines.clone({ name: 'kept', pointInTime: null }, name);
      await site.untilLost(node('az1-a'));
      await stage.pause(4_000);
      assert.equal(site.placements.whatLacksCopies(), null);
      isWriting = false;
      await writing;
    },
    { repairAfterMs: REPAIR_AFTER_MS, computeNodes: 1 },
  ),

  'a drain moves the registers of a dropped volume whose cleanup has to wait': onSite(
    async ({ stage, node, add, drain }) => {
      const { volume } = await stage.create('junk');
      const { nodeId } = await add('az1');
      node('az3-b').kill();
      await stage.drop('junk');
      await drain(node('az1-a'));
      assert((await stage.directory.records.read(volume))?.registerMembers.includes(nodeId));
      node('az3-b').start();
      await stage.eventually(async () => {
        await stage.parts.timelines.sweep();
        assert.equal(await stage.directory.records.read(volume), null);
      });
    },
  ),

  'a move of registers leaves another volume alone that has got the name meanwhile': onSite(
    async ({ stage, add }) => {
      const { registerMembers } = await stage.create('reused');
      const { nodeId } = await add('az1');
      const access = await stage.parts.members('reused');
      const { log } = await stage.parts.context.volumes.get('reused');
      const move = log.members.moveRegisters.bind(log.members);
      log.members.moveRegisters = async (members) => {
        const place = await move(members);
        await stage.drop('reused');
        await stage.create('reused');
        return place;
      };
      await access.moveRegisters(registerMembers.map((one) => (one === 'az1-a' ? nodeId : one)));
      assert.equal((await stage.directory.lookup('reused'))?.registerGeneration, 0);
    },
  ),

  'three drains at once all succeed': onSite(async ({ site, nodes, add, drain }) => {
    const leaving = nodes('az1-a', 'az2-a', 'az3-a');
    for (const { az } of leaving) await add(az);
    await Promise.all(leaving.map(drain));
    for (const { nodeId } of leaving) assert.equal(site.placements.isUsed(nodeId), false);
  }),
};

/** Adds a node to the first zone that reaches no other storage node. */
async function stuckNewcomer({ stage, site, add }: Scene): Promise<SimStorageNode> {
  const newcomer = await add('az1');
  site.separate([newcomer], [...stage.nodes, ...stage.cluster.spares]);
  return newcomer;
}

/** Writes, takes a volume over, and creates and drops another. None of that is retried. */
async function useCluster({ stage }: Scene): Promise<void> {
  await stage.write('kept');
  await stage.first.release('kept');
  await stage.write('kept');
  await stage.create('new');
  await stage.drop('new');
}

function learn({ stage }: Scene, learner: SimStorageNode, learnFrom = OTHER_SEATS): Promise<void> {
  return stage.eventually(async () => {
    const status = await stage.call(learner, 'status', { onlyVolume: NO_VOLUME, learnFrom });
    assert.equal(status.learnedSeats, learnFrom.length);
  });
}

/** Lets one node accept a value, as if its proposal were still on the way to the others. */
async function acceptName({ stage }: Scene, node: SimStorageNode): Promise<void> {
  const request = {
    key: NAME,
    ballot: { number: 1_000, writerId: 'slow' },
    version: 1,
    value: Uint8Array.of(1),
  };
  assert((await stage.call(node, 'registerAccept', request)).accepted);
}

function hasName({ stage, peek }: Scene, node: SimStorageNode): Promise<void> {
  return stage.eventually(async () => assert.equal((await peek(node, NAME)).acceptedVersion, 1));
}

/** Takes the nodes through forgetting rounds that list nothing. */
async function forget(
  { stage }: Scene,
  numbers: readonly number[],
  nodes: readonly SimStorageNode[],
): Promise<void> {
  const { members } = stage.directory.metadata;
  for (const number of numbers) {
    const round = encodeRound({ number, floor: 1, members, volumes: [], values: [] });
    for (const node of nodes) assert.equal((await stage.call(node, 'forget', { round })).refusal, null);
  }
}
