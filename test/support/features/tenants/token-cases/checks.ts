/** The cases of bound tokens within one cluster. */
import assert from 'node:assert/strict';
import type { EngineConnection } from '../../../../../compute-node/engine/api.ts';
import { EXPORT_ROUTES } from '../../../../../compute-node/features/export/routes.ts';
import { PeerLink } from '../../../../../compute-node/peers/link.ts';
import { ServedLinks } from '../../../../../compute-node/peers/served-links.ts';
import { GuardedConnection } from '../../../../../compute-node/rights/guarded-connection.ts';
import { VolumeLocator } from '../../../../../compute-node/volumes/routing/locator.ts';
import { RoutedConnection } from '../../../../../compute-node/volumes/routing/routed-connection.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { TENANT_TERM_MS } from '../../../../../src/register/tenant.ts';
import { SettingsOfVolumes } from '../../../../../compute-node/timelines/settings.ts';
import { restoreRows } from '../../../../../compute-node/features/diff/restore-rows.ts';
import { MemoryEngine } from '../../../engine/memory-engine.ts';
import { closeLater, common } from '../../global/memory-regions.ts';
import { type Cases, when } from '../../global/region-cases/steps.ts';
import { outcomeOf, twoNodes, verdictOf, watched } from './rig.ts';

type Rig = Awaited<ReturnType<typeof twoNodes>>;

const never = (): Promise<never> => new Promise(() => {});
const run = (connection: EngineConnection, sql: string) =>
  outcomeOf(() =>
    connection.run([{ statement: { sql, args: [], namedArgs: [], wantRows: true }, condition: null }], {
      consistency: 'snapshot',
      onEvent: () => {},
    }),
  );

async function connectBound({ there, binding }: Rig) {
  const engine = new MemoryEngine();
  const token = { tokens: there.tokens, binding, tenant: await there.tokens.check(binding) };
  const unblocked = { watchers: new Set<never>(), refusal: () => null, catchUp: () => null };
  const inner = await engine.connect({ readonly: false });
  return { engine, connection: new GuardedConnection(unblocked, 'main', inner, token) };
}

/** Makes `there` wait for every lookup and fail every refresh. Returns the function that ends the pause. */
function pauseStorage({ there: { directory } }: Rig): () => void {
  const { tenants } = directory;
  const [lookup, refresh] = [directory.lookup.bind(directory), tenants.refresh.bind(tenants)];
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  directory.lookup = (name) => resumed.then(() => lookup(name));
  tenants.refresh = () => Promise.reject(new TidemarkError('NO_QUORUM', 'paused'));
  return () => {
    tenants.refresh = refresh;
    resume();
  };
}

/** Returns a locator on `there` that forwards to `here`, and has the given read replica of the first volume. */
function forwarding({ here, there, tenant }: Rig, replica: object | null = null): VolumeLocator {
  const end = (other: () => { onMessages(messages: never[]): void }) => ({
    ...{ onMessages: () => {}, onClosed: () => {}, close: () => {}, waitingBytes: 0 },
    send: (message: unknown): void => queueMicrotask(() => other().onMessages([message as never])),
  });
  const near: ReturnType<typeof end> = end(() => far);
  const far = end(() => near);
  const served = new ServedLinks({ ...common, volumes: here.volumes, nextPrimary: () => null });
  served.serve(far);
  const link = new PeerLink({ ...common, channel: near, onClosed: () => {} });
  closeLater(async () => {
    served.close();
    await link.close();
  });
  const replicas = {
    peek: ({ volume }: { volume: string }) => (volume === tenant ? replica : null),
    whenOpen: () => {},
    forget: () => {},
  };
  const parts = { peers: { to: async () => link }, replicas, names: there.directory.listing.names };
  const locator = new VolumeLocator({ ...common, ...parts, volumes: there.volumes } as never);
  locator.hasMoved('main', { computeId: 'here', url: '' });
  return locator;
}

export const CHECKS: Cases = {
  async 'a new token works at once, and then needs no read'() {
    const { there, binding, tenant } = await twoNodes();
    assert.equal(await verdictOf(there.tokens, binding), 'ok');
    assert.equal(there.tokens.check(binding), tenant);
  },

  async 'a revocation returns only when a node that missed it refuses'() {
    const { here, there, binding, beginRevoking, pass } = await twoNodes();
    await there.tokens.check(binding);
    const revoking = await beginRevoking(here.tokens);
    while (!revoking.hasReturned) await pass(100);
    assert.equal(await verdictOf(there.tokens, binding), 'UNAUTHORIZED');
    assert.equal(await verdictOf(there.tokens, await here.tokens.bind('main')), 'ok');
  },

  async 'checks that find the cache stale share their reads'() {
    const { there, binding, pass } = await twoNodes();
    await there.tokens.check(binding);
    await pass(2 * TENANT_TERM_MS);
    const lookup = there.directory.lookup.bind(there.directory);
    let reads = 0;
    there.directory.lookup = (name) => {
      reads += 1;
      return lookup(name);
    };
    await Promise.all(Array.from({ length: 1_000 }, () => there.tokens.check(binding)));
    assert.equal(reads, 2);
  },

  async 'a shared read from before a revocation admits no later request'() {
    const { here, there, binding, beginRevoking, pass } = await twoNodes();
    const lookup = there.directory.lookup.bind(there.directory);
    const outdated = await lookup('main');
    let arrive = (): void => {};
    there.directory.lookup = () =>
      new Promise((resolve) => {
        arrive = () => resolve(outdated);
      });
    const early = there.tokens.confirm(binding);
    there.directory.lookup = lookup;
    const revoking = await beginRevoking(here.tokens);
    while (!revoking.hasReturned) await pass(100);
    const late = verdictOf(there.tokens, binding);
    arrive();
    await early;
    assert.equal(await late, 'UNAUTHORIZED');
  },

  async 'the next tenant has another identity'() {
    const { here, binding, recreate } = await twoNodes();
    await recreate();
    await here.tokens.bind('main');
    assert.equal(await verdictOf(here.tokens, binding), 'UNAUTHORIZED');
  },

  async 'a read that the next tenant has overtaken does not count'() {
    const { here, binding, recreate } = await twoNodes();
    const late = await here.directory.lookup('main');
    await recreate();
    here.directory.lookup = async () => late;
    assert.equal(await verdictOf(here.tokens, binding), 'UNAUTHORIZED');
  },

  async 'a node that is cut off ends its watches within a second, with an error that can be retried'() {
    const { there, binding, pass, ticks } = await twoNodes();
    const ends = await watched(there.tokens, binding);
    Object.assign(there.directory.tenants, { refresh: never });
    there.directory.lookup = () => Promise.reject(new TidemarkError('NO_QUORUM', 'cut off'));
    await pass(100, 10);
    assert.deepEqual(ends, ['UNAVAILABLE']);
    assert.equal(await verdictOf(there.tokens, binding), 'UNAVAILABLE');
    assert.equal(ticks.size, 0);
  },

  async 'a connection waits through a pause of storage, and keeps its transaction'() {
    const rig = await twoNodes();
    const { connection } = await connectBound(rig);
    assert.equal(await run(connection, 'BEGIN IMMEDIATE'), 'ok');
    const resume = pauseStorage(rig);
    await rig.pass(100, 10);
    const commit = run(connection, 'COMMIT');
    await rig.pass(100, 80);
    resume();
    await rig.pass(100);
    assert.equal(await commit, 'ok');
  },

  async 'a connection ends when the pause outlasts the wait of a commit'() {
    const rig = await twoNodes();
    const { connection } = await connectBound(rig);
    pauseStorage(rig);
    await rig.pass(100, 110);
    assert(connection.hasEnded);
  },

  async 'no row is sent while the token is unconfirmed'() {
    const rig = await twoNodes();
    const { connection } = await connectBound(rig);
    const kinds: string[] = [];
    const statement = { sql: 'SELECT 1', args: [], namedArgs: [], wantRows: true };
    const onEvent = async ({ kind }: { readonly kind: string }): Promise<void> => {
      if (kinds.push(kind) > 1) return;
      await rig.beginRevoking(rig.here.tokens);
      rig.clock.advance(TENANT_TERM_MS);
    };
    const steps = [{ statement, condition: null }];
    const outcome = await outcomeOf(() => connection.run(steps, { consistency: 'snapshot', onEvent }));
    assert.deepEqual([outcome, kinds.includes('rows')], ['UNAUTHORIZED', false]);
  },

  async 'a node that has stalled checks again before it ends a watch'() {
    const { there, binding, pass } = await twoNodes();
    const ends = await watched(there.tokens, binding);
    Object.assign(there.directory.tenants, { refresh: never });
    await pass(5_000);
    await pass(100, 5);
    assert.deepEqual(ends, []);
  },

  async 'a lookup that finds the next tenant ends the watches first'() {
    const { there, binding, recreate } = await twoNodes();
    const ends = await watched(there.tokens, binding);
    await recreate();
    await there.directory.lookup('main');
    assert.deepEqual(ends, ['UNAUTHORIZED']);
  },

  async 'a revocation closes an idle connection'() {
    const rig = await twoNodes();
    const { engine, connection } = await connectBound(rig);
    assert.equal(await run(connection, 'BEGIN IMMEDIATE'), 'ok');
    await rig.beginRevoking(rig.there.tokens);
    assert(connection.hasEnded && !connection.isAutocommit);
    await when(async () => engine.openConnections === 0);
  },

  async 'a batch after a stall checks the token before any timer has fired'() {
    const rig = await twoNodes();
    const { connection } = await connectBound(rig);
    await rig.beginRevoking(rig.here.tokens);
    rig.clock.advance(TENANT_TERM_MS);
    assert.equal(await run(connection, 'SELECT 1'), 'UNAUTHORIZED');
  },

  async 'the primary refuses the previous tenant, also from a node that forwards'() {
    const rig = await twoNodes();
    const { here, tenant } = rig;
    const next = await rig.recreate();
    const local = new VolumeLocator({
      ...common,
      volumes: here.volumes,
      names: here.directory.listing.names,
    } as never);
    assert.equal(await outcomeOf(() => local.connect('main', 'read', tenant)), 'UNAUTHORIZED');
    const open = (id: typeof tenant) =>
      RoutedConnection.open(forwarding(rig), common.clock, 'main', {
        isNearby: false,
        role: 'read',
        tenant: id,
      });
    assert.equal(await run(await open(tenant), 'SELECT 1'), 'UNAUTHORIZED');
    assert.equal(await run(await open(next), 'SELECT 1'), 'ok');
  },

  async 'a primary that has missed a drop refuses a connection that is meant for the next volume'() {
    const rig = await twoNodes();
    const { engine } = await rig.there.volumes.get('main');
    await rig.recreate();
    const { connection } = await forwarding({ ...rig, here: rig.there, there: rig.here }).connect(
      'main',
      'read',
    );
    assert.notEqual(await run(connection, 'SELECT 1'), 'ok');
    assert.equal((engine as MemoryEngine).connects, 0);
  },

  async 'a late request changes neither settings nor rows of the next volume'() {
    const {
      here: { context },
      tenant,
      recreate,
    } = await twoNodes();
    await recreate();
    const settings = new SettingsOfVolumes(context);
    assert.equal(
      await outcomeOf(() => settings.change('main', { foreignKeys: false }, tenant)),
      'UNAUTHORIZED',
    );
    const request = { from: 'main@-1s', select: 'SELECT * FROM t', overwrite: true, dryRun: false, tenant };
    const resolve = () => assert.fail('the restore goes on in the next volume');
    assert.equal(
      await outcomeOf(() => restoreRows({ context, resolve } as never, request, async () => null)),
      'UNAUTHORIZED',
    );
  },

  async 'the next tenant does not export a volume whose primary missed its drop'() {
    const { there, recreate } = await twoNodes();
    await there.volumes.get('main');
    const tenant = await recreate();
    const node = { volume: there.volumes.getFor.bind(there.volumes) };
    const request = { node, name: 'main', search: new URLSearchParams(), client: { tenant } };
    const response = await EXPORT_ROUTES['GET /-/volumes/NAME/database'].handle(request as never);
    assert.equal(await outcomeOf(() => response.send({ destroyed: true } as never)), 'DEPOSED');
    assert.equal((await there.volumes.get('main')).log.volume, tenant);
  },

  async 'a standby that gets its name back does not get its tokens back'() {
    const { here, binding } = await twoNodes();
    const standby = await here.volumes.lookup('main');
    await here.directory.names.unbind('main', standby.volume, 1);
    assert(await here.directory.names.bind(standby, null, 2));
    await here.tokens.bind('main');
    assert.equal(await verdictOf(here.tokens, binding), 'UNAUTHORIZED');
  },

  async 'news of the next tenant closes the dropped volume'() {
    const { there, recreate } = await twoNodes();
    await there.volumes.get('main');
    await recreate();
    await there.directory.tenants.refresh();
    await when(async () => there.volumes.stateOf('main').volume === null);
  },

  async 'the next tenant does not read a replica of the dropped volume'() {
    const rig = await twoNodes();
    const old = new MemoryEngine();
    const log = { volume: rig.tenant, reaches: async () => true };
    const tenant = await rig.recreate();
    await rig.here.volumes.get('main');
    const locator = forwarding(rig, { log, connect: () => old.connect({ readonly: true }) });
    const connection = await RoutedConnection.open(locator, common.clock, 'main', {
      isNearby: true,
      role: 'read',
      tenant,
    });
    assert.equal(await run(connection, 'SELECT 1'), 'ok');
    assert.equal(old.connects, 0);
  },
};
