/** Adding and detaching regions, and the limit of each. */
import assert from 'node:assert/strict';
import { EMPTY_REPLY } from '../../../../../compute-node/features/global/link/messages.ts';
import { firstIdOf, idOf, newCopy } from '../../../../../compute-node/features/global/link/roster.ts';
import { linkIdOf } from '../../../../../compute-node/features/global/sql/link-id.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { isolate, type Region, read, separate, UNOBSERVED, viewOf, write } from '../memory-regions.ts';
import {
  add,
  assertEqualPages,
  type Cases,
  freeze,
  PAGE,
  promote,
  regionsOf,
  replicate,
  when,
} from './steps.ts';
import { closeVolume } from '../../../compute/close-volume.ts';

const secondariesIn = async ({ global }: Region) =>
  (await global.status('main')).secondaries.map(({ region }) => region);
const isOpen = async ({ open }: Region) => (await open()).gate?.isOpen === true;

/** Returns the response of `to` to the present view of `from`, even if the network is cut. */
async function exchange(from: Region, to: Region) {
  const request = { to: to.name, view: await viewOf(from), sender: from.context.incarnation };
  return to.global.respond('main', { ...request, question: { kind: 'exchange' } });
}

export const ROSTER: Cases = {
  async 'a volume can have five secondary regions, but not six'() {
    const { a, f } = await regionsOf(['a', 'b', 'c', 'd', 'e', 'f', 'g'], ['b', 'c', 'd', 'e', 'f']);
    await assert.rejects(add(a, 'g'), /at most 5 secondary regions/);
    assert.equal((await add(a, 'c')).otherRegion, 'c');
    await a.global.switchover('main', 'f');
    await write(f, PAGE, 2);
    await assertEqualPages(f, ['a', 'b', 'c', 'd', 'e']);
  },

  async 'a region is not added while it and another lack an address'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia'], ['eu']);
    for (const [{ regions }, unknown] of [
      [eu, 'asia'],
      [asia, 'eu'],
    ] as const) {
      const { peers } = regions;
      Object.assign(regions, { peers: ['us'] });
      await assert.rejects(add(us, 'asia'), new RegExp(`no address for region '${unknown}'`));
      Object.assign(regions, { peers });
    }
  },

  async 'a first copy that fails leaves the other regions as they were'() {
    const { us } = await regionsOf(['us', 'eu', 'asia'], ['eu']);
    const before = await us.state();
    us.regions.upload = () => Promise.reject(new TidemarkError('UNAVAILABLE', 'cut'));
    await assert.rejects(add(us, 'asia'), /cut/);
    assert.deepEqual(await us.state(), before);
  },

  async 'a region is detached from any region, with the latest settings, and the others continue'() {
    for (const at of ['us', 'eu', 'asia'] as const) {
      const regions = await regionsOf(['us', 'eu', 'asia']);
      const { us, eu, asia } = regions;
      const { global } = regions[at];
      await assert.rejects(global.detach('main', false), { nextStep: /--region/ });
      await assert.rejects(global.detach('main', false, 'us'), /is the primary region/);
      await us.directory.settings.change((await us.open()).log.volume, { concurrentTransactions: true });
      assert.deepEqual((await global.detach('main', false, 'eu')).remaining, ['us', 'asia']);
      assert((await eu.directory.settings.read((await eu.open()).log.volume)).concurrentTransactions);
      await replicate(us, 2, asia);
      assert.deepEqual(
        [await eu.state(), await read(eu, PAGE), await secondariesIn(us)],
        [null, 1, ['asia']],
      );
      await asia.global.detach('main', false);
      assert.deepEqual([await us.state(), await asia.state()], [null, null]);
    }
  },

  async 'a region that was detached by force can neither pull nor write'() {
    const { us, asia } = await regionsOf(['us', 'eu', 'asia']);
    const { pair, copy } = await asia.state();
    const connect = () =>
      us.global.findSqlServer('main', linkIdOf(pair, copy, firstIdOf('us')), asia.context.incarnation);
    assert.equal(await connect(), null);
    const heal = isolate(asia);
    await assert.rejects(us.global.verify('main', UNOBSERVED), { code: 'UNAVAILABLE' });
    assert.equal((await us.global.verify('main', UNOBSERVED, 'eu')).differingPages, 0);
    await assert.rejects(us.global.detach('main', false, 'asia'), /did not confirm/);
    await us.global.detach('main', true, 'asia');
    heal();
    assert.equal((await exchange(asia, us)).view, null);
    await assert.rejects(connect(), { code: 'GLOBAL_NOT_FOUND' });
    await asia.global.detach('main', false, 'asia');
    assert.deepEqual([await asia.state(), await secondariesIn(us)], [null, ['eu']]);
  },

  async 'neither an older roster nor the promotion of a detached region has an effect'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const heal = isolate(us);
    await promote(asia);
    await replicate(asia, 2, eu);
    await us.global.detach('main', true, 'asia');
    await when(() => isOpen(us));
    await exchange(eu, us);
    assert(await isOpen(us));
    heal();
    await when(async () => /'asia' was detached/.test((await eu.global.status('main')).problem ?? ''));
    assert.deepEqual([(await us.state()).phase, await secondariesIn(us)], ['primary', ['eu']]);
  },

  async 'a region that is added again is another copy, also for a region that has missed that'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const heal = isolate(asia);
    await write(us, 3, 3);
    await us.global.switchover('main', 'eu');
    await eu.global.detach('main', false, 'us');
    await us.directory.takeName(await us.volumes.lookup('main'));
    await closeVolume(us.volumes, 'main', new TidemarkError('VOLUME_DROPPED', 'dropped'));
    await add(eu, 'us');
    await eu.global.switchover('main', 'us');
    heal();
    await replicate(us, 2, eu, asia);
    await assertEqualPages(us, ['eu', 'asia']);
  },

  async 'an offer holds the strong reads of a third region, and ends when its region is detached'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    await freeze(us, eu);
    assert.equal(Reflect.get((await exchange(asia, us)).view!, 'isCurrent'), false);
    await us.global.detach('main', true, 'eu');
    await when(() => isOpen(us));
    await replicate(us, 2, asia);
  },

  async 'only a region with a limit stops the primary region, and also the next one'() {
    const { us, eu, asia, africa } = await regionsOf(['us', 'eu', 'asia', 'africa'], ['eu', 'africa']);
    await add(us, 'asia', 1_000);
    isolate(africa);
    const heal = isolate(asia);
    await when(async () => !(await isOpen(us)));
    assert.equal(Reflect.get((await exchange(eu, us)).view!, 'isCurrent'), false);
    await us.global.switchover('main', 'eu');
    const { isBlocked, otherRegion } = await eu.global.status('main');
    assert.deepEqual([isBlocked, otherRegion, await isOpen(eu)], [true, 'asia', false]);
    heal();
    await when(() => isOpen(eu));
  },

  async 'a closed gate holds the strong reads of a region that is not in the roster yet'() {
    const { us, eu } = await regionsOf(['us', 'eu'], []);
    await add(us, 'eu', 1_000);
    isolate(eu);
    await when(async () => !(await isOpen(us)));
    const known = await viewOf(eu);
    const added = newCopy(known.roster, 'asia', null, 1);
    const view = { ...known, copy: idOf(added), roster: [...known.roster, added] };
    us.regions.call = async (_, { vouchFor }) => {
      if (vouchFor === 'added') return { ...EMPTY_REPLY, isOwn: true };
      throw new TidemarkError('UNAVAILABLE', 'cut');
    };
    const request = { to: 'us', view, sender: 'added', question: { kind: 'exchange' } } as const;
    assert.equal((await us.global.respond('main', request)).view?.isCurrent, false);
  },

  async 'a region does not commit a detach without the tenure that came with it'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const heals = [separate(us, eu), separate(us, asia)];
    await promote(eu);
    await eu.global.switchover('main', 'asia');
    await when(async () => (await eu.state()).phase === 'secondary');
    await asia.global.detach('main', false, 'eu');
    const { settings } = us.directory;
    const swapMode = settings.swapMode.bind(settings);
    const kinds: string[] = [];
    settings.swapMode = (volume, expected, next) => {
      kinds.push(next.kind);
      return swapMode(volume, expected, next);
    };
    for (const heal of heals) heal();
    await replicate(asia, 2, us);
    assert.equal(kinds[0], 'frozen');
  },
};
