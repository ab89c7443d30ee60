/** Fixed cases of tenants and their cache, which heartbeats confirm. The unit tests run them, and so do their mutants. */
import assert from 'node:assert/strict';
import type { NamedVolume, VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { encodeName } from '../../../../src/register/codec.ts';
import { TENANT_TERM_MS, type Tenant, tenantOf } from '../../../../src/register/tenant.ts';
import { type LeaseRig, NODES } from './rig.ts';

export { runCase } from './rig.ts';

/** `here` gets the rig's heartbeats, and `there` belongs to another compute node. */
async function twoNodes(rig: LeaseRig): Promise<Record<'here' | 'there', VolumeDirectory>> {
  const here = await rig.join();
  rig.links.heartbeats.observer = here.tenants;
  here.tenants.isFresh();
  await rig.pass(TENANT_TERM_MS);
  return { here, there: await rig.join() };
}

function change(rig: LeaseRig, { tenants }: VolumeDirectory, fields: Partial<Tenant>, name = 'main') {
  return rig.finish(tenants.change(name, (tenant) => ({ ...tenant, ...fields })));
}

async function named(rig: LeaseRig, directory: VolumeDirectory, name = 'main'): Promise<NamedVolume> {
  return (await rig.finish(directory.lookup(name))) as NamedVolume;
}

function acceptBlock(rig: LeaseRig, main: NamedVolume, nodes: readonly NodeId[]): void {
  const value = encodeName({ ...main, tenant: { ...tenantOf(main), blockReads: true } });
  const request = {
    clusterId: rig.links.clusterId,
    key: 'name/main',
    ballot: { number: 99, writerId: 'slow' },
  };
  for (const node of nodes)
    assert(rig.storage.ask(node, 'registerAccept', { ...request, version: 99, value }).accepted);
}

export const TENANT_CASES: Readonly<Record<string, (rig: LeaseRig) => Promise<void>>> = {
  async 'another node learns every change within the term, and then needs no calls'(rig) {
    const idle = await rig.measure(5_000);
    const { here, there } = await twoNodes(rig);
    const seen: unknown[] = [];
    here.tenants.onChange((_, tenant) => seen.push(tenant?.blockReads));
    for (const blockReads of [true, false, true]) {
      await change(rig, there, { blockReads });
      await rig.pass(TENANT_TERM_MS);
      assert.equal(here.tenants.known('main')?.blockReads, blockReads);
    }
    assert.equal((await rig.measure(5_000)).messages, idle.messages);
    assert(here.tenants.isFresh());
    await rig.finish(there.names.drop(await named(rig, there)));
    await rig.pass(TENANT_TERM_MS);
    assert.deepEqual(seen, [true, false, true, undefined]);
  },

  async 'a node without open volumes learns of changes too, and is silent only while it serves nothing'(rig) {
    const { here, there } = await twoNodes(rig);
    await rig.finish(rig.log.close());
    await rig.pass(10_000);
    assert.equal((await rig.measure(5_000)).messages, 0);
    here.tenants.isServing = () => true;
    await change(rig, there, { blockWrites: true });
    await rig.pass(TENANT_TERM_MS);
    assert(here.tenants.known('main')?.blockWrites);
  },

  async 'two storage nodes that missed a change do not confirm the cache'(rig) {
    const { here, there } = await twoNodes(rig);
    assert(here.tenants.isFresh());
    rig.setStreams(false, NODES.slice(2));
    acceptBlock(rig, await named(rig, there), NODES.slice(2));
    await rig.pass(TENANT_TERM_MS);
    assert(!here.tenants.isFresh());
  },

  async 'a change that was half accepted during a scan is not overlooked'(rig) {
    const { here, there } = await twoNodes(rig);
    await change(rig, there, { blockWrites: true });
    const main = await named(rig, there);
    acceptBlock(rig, main, NODES.slice(4));
    await rig.pass(2_000);
    // The first scan did not wait for the last two nodes.
    await rig.finish(here.tenants.refresh());
    await rig.pass(100);
    assert(here.tenants.isFresh() && here.tenants.known('main')?.blockReads === false);
    rig.setStreams(false, NODES.slice(2, 4));
    acceptBlock(rig, main, NODES.slice(2, 4));
    await rig.pass(TENANT_TERM_MS);
    assert(here.tenants.known('main')?.blockReads);
  },

  async 'a late lookup does not bring back an older state'(rig) {
    const { here } = await twoNodes(rig);
    await change(rig, here, { tokens: { identity: 'x', generation: 1 } });
    const late = await rig.finish(here.registers.read('name/main', NODES));
    await change(rig, here, { tokens: { identity: 'x', generation: 2 } });
    here.listing.names.learn('main', late);
    assert.equal(here.tenants.known('main')?.tokens?.generation, 2);
  },

  async 'the tenant stays with a name that moves to another volume'(rig) {
    const { here } = await twoNodes(rig);
    const blue = await named(rig, here);
    await rig.finish(here.createVolume('green'));
    await change(rig, here, { blockReads: true }, 'green');
    const green = { ...(await named(rig, here, 'green')), name: 'main' };
    assert(await rig.finish(here.names.bind(green, blue.volume, 1)));
    assert.deepEqual(await rig.finish(here.tenants.read('main')), tenantOf(blue));
    const revoked = await change(rig, here, { tokens: { identity: 'x', generation: 2 } });
    assert(await rig.finish(here.names.bind(blue, green.volume, 2)));
    assert.deepEqual(await rig.finish(here.tenants.read('main')), revoked);
  },

  async 'a dropped tenant does not pass to a volume for which its name is reserved'(rig) {
    const { here } = await twoNodes(rig);
    await change(rig, here, { tokens: { identity: 'x', generation: 1 } });
    await rig.finish(here.takeName(await named(rig, here)));
    const next = await rig.finish(here.createVolume('next'));
    await rig.finish(here.names.reserve('main', next.volume, 1));
    await rig.finish(here.names.bind({ ...next, name: 'main' }, null, 1));
    assert.deepEqual(await rig.finish(here.tenants.read('main')), tenantOf(next));
  },

  async 'protection stops a drop that has already read the name'(rig) {
    const { here, there } = await twoNodes(rig);
    const main = await named(rig, here);
    await change(rig, there, { deleteProtection: true });
    await assert.rejects(rig.finish(here.names.drop(main)), { code: 'VOLUME_PROTECTED' });
    assert.equal((await named(rig, here)).volume, main.volume);
  },
};
