/** A node votes, and then a sponsor's vote shows that it has been replaced. Nothing else tells the compute node. */
import { expect, it } from 'vitest';
import { KnownIncarnations } from '../../../../../compute-node/cluster/known-incarnations.ts';
import type { NodeId, PageNumber } from '../../../../../src/log/lsn.ts';
import { encodeCrashVector } from '../../../../../src/messages/crash-vector.ts';
import { LeaseRig, NODES } from '../../../../support/log/lease-cases/rig.ts';

const [OLD, A, B, SPONSOR, C, D] = NODES as [NodeId, NodeId, NodeId, NodeId, NodeId, NodeId];
const vector = (entries: Record<string, string>, clusterId = 'ours') =>
  encodeCrashVector(clusterId, Object.entries(entries));

function replaceOld(rig: LeaseRig): void {
  const knowing = vector({ [SPONSOR]: rig.core(SPONSOR).incarnation, [OLD]: '9.new' }, rig.links.clusterId);
  rig.vectorOf = (node) => (node === SPONSOR ? knowing : rig.core(node).crashVector);
}

it('a commit does not count the acknowledgement of a replaced node', async () => {
  const rig = await LeaseRig.start();
  rig.setStreams(false, [SPONSOR, C, D]);
  const { cpl } = rig.log.submit({
    changes: [{ page: 1 as PageNumber, kind: 'image', body: new Uint8Array(4_096) }],
  });
  await rig.pass(50);
  replaceOld(rig);
  rig.setStreams(true, [SPONSOR]);
  await rig.pass(500);
  expect(rig.log.vdl).toBeLessThan(cpl);
  rig.setStreams(true, [C]);
  await rig.finish(rig.log.whenDurable(cpl));
});

it('a lease does not count the promise of a replaced node', async () => {
  const rig = await LeaseRig.start();
  rig.setStreams(false, [B, SPONSOR, C, D]);
  await rig.pass(2_000);
  replaceOld(rig);
  rig.setStreams(true, [SPONSOR]);
  const hasLease = () => rig.log.status().hasReadLease;
  await rig.pass(900, hasLease);
  expect(hasLease()).toBe(false);
  rig.setStreams(true, [C]);
  await rig.pass(5_000, hasLease);
  expect(hasLease()).toBe(true);
});

it('a takeover does not count the install of a replaced node', async () => {
  const rig = await LeaseRig.start();
  let cutOff = [SPONSOR, C, D];
  rig.fails = (node, method) => method === 'install' && cutOff.includes(node);
  const taking = rig.takeOver({
    computeId: 'rival',
    name: rig.takenOver.name,
    force: true,
    timeoutMs: 8_000,
  });
  await rig.pass(2_000);
  replaceOld(rig);
  cutOff = [C, D];
  await expect(rig.finish(taking)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

it('a register does not count the acceptance of a replaced node, in either order', async () => {
  for (const nodes of [
    [OLD, A, B, SPONSOR],
    [SPONSOR, A, B, OLD],
  ]) {
    const rig = await LeaseRig.start();
    replaceOld(rig);
    const { clusterId, clients } = rig.links;
    const request = {
      clusterId,
      key: 'name/x',
      ballot: { number: 1, writerId: 'w' },
      version: 1,
      value: Uint8Array.of(1),
    };
    const calls = nodes.map((node) => clients.get(node)?.call('registerAccept', request, { timeoutMs: 100 }));
    const outcomes = await rig.finish(Promise.allSettled(calls));
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'fulfilled', 'rejected']);
  }
});

it('keeps what an overtaken vote does not know, and orders equal counters', () => {
  const known = new KnownIncarnations(() => {});
  known.admit(SPONSOR, vector({ [SPONSOR]: '1.w', [OLD]: '2.b' }));
  known.admit(SPONSOR, vector({ [SPONSOR]: '1.w', [OLD]: '1.z' }));
  expect(['1.z', '2.a', '2.b', '10.a'].map((own) => known.admit(OLD, vector({ [OLD]: own })))).toEqual([
    false,
    false,
    true,
    true,
  ]);
});

it('ignores what a node of another cluster knows of the same ids', () => {
  const known = new KnownIncarnations(() => {});
  known.admit(SPONSOR, vector({ [SPONSOR]: '1.w', [OLD]: '9.b' }, 'theirs'));
  expect(known.admit(OLD, vector({ [OLD]: '1.a' }))).toBe(true);
});
