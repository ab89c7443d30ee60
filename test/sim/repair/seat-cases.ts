/** Fixed cases of the metadata's moves (docs/adr/0018-metadata-moves-seat-by-seat.md), which a seed would seldom hit. */
import assert from 'node:assert/strict';
import { markDraining, markVacated } from '../../../compute-node/cluster/io/cluster-nodes.ts';
import { moveSeat } from '../../../compute-node/operations/metadata-mover.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { HeartbeatReply } from '../../../src/messages/heartbeats.ts';
import { encodeRound } from '../../../src/register/forgetting.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { onSite } from './stage.ts';

export const SEAT_CASES: Readonly<Record<string, () => Promise<void>>> = {
  'every node refuses an outdated place, even after a restart on its own': onSite(
    async ({ stage, site, node, add, move }) => {
      const old = node('az1-a');
      await move(old, await add('az1'));
      await stage.pause(1_000);
      const key = 'name/kept';
      const value = Uint8Array.of(1);
      const ballot = { number: 1_000, writerId: 'outdated' };
      for (const one of stage.nodes) {
        const replies = await Promise.all([
          stage.call(one, 'registerPrepare', { key, ballot }),
          stage.call(one, 'registerAccept', { key, ballot, version: 1_000, value }),
          stage.call(one, 'registerScan', { prefix: 'name/', after: '', maxBytes: 1_000 }),
          stage.call(one, 'peek', { keys: [key], names: [] }),
        ]);
        for (const { refusal } of replies) assert.equal(refusal?.code, 'STALE_CONFIG');
      }
      const reunite = site.separate([old], [...stage.nodes, ...stage.cluster.computes]);
      old.cutPower();
      old.start();
      await stage.pause(500);
      assert.equal(old.core?.metadata.place?.generation, 1);
      reunite();
    },
  ),

  'a new holder votes only once it has copied from three other seats': onSite(
    async ({ stage, site, node, nodes, add, beginMove, commit, peek, hasValue }) => {
      const taker = await add('az1');
      await commit(nodes('az2-a', 'az2-b'));
      const reunite = site.separate([taker], nodes('az1-a', 'az1-b', 'az3-a', 'az3-b'));
      await beginMove(node('az1-a'), taker);
      await stage.pause(10_000);
      assert.equal((await peek(taker)).refusal?.code, 'UNAVAILABLE');
      reunite();
      await hasValue(taker);
    },
  ),

  'a new holder does not count a source that has been replaced since': onSite(
    async ({ stage, site, node, nodes, add, beginMove, commit, peek, hasValue }) => {
      const [taker, replaced] = [await add('az1'), node('az2-a')];
      await commit();
      const reunite = site.separate([taker], nodes('az1-a', 'az1-b', 'az3-b'));
      const showThird = site.separate([taker], nodes('az3-a'));
      await beginMove(node('az1-a'), taker);
      await stage.pause(10_000);
      const showSuccessor = site.separate([taker], [replaced]);
      await stage.restore(replaced, null);
      showThird();
      await stage.pause(20_000);
      assert.equal((await peek(taker)).refusal?.code, 'UNAVAILABLE');
      showSuccessor();
      await hasValue(taker);
      reunite();
    },
  ),

  'a node that is given a seat a second time copies the metadata again': onSite(
    async ({ node, add, beginMove, move, commit, hasValue }) => {
      const [first, second] = [node('az1-a'), await add('az1')];
      await move(first, second);
      await second.stop();
      await move(second, first);
      await commit();
      await beginMove(first, second);
      second.start();
      await hasValue(second);
    },
  ),

  'an earlier holder does not revive a name that was forgotten in its absence': onSite(
    async ({ stage, node, add, move, peek }) => {
      const [first, second] = [node('az1-a'), await add('az1')];
      const key = 'name/old';
      await stage.create('old');
      await move(first, second);
      await stage.drop('old');
      await stage.pause(1_000);
      const { acceptedBallot, acceptedVersion } = await peek(second, key);
      assert(acceptedBallot !== null);
      const { members } = stage.directory.metadata;
      const values = [{ key, acceptedBallot, acceptedVersion }];
      const round = encodeRound({
        number: 1,
        floor: acceptedBallot.number + 1,
        members,
        volumes: [],
        values,
      });
      for (const member of members)
        assert.equal((await stage.call(node(member), 'forget', { round })).refusal, null);
      assert.notEqual((await peek(first, key)).acceptedBallot, null);
      await move(second, first);
      const { refusal, acceptedBallot: left } = await peek(first, key);
      assert.deepEqual([refusal, left], [null, null]);
    },
  ),

  'heartbeats report a move as news, and no names while a seat is being copied': onSite(
    async ({ stage, site, node, add, beginMove }) => {
      const [old, taker] = [node('az1-a'), await add('az1')];
      const { tenants } = stage.directory;
      const names = new Map<string, HeartbeatReply['names']>();
      const onHeartbeat = tenants.onHeartbeat.bind(tenants);
      tenants.isServing = () => true;
      tenants.onHeartbeat = (from, sentAt, reply) => {
        names.set(from, reply.names ?? null);
        onHeartbeat(from, sentAt, reply);
      };
      await stage.pause(1_000);
      const before = names.get(old.nodeId)?.lastChange;
      assert(before !== undefined);
      const reunite = site.separate([taker], stage.nodes);
      await beginMove(old, taker);
      // The storage nodes learn of a move with the next request.
      await stage.directory.view.refresh();
      await stage.pause(1_000);
      assert((names.get(old.nodeId)?.lastChange ?? 0) > before);
      assert.equal(names.get(taker.nodeId), null);
      reunite();
    },
  ),

  'the repair of a lost disk starts again when the metadata moves': onSite(
    async ({ stage, site, node, nodes, add, move, commit, peek, hasValue }) => {
      const [wiped, old, taker] = [node('az1-a'), node('az2-a'), await add('az2')];
      await commit(nodes('az1-b', 'az2-b'));
      await stage.pause(1_500);
      wiped.replaceDisks(null);
      wiped.start();
      await site.until(() => (wiped.core?.whyUnverified(null) === null ? null : 'no peer responds'), 0.1);
      // The taker's copy, which lacks the value so far, is the third that the repair gets.
      const reunite = site.separate([wiped], nodes('az2-a', 'az3-a', 'az3-b'));
      await stage.pause(15_000);
      assert.equal((await peek(wiped)).refusal?.code, 'QUARANTINED');
      await move(old, taker);
      const { view } = stage.directory;
      await markVacated(view, old.nodeId, true, await markDraining(view, old.nodeId, true));
      await hasValue(wiped);
      reunite();
    },
  ),

  'a listing that learns of a move scans the new place': onSite(async ({ stage, site, node, add, move }) => {
    const taker = await add('az1');
    const { directory } = (await stage.second.parts()).context;
    const reunite = site.separate([stage.second], stage.nodes);
    await move(node('az1-a'), taker);
    await stage.create('later');
    assert.equal(directory.metadata.place, null);
    reunite();
    assert.deepEqual((await directory.list()).map(({ name }) => name).sort(), ['kept', 'later']);
  }),

  'a compute node finds the six nodes of the metadata from any list': onSite(
    async ({ stage, site, node, nodes, move }) => {
      const { second } = stage;
      const joinThrough = async (listed: readonly SimStorageNode[]): Promise<void> => {
        second.kill();
        second.listed = listed.map(({ config }) => config);
        second.start();
        await stage.eventually(() => assert(second.serve !== null, 'the compute node has not joined'));
        const { metadata } = (await second.parts()).context.directory;
        assert.deepEqual(metadata.members.toSorted(), site.placements.seats.toSorted());
      };
      await joinThrough(nodes('az3-c', 'az2-c', 'az1-c', 'az3-b', 'az2-b', 'az1-b'));
      await joinThrough(nodes('az2-c'));
      await move(node('az1-a'), node('az1-c'));
      site.destroy(node('az1-a'), false);
      await joinThrough(nodes('az1-a', 'az2-c'));
    },
    { storageNodes: 9 },
  ),

  'a new storage node that lists only dead ones learns the place when it is added': onSite(
    async ({ stage, site, node, add, move, commit, hasValue }) => {
      const [dead, second] = [node('az1-a'), await add('az1')];
      await commit();
      await move(dead, second);
      site.destroy(dead, false);
      const third = stage.cluster.spares.find(({ az }) => az === 'az1') as SimStorageNode;
      third.listed = [dead.config, third.config];
      stage.nodes.push(third);
      third.start();
      await site.command('adding it', ({ operations }) => operations.add(third.config));
      // It admits the other compute nodes once it has reached its peers.
      await stage.pause(3_000);
      await move(second, third);
      await hasValue(third);
    },
  ),

  'a seat stays while only three of the others vote': onSite(async ({ stage, node, nodes, add }) => {
    const taker = await add('az1');
    for (const down of nodes('az2-a', 'az3-a')) down.kill();
    const move = { from: node('az1-a').nodeId, to: taker.nodeId };
    assert.equal(await moveSeat(stage.parts.surveying, move, () => false), false);
    const peeked = await stage.call(node('az1-a'), 'registerPrepare', { key: 'cluster', ballot: NO_EPOCH });
    assert.equal(peeked.refusal, null);
  }),
};
