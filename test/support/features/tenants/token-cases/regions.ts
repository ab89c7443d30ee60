/** The cases of bound tokens and blocks in a global database. */
import assert from 'node:assert/strict';
import * as v from 'valibot';
import { regionsAuthority } from '../../../../../compute-node/features/global/tenant/authority.ts';
import { BoundTokens } from '../../../../../compute-node/rights/tokens/bound-tokens.ts';
import { NO_RESTRICTIONS, TENANT_TERM_MS } from '../../../../../src/register/tenant.ts';
import { REGION_REPLY, REGION_REQUEST } from '../../../../../compute-node/features/global/link/messages.ts';
import { ReplicatedTenant } from '../../../../../compute-node/features/global/link/tenant.ts';
import { Tasks } from '../../../../../compute-node/features/global/link/tasks.ts';
import { cut, type Region, twoRegions } from '../../global/memory-regions.ts';
import { type Cases, freeze, promote, regionsOf, when } from '../../global/region-cases/steps.ts';
import { manualTime, outcomeOf, verdictOf, watched } from './rig.ts';

const tokensIn = ({ directory }: Region) => directory.tenants.known('main')?.tokens;

/** `us` is the primary region, and `eu` has stored its token identity. */
async function sharedToken() {
  const { us, eu, add } = await twoRegions();
  for (const { regions } of [us, eu]) {
    const { call } = regions;
    // As on a real network, only the declared fields arrive.
    regions.call = async (name, request, ...rest) =>
      v.parse(REGION_REPLY, await call(name, v.parse(REGION_REQUEST, request), ...rest));
  }
  const time = manualTime();
  const start = (region: Region) => ({
    ...region,
    tokens: new BoundTokens({
      ...region.context,
      authority: regionsAuthority(region.context),
      clock: time.clock,
      timers: time.timers,
    }),
  });
  const regions = { us: start(us), eu: start(eu) };
  const binding = await regions.us.tokens.bind('main');
  await add();
  await when(async () => tokensIn(eu) != null);
  return { ...time, ...regions, binding };
}

async function missedRevocation() {
  const rig = await sharedToken();
  const ends = await watched(rig.eu.tokens, rig.binding);
  const heal = cut(rig.us, rig.eu);
  await rig.beginRevoking(rig.us.tokens);
  rig.clock.advance(TENANT_TERM_MS);
  return { ...rig, heal, ends };
}

export const REGIONS: Cases = {
  async 'a secondary region refuses without contact, and a promotion revives no token'() {
    const { us, eu, binding, heal, ends, pass } = await missedRevocation();
    assert.equal(await verdictOf(eu.tokens, binding), 'UNAVAILABLE');
    await pass(100, 11);
    assert.deepEqual(ends, ['UNAVAILABLE']);
    await promote(eu);
    assert.equal(await verdictOf(eu.tokens, binding), 'UNAUTHORIZED');
    const next = await eu.tokens.bind('main');
    heal();
    await when(async () => tokensIn(us)?.identity === next.identity);
    assert.equal(await verdictOf(us.tokens, binding), 'UNAUTHORIZED');
    assert.equal(await verdictOf(us.tokens, next), 'ok');
  },

  async 'a detach ends the tokens of the copy, and keeps those of the primary region'() {
    const { us, eu, binding } = await missedRevocation();
    const next = await us.tokens.bind('main');
    for (const { global } of [us, eu]) await global.detach('main', true);
    assert.equal(await verdictOf(eu.tokens, binding), 'UNAUTHORIZED');
    assert.equal(await verdictOf(us.tokens, next), 'ok');
    assert.equal(tokensIn(us)?.isGlobal, undefined);
  },

  async 'a switchover keeps tokens, revocations and blocks'() {
    const { us, eu, binding, beginRevoking } = await sharedToken();
    assert.equal(tokensIn(us)?.isGlobal, true);
    assert.equal(await outcomeOf(() => eu.tokens.bind('main')), 'WRONG_MODE');
    await beginRevoking(us.tokens);
    const next = await us.tokens.bind('main');
    assert.equal(await verdictOf(eu.tokens, next), 'ok');
    await us.directory.tenants.change('main', (tenant) => ({
      ...tenant,
      blockWrites: true,
      blockReason: 'unpaid',
    }));
    await us.global.switchover('main', 'eu');
    for (const { tokens, directory } of [us, eu]) {
      assert.equal(await outcomeOf(() => tokens.confirm(next)), 'ok');
      assert.equal(await verdictOf(tokens, binding), 'UNAUTHORIZED');
      const tenant = await directory.tenants.read('main');
      assert.deepEqual([tenant?.blockWrites, tenant?.blockReason], [true, 'unpaid']);
    }
  },

  async 'a revocation in the second region outlasts the switchover back'() {
    const { us, eu, binding, beginRevoking } = await sharedToken();
    await us.global.switchover('main', 'eu');
    await beginRevoking(eu.tokens);
    await eu.global.switchover('main', 'us');
    for (const { tokens } of [us, eu]) assert.equal(await verdictOf(tokens, binding), 'UNAUTHORIZED');
  },

  async 'a stalled process cannot store an older state'() {
    const { eu, binding } = await missedRevocation();
    const { log } = await eu.open();
    const stalled = new ReplicatedTenant(new Tasks(eu.context, 'main'), log);
    const { tenants } = eu.directory;
    const store = (generation: number) =>
      stalled.store({ ...NO_RESTRICTIONS, tokens: { identity: binding.identity, generation } });
    await store(2);
    await store(1);
    assert.equal(tokensIn(eu)?.generation, 2);
    const change = tenants.change.bind(tenants);
    tenants.change = async (...args) => {
      tenants.change = change;
      await promote(eu);
      return change(...args);
    };
    await store(3);
    assert.notEqual(tokensIn(eu)?.identity, binding.identity);
  },

  async 'a stalled detach ends the tokens that another process has stored again'() {
    const { eu, binding } = await missedRevocation();
    const other = new ReplicatedTenant(new Tasks(eu.context, 'main'), (await eu.open()).log);
    const { tenants } = eu.directory;
    const old = await other.read(true);
    const change = tenants.change.bind(tenants);
    tenants.change = async (...args) => {
      tenants.change = change;
      const changed = await change(...args);
      await other.store(old);
      assert.equal(tokensIn(eu)?.identity, binding.identity);
      return changed;
    };
    await eu.global.detach('main', true);
    assert.equal(await verdictOf(eu.tokens, binding), 'UNAUTHORIZED');
  },

  async 'the tokens end when the target of an offer is detached'() {
    // With a third region, the volume stays global and withdraws its offer.
    for (const added of [['eu'], ['eu', 'ap']] as const) {
      const { us, eu } = await regionsOf(['us', 'eu', 'ap'], [...added]);
      const { clock, timers } = manualTime();
      const tokens = new BoundTokens({
        ...us.context,
        authority: regionsAuthority(us.context),
        clock,
        timers,
      });
      const binding = await tokens.bind('main');
      await freeze(us, eu);
      await us.global.detach('main', true, 'eu');
      await when(async () => (await us.state())?.phase !== 'offering');
      assert.equal(await verdictOf(tokens, binding), 'UNAUTHORIZED');
    }
  },

  async 'a change that a switchover has overtaken has an unknown outcome'() {
    const { us } = await sharedToken();
    const { tenants } = us.directory;
    const change = tenants.change.bind(tenants);
    tenants.change = async (...args) => {
      tenants.change = change;
      await us.global.switchover('main', 'eu');
      return change(...args);
    };
    assert.equal(await outcomeOf(() => us.tokens.bind('main')), 'OUTCOME_UNKNOWN');
  },
};
