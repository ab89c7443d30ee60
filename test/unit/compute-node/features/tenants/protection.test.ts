/** Protection against dropping, also when it arrives after the early checks. The storage nodes are real cores. */
import { afterEach, expect, it } from 'vitest';
import { TenantRestrictions } from '../../../../../compute-node/features/tenants/restrictions.ts';
import { ownAuthority } from '../../../../../compute-node/rights/tokens/tenant-authority.ts';
import { Drops } from '../../../../../compute-node/timelines/drops.ts';
import { changeRetention } from '../../../../../compute-node/timelines/pins/pins.ts';
import { modeOf } from '../../../../../compute-node/volumes/modes.ts';
import { closeRegions, twoRegions } from '../../../../support/features/global/memory-regions.ts';

const PROTECTED = { code: 'VOLUME_PROTECTED' };

afterEach(closeRegions);

async function setUp() {
  const { eu, add } = await twoRegions();
  const { context, directory } = eu;
  const named = await context.volumes.lookup('main');
  const protect = (deleteProtection = true) =>
    new TenantRestrictions(context, ownAuthority(context.directory)).change('main', { deleteProtection });
  const exists = async () => (await directory.lookup('main'))?.volume === named.volume;
  const setExpiry = () =>
    changeRetention(directory.registers, named, (value) => ({ ...value, expiresAtMicros: 1 }));
  return { eu, add, directory, named, protect, exists, setExpiry, drops: new Drops(context) };
}

it('keeps the name through a drop, a reset and the end of a deployment, but lets a switch move it', async () => {
  const { directory, named, protect, exists, drops } = await setUp();
  const successor = { ...(await directory.createVolume('next')), name: 'main' };
  await protect();
  for (const attempt of [
    () => drops.drop('main', { force: true }),
    () => directory.names.bind(successor, named.volume, 1, { dropsFrom: true }),
    () => directory.names.release('main', named.volume),
  ])
    await expect(attempt()).rejects.toMatchObject(PROTECTED);
  expect(await exists()).toBe(true);
  expect(await directory.names.bind(successor, named.volume, 1)).toBe(true);
});

it('keeps an expired clone, even from a sweep that has already checked it, until it is unprotected', async () => {
  const { directory, named, protect, exists, setExpiry, drops } = await setUp();
  await setExpiry();
  const { lookup } = directory;
  directory.lookup = async (name) => {
    directory.lookup = lookup;
    const found = await directory.lookup(name);
    await protect();
    return found;
  };
  for (const _ of ['overtaken', 'later']) await drops.expire(named, 100);
  expect(await exists()).toBe(true);
  await protect(false);
  await drops.expire(named, 100);
  expect(await exists()).toBe(false);
});

it('is refused for a clone whose expiry has already taken effect', async () => {
  const { directory, named, protect, exists, drops } = await setUp();
  await changeRetention(directory.registers, named, (value) => ({ ...value, dropped: true }));
  await expect(protect()).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
  await drops.expire(named, 100);
  expect(await exists()).toBe(false);
});

it("keeps an unused volume from being replaced by another region's copy", async () => {
  const { eu, add, protect, exists } = await setUp();
  (await eu.open()).engine.drain = async () => void (await protect());
  await expect(add()).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
  await expect(add()).rejects.toMatchObject(PROTECTED);
  expect([await exists(), modeOf(await eu.open()).kind]).toEqual([true, 'writable']);
});
