/** Fixed cases of a name that is used again. The unit tests run them, and so do their mutants. */
import { equal, ok, rejects } from 'node:assert/strict';
import type { VolumeLog } from '../../../compute-node/log/volume-log.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { DEFAULT_LEASE_TERM_MS } from '../../../src/base/limits.ts';
import type { StorageNodeMethod } from '../../../src/messages/methods.ts';
import { TENANT_TERM_MS } from '../../../src/register/tenant.ts';
import { drop } from '../clones/cases.ts';
import { read, write } from '../../support/compute/lean-node.ts';
import { close, type LeanCluster, type LeanNode } from '../clones/cluster.ts';

export { withCluster as runCase } from '../clones/cluster.ts';

const NAME = 'acme';
const unreachable = (): Promise<never> => Promise.reject(new TidemarkError('UNAVAILABLE', 'no response'));

/** Only the storage nodes can stop `primary`: it hears neither from the other compute nodes nor of changed names. */
async function stage(cluster: LeanCluster) {
  const [primary, dropper, heir] = [
    await cluster.startNode(),
    await cluster.startNode(),
    await cluster.startNode(),
  ];
  primary.context.directory.tenants.onHeartbeat = () => {};
  dropper.context.primaries.closeDropped = unreachable;
  heir.context.primaries.closeDropped = unreachable;
  const serve = async (name = NAME): Promise<VolumeLog> => {
    await primary.catalog.create(name);
    await write(primary, name, 1);
    const { log } = await primary.volumes.get(name);
    await log.confirmReadable();
    return log;
  };
  return { primary, dropper, heir, serve };
}

/** Leaves a drop just after its decision. */
async function interruptDrop({ volumes, context }: LeanNode): Promise<void> {
  ok(await context.directory.names.drop(await volumes.lookup(NAME)));
}

const isFenced = (log: VolumeLog): Promise<void> =>
  rejects(log.confirmReadable(), { code: 'VOLUME_DROPPED' });

/** Holds back a node's calls of one method. Returns the function that sends them. */
function hold({ gate }: LeanNode, held: StorageNodeMethod): () => void {
  const pass = gate.pass.bind(gate);
  gate.pass = (method, send) => (method === held ? void gate.held.push(send) : pass(method, send));
  return () => {
    ok(gate.held.length > 0, `the node made no call of ${held}`);
    gate.pass = pass;
    gate.open();
  };
}

async function timed({ process }: LeanNode, work: Promise<unknown>): Promise<number> {
  const sinceMs = process.now().monotonicMs;
  await work;
  return process.now().monotonicMs - sinceMs;
}

async function stallsAtEachStep(cluster: LeanCluster): Promise<void> {
  const { primary, dropper, heir, serve } = await stage(cluster);
  for (let writes = 0; writes <= 24; writes += 3) {
    const name = `${NAME}-${writes}`;
    const old = await serve(name);
    dropper.gate.allowedWrites = writes;
    const dropping = drop(dropper, name);
    await cluster.pause(20);
    if (await heir.catalog.has(name)) await drop(heir, name);
    await heir.catalog.create(name);
    await isFenced(old);
    await close(primary, name);
    equal(await read(primary, name), undefined);
    await write(primary, name, 2);
    dropper.gate.open();
    await dropping;
    await close(primary, name);
    equal(await read(heir, name), 2);
  }
}

export const NAME_CASES: Readonly<Record<string, (cluster: LeanCluster) => Promise<void>>> = {
  'a creation fences the previous volume, wherever its drop has stalled': stallsAtEachStep,

  async 'a repeated drop finishes an interrupted one'(cluster) {
    const { dropper, heir, serve } = await stage(cluster);
    const old = await serve();
    await interruptDrop(dropper);
    await heir.timelines.drop(NAME);
    await isFenced(old);
    await rejects(heir.timelines.drop(NAME), { code: 'VOLUME_NOT_FOUND' });
  },

  async 'the next sweep finishes an interrupted drop'(cluster) {
    const { dropper, heir, serve } = await stage(cluster);
    const old = await serve();
    await interruptDrop(dropper);
    await heir.timelines.sweep();
    await isFenced(old);
  },

  async 'a deployment reserves the name only after the fence'(cluster) {
    const { dropper, heir, serve } = await stage(cluster);
    const [old, live] = [await serve(), await serve('live')];
    await interruptDrop(dropper);
    ok(await heir.context.directory.names.reserve(NAME, live.volume, 1));
    await isFenced(old);
  },

  async 'a drop that only three storage nodes hear of fails, and frees no name'(cluster) {
    const { dropper, heir, serve } = await stage(cluster);
    const old = await serve();
    for (const client of [...dropper.context.clients.values()].slice(3)) {
      const call = client.call.bind(client);
      client.call = (method, ...rest) =>
        method === 'reportRetention' ? unreachable() : call(method, ...rest);
    }
    await rejects(drop(dropper, NAME), { code: 'NO_QUORUM' });
    await rejects(dropper.catalog.create(NAME), { code: 'NO_QUORUM' });
    await heir.catalog.create(NAME);
    await isFenced(old);
  },

  async 'a drop waits for the lease of a primary that it has not found'(cluster) {
    const { dropper, serve } = await stage(cluster);
    const old = await serve();
    dropper.volumes.primaryElsewhere = async () => null;
    await dropper.timelines.drop(NAME);
    await isFenced(old);
  },

  async 'a drop waits for no lease that was returned'(cluster) {
    const { primary, serve } = await stage(cluster);
    await serve();
    ok((await timed(primary, drop(primary, NAME))) < DEFAULT_LEASE_TERM_MS);
  },

  async 'an opening ends at once if its volume is dropped at any step'(cluster) {
    const { primary, dropper, serve } = await stage(cluster);
    for (const method of ['registerAccept', 'fence', 'install'] as const) {
      const name = method.toLowerCase();
      await serve(name);
      await close(primary, name);
      const resume = hold(primary, method);
      const opening = primary.volumes.get(name);
      await cluster.pause(50);
      await drop(dropper, name);
      const { volume } = await dropper.catalog.create(name);
      resume();
      ok((await timed(primary, opening)) < 2_000);
      equal((await opening).log.volume, volume);
    }
  },

  async 'a first opening cannot create the segments of a dropped volume'(cluster) {
    const { primary, dropper } = await stage(cluster);
    await primary.catalog.create(NAME);
    const { volume } = await primary.volumes.lookup(NAME);
    const resume = hold(primary, 'fence');
    const opening = primary.volumes.get(NAME);
    await cluster.pause(50);
    const [away, ...told] = cluster.storage.nodeIds;
    // The volume's record stays until this node returns.
    dropper.gate.unreachable.add(away!);
    await drop(dropper, NAME);
    resume();
    await rejects(opening, { code: 'VOLUME_NOT_FOUND' });
    for (const node of told) equal(cluster.storage.core(node)?.segments.knownOf(volume).length, 0);
  },

  async 'the slower of two drops leaves the next volume open'(cluster) {
    const { dropper, heir, serve } = await stage(cluster);
    await serve();
    const { names } = dropper.context.directory;
    const decide = names.drop.bind(names);
    let next: unknown;
    names.drop = async (named) => {
      await drop(heir, NAME);
      await heir.catalog.create(NAME);
      next = await dropper.volumes.get(NAME);
      return decide(named);
    };
    await drop(dropper, NAME);
    ok(dropper.volumes.stateOf(NAME).volume === next, 'the next volume was closed');
  },

  async 'a primary closes a volume whose name an older release has freed'(cluster) {
    const { dropper, heir } = await stage(cluster);
    await heir.catalog.create(NAME);
    await write(heir, NAME, 1);
    await dropper.context.directory.takeName(await dropper.volumes.lookup(NAME));
    await cluster.pause(TENANT_TERM_MS);
    equal(heir.volumes.stateOf(NAME).kind, 'closed');
  },

  async 'a volume that loses its name while it opens is closed again'(cluster) {
    const { primary } = await stage(cluster);
    await primary.catalog.create(NAME);
    const resume = hold(primary, 'install');
    const opening = primary.volumes.getFor(NAME, undefined);
    await cluster.pause(50);
    await interruptDrop(primary);
    resume();
    await rejects(opening, { code: 'DEPOSED' });
    await cluster.pause(50);
    equal(primary.volumes.stateOf(NAME).kind, 'closed');
  },
};
