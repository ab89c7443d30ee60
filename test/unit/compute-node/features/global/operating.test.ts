/** What an operator of two regions is told, and what the commands refuse. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { globalText } from '../../../../../cli/features/global/global-report.ts';
import type { Style } from '../../../../../cli/terminal/style.ts';
import type { GlobalStatus } from '../../../../../compute-node/features/global/api.ts';
import { NO_REGIONS } from '../../../../../compute-node/features/global/link/context.ts';
import { Ineligible } from '../../../../../compute-node/volumes/eligibility.ts';
import { unpin } from '../../../../../compute-node/timelines/pins/pins.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../../src/timeline/resolve-point-in-time.ts';
import {
  closeRegions,
  cut,
  POLLING,
  type Region,
  read,
  twoRegions,
  UNOBSERVED,
  unusedRegions,
  write,
} from '../../../../support/features/global/memory-regions.ts';
import { setWallClock } from '../../../../support/features/global/region-cases/steps.ts';
import { eventually, untilTruthy } from '../../../../support/until.ts';
import { closeVolume } from '../../../../support/compute/close-volume.ts';

const PROMOTION = { allowDataLoss: true, force: false, keyGap: 0 };
const PLAIN = new Proxy({}, { get: () => (text: string) => text }) as Style;

afterEach(async () => {
  vi.restoreAllMocks();
  await closeRegions();
});

function reaches({ global }: Region, wanted: Partial<GlobalStatus>): Promise<GlobalStatus> {
  return eventually(async () => {
    const status = await global.status('main');
    expect(status).toMatchObject(wanted);
    return status;
  }, POLLING);
}

describe('a compute node that does not know both regions', () => {
  /** Leaves the global volume of `us` without a primary. */
  async function withoutPrimary(): Promise<Region> {
    const { us, add } = await twoRegions();
    await add();
    us.global.stop();
    await closeVolume(us.volumes, 'main', new TidemarkError('DEPOSED', 'stopped'));
    return us;
  }

  it.each([
    { own: null, peers: [] },
    { own: 'us', peers: ['asia'] },
    { own: 'asia', peers: ['eu'] },
  ])('does not keep the volume with %o, and leaves it to a node that does', async (known) => {
    const us = await withoutPrimary();
    const { volumes } = us.startNode({ ...NO_REGIONS, ...known });
    await expect(volumes.get('main')).rejects.toBeInstanceOf(Ineligible);
    await expect(volumes.takeFrom('main', 'us-0')).rejects.toBeInstanceOf(Ineligible);
    expect(volumes.names()).toEqual([]);
    await us.startNode(us.regions).volumes.get('main');
    await eventually(
      () => expect(volumes.get('main')).rejects.toMatchObject({ code: 'VOLUME_HELD' }),
      POLLING,
    );
  });

  it('can still detach the volume by force, and keeps it then', async () => {
    const { global, volumes } = (await withoutPrimary()).startNode(NO_REGIONS);
    await expect(global.detach('main', false)).rejects.toBeInstanceOf(Ineligible);
    expect(await global.detach('main', true)).toMatchObject({ isOtherDetached: false });
    expect((await volumes.get('main')).mode).toMatchObject({ kind: 'writable', manager: null });
  });
});

describe('a promotion in a region that acts as the primary region', () => {
  it('fails unless the other region confirms that it was not promoted', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    expect(await us.global.promote('main', PROMOTION)).toMatchObject({ role: 'primary' });
    cut(us, eu);
    await eu.global.promote('main', PROMOTION);
    await expect(us.global.promote('main', PROMOTION)).rejects.toThrow(/cannot confirm/);
    await expect(us.global.switchover('main', 'us')).rejects.toThrow(/cannot confirm/);
  });

  it('can be repeated, but only until a message from the other region arrives', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const heal = cut(us, eu);
    await eu.global.promote('main', PROMOTION);
    expect(await eu.global.promote('main', PROMOTION)).toMatchObject({ role: 'primary' });
    heal();
    await reaches(us, { role: 'secondary', state: 'replicating' });
    cut(us, eu);
    await expect(eu.global.promote('main', PROMOTION)).rejects.toThrow(/cannot confirm/);
  });
});

describe('the status', () => {
  it('claims no lag for a region that it has not heard since the volume was opened', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    cut(us, eu);
    await closeVolume(eu.volumes, 'main', new TidemarkError('DEPOSED', 'stopped'));
    await eu.open();
    expect(globalText([await reaches(eu, { lastContactMs: null })], PLAIN)).toMatch(
      /disconnected +unknown +none/,
    );
  });

  it('is not "replicating" in either region while only the requests of the secondary region fail', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const heal = cut(eu);
    await reaches(eu, { state: 'disconnected', problem: 'cut' });
    await reaches(us, { state: 'disconnected', problem: "region 'eu' cannot follow: cut" });
    heal();
    await reaches(us, { state: 'replicating', problem: null });
  });

  it('warns in both regions that a stale old primary region may have the only copy of commits', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const heal = cut(us, eu);
    await write(us, 2, 1);
    await eu.global.promote('main', PROMOTION);
    // The fork has left the history window.
    vi.spyOn(us.directory.registers, 'changeVolume').mockImplementation(function (this: unknown, ...args) {
      if (args[0] === 'retention') return Promise.reject(new TidemarkError('GONE', 'collected'));
      return Object.getPrototypeOf(us.directory.registers).changeVolume.apply(this, args);
    });
    heal();
    for (const region of [us, eu]) {
      const status = await reaches(region, { state: 'stale', isDiverged: true, tail: null });
      expect(globalText([status], PLAIN)).toMatch(/Region 'us' may hold the only copy.+clone.+Only then/);
    }
  });

  it('names only the snapshots of the tail that still exist', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const heal = cut(us, eu);
    await write(us, 2, 1);
    await eu.global.promote('main', PROMOTION);
    heal();
    await reaches(us, { state: 'replicating', tail: { snapshot: 'tail-1', base: 'fork-1' } });
    const named = await us.volumes.lookup('main');
    await unpin(us.directory.registers, named, `${SNAPSHOT_PIN_PREFIX}fork-1`);
    const status = await us.global.status('main');
    expect(globalText([status], PLAIN)).toMatch(/The snapshot main@tail-1 has them/);
    await unpin(us.directory.registers, named, `${SNAPSHOT_PIN_PREFIX}tail-1`);
    await untilTruthy(() => us.global.held[0]?.tail === null, POLLING);
  });
});

describe('`global add`', () => {
  const addBoth = (us: Region, eu: Region) =>
    Promise.allSettled([
      us.global.add('main', { to: 'eu', maxLagMs: null }, UNOBSERVED),
      eu.global.add('main', { to: 'us', maxLagMs: null }, UNOBSERVED),
    ]);

  it('from both regions at once succeeds in one of them', async () => {
    const { us, eu } = await unusedRegions();
    const outcomes = await addBoth(us, eu);
    expect(outcomes.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    expect([(await us.state()).phase, (await eu.state()).phase].sort()).toEqual(['primary', 'secondary']);
  });

  it.each(['us', 'eu'] as const)('from both regions at once keeps the data of %s', async (used) => {
    const regions = await unusedRegions();
    await write(regions[used], 2, 7);
    await addBoth(regions.us, regions.eu);
    expect([await read(regions.us, 2), await read(regions.eu, 2)]).toEqual([7, 7]);
  });

  it.each(['us', 'eu'] as const)('is refused if global volumes would fill the nodes of %s', async (full) => {
    const regions = await twoRegions();
    vi.spyOn(regions[full].volumes, 'maxOpenVolumes', 'get').mockReturnValue(2);
    await regions.add();
    await regions.us.directory.createVolume('second', { foreignKeys: true });
    await expect(regions.us.global.add('second', { to: 'eu', maxLagMs: null }, UNOBSERVED)).rejects.toThrow(
      `region '${full}' has no room`,
    );
    expect(await regions.us.global.names()).toEqual(['main']);
  });
});

it('refuses a backtrack with --max-lag unless the copy is known to have its target', async () => {
  const { us, eu, add } = await twoRegions();
  const lsnAfter = async (byte: number) => {
    await write(us, 2, byte);
    return (await us.open()).log.vdl;
  };
  const [early, copied] = [await lsnAfter(1), await lsnAfter(2)];
  await add(60_000);
  const later = await lsnAfter(3);
  await lsnAfter(4);
  await untilTruthy(async () => (await read(eu, 2)) === 4, POLLING);
  const check = async (lsn: number) => (await us.open()).gate!.checkBacktrack!(toLsn(lsn));
  await expect(check(early)).rejects.toThrow(/its copy begins after that point in time/);
  await check(copied);
  await check(later);
  cut(us);
  await expect(check(later)).rejects.toThrow(/has not confirmed/);
});

it('refuses a backtrack without --max-lag only if the copy is known to lack its target', async () => {
  const { us, eu, add } = await twoRegions();
  await write(us, 2, 1);
  const early = (await us.open()).log.vdl;
  await write(us, 2, 2);
  await add();
  await untilTruthy(async () => (await read(eu, 2)) === 2, POLLING);
  const check = async () => (await us.open()).gate!.checkBacktrack!(early);
  await expect(check()).rejects.toThrow(/its replication would then end/);
  cut(us);
  await check();
});

it('gives a new region the blocks together with the name, even those set during the copy', async () => {
  const { us, eu, add } = await twoRegions();
  const blocks = { blockReads: true, blockReason: 'Unpaid' };
  const named = Promise.withResolvers<unknown>();
  eu.directory.onNamed(named.resolve);
  const { upload } = us.regions;
  vi.spyOn(us.regions, 'upload').mockImplementation(async (...args) => {
    await us.directory.tenants.change('main', (tenant) => ({ ...tenant, ...blocks }));
    return upload(...args);
  });
  await add();
  expect(await named.promise).toMatchObject({ name: 'main', tenant: blocks });
});

it.each(['us', 'eu'] as const)(
  'gives the secondary region the latest settings when %s detaches',
  async (at) => {
    const regions = await twoRegions();
    const { us, eu, add } = regions;
    await add();
    await us.directory.settings.change((await us.open()).log.volume, { concurrentTransactions: true });
    await regions[at].global.detach('main', false);
    const settings = await eu.directory.settings.read((await eu.open()).log.volume);
    expect(settings.concurrentTransactions).toBe(true);
  },
);

it('dates a lag by its oldest commit in both regions, also after the volume was opened again', async () => {
  const { us, eu, add } = await twoRegions();
  await add();
  const respond = us.global.respond.bind(us.global);
  const mend = cut(us, eu);
  await write(us, 2, 7);
  await closeVolume(us.volumes, 'main', new TidemarkError('DEPOSED', 'stopped'));
  await us.open();
  setWallClock(us, Date.now() + 3_600_000);
  vi.spyOn(us.global, 'respond').mockImplementation(async (name, request) => {
    const reply = await respond(name, request);
    if (request.question.kind === 'pull') throw new TidemarkError('UNAVAILABLE', 'the response is lost');
    return reply;
  });
  mend();
  const lagIn = async ({ global }: Region) => (await global.status('main')).secondaries[0]?.lagMs;
  for (const region of [us, eu]) await expect.poll(() => lagIn(region)).toBeGreaterThanOrEqual(3_600_000);
  vi.restoreAllMocks();
  for (const region of [us, eu]) await expect.poll(() => lagIn(region)).toBe(0);
});
