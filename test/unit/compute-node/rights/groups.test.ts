/** A group's token is exchanged only for bindings of its members, and no binding outlasts its reason. */
import { afterEach, expect, it, vi } from 'vitest';
import { ownAuthority } from '../../../../compute-node/rights/tokens/tenant-authority.ts';
import { Groups } from '../../../../compute-node/rights/tokens/groups.ts';
import { closeRegions, common } from '../../../support/features/global/memory-regions.ts';
import { outcomeOf, twoNodes } from '../../../support/features/tenants/token-cases/rig.ts';

afterEach(closeRegions);

const STAGING = { organization: 'shop', group: 'staging' };

async function start() {
  const { here } = await twoNodes();
  const { directory, tokens } = here;
  const timers = { ...common.timers, after: (_ms: number, run: () => void) => common.timers.after(0, run) };
  const groups = new Groups({ ...common, directory, timers, authority: ownAuthority(directory) }, (name) =>
    tokens.bind(name),
  );
  await directory.createVolume('trial', { tenant: STAGING });
  const token = { ...STAGING, key: await groups.key(STAGING), role: 'read' } as const;
  const binding = (await groups.exchange(token, 'trial'))!;
  const verdict = () => outcomeOf(() => tokens.confirm(binding));
  expect(await verdict()).toBe('ok');
  return { directory, tokens, groups, token, verdict };
}

it('opens no volume of another group, of another organization or of none', async () => {
  const { directory, groups, token } = await start();
  await directory.createVolume('live', { tenant: { ...STAGING, group: 'production' } });
  await directory.createVolume('foreign', { tenant: { ...STAGING, organization: 'other' } });
  for (const name of ['live', 'foreign', 'main', 'missing'])
    expect(await groups.exchange(token, name), name).toBe(null);
});

it('ends the token and its bindings with a revocation, and nothing outside the group', async () => {
  const { tokens, groups, token, verdict } = await start();
  const other = await tokens.bind('main');
  await groups.revoke(STAGING);
  expect(await outcomeOf(() => groups.exchange(token, 'trial'))).toBe('UNAUTHORIZED');
  expect([await verdict(), await outcomeOf(() => tokens.confirm(other))]).toEqual(['UNAUTHORIZED', 'ok']);
});

it('ends the bindings of a volume that leaves its group, but not of one that gets its first', async () => {
  const { tokens, groups, verdict } = await start();
  const other = await tokens.bind('main');
  for (const name of ['trial', 'main']) await groups.assign(name, 'production', 'shop');
  expect([await verdict(), await outcomeOf(() => tokens.confirm(other))]).toEqual(['UNAUTHORIZED', 'ok']);
});

it('puts no volume into a group without an organization', async () => {
  const { groups, token } = await start();
  expect(await outcomeOf(() => groups.assign('main', 'staging'))).toBe('BAD_REQUEST');
  expect(await groups.exchange(token, 'main')).toBe(null);
});

it('ends the bindings of a volume that moves to the same group of another organization', async () => {
  const { groups, token, verdict } = await start();
  await groups.assign('trial', 'staging', 'other');
  expect([await verdict(), await groups.exchange(token, 'trial')]).toEqual(['UNAUTHORIZED', null]);
});

it('stores no group while the previous release may read it', async () => {
  const { directory, groups } = await start();
  vi.spyOn(directory.level, 'requireNewFormats').mockImplementation(() => {
    throw new Error('level 11');
  });
  await expect(groups.assign('main', 'staging')).rejects.toThrow('level 11');
  expect((await directory.tenants.read('main'))?.group).toBe(undefined);
});
