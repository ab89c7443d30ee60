/** The paged list and the purposes, over storage nodes that consist of their registers. */
import { expect, it } from 'vitest';
import { SkewedPeriodRegisters } from '../../../../../compute-node/cluster/io/skewed-periods.ts';
import { VolumeListing } from '../../../../../compute-node/cluster/io/volume-listing.ts';
import { VolumeRecords } from '../../../../../compute-node/cluster/io/volume-records.ts';
import { VolumeSettingsRegisters } from '../../../../../compute-node/cluster/io/volume-settings.ts';
import { type VolumeFilter, VolumeList } from '../../../../../compute-node/timelines/listing/volume-list.ts';
import { readPageRequest, VOLUME_ORDERS } from '../../../../../src/access/paging.ts';
import { softCrc32 } from '../../../../../src/base/crc32.ts';
import { encodeEnvelope } from '../../../../../src/base/envelope.ts';
import { NO_LSN, type VolumeId } from '../../../../../src/log/lsn.ts';
import { encodeRetention, encodeSettings } from '../../../../../src/register/codec.ts';
import { DEFAULT_MODE } from '../../../../../src/register/mode.ts';
import type { SettingsValue } from '../../../../../src/register/values.ts';
import { AcceptorCluster, NINE } from '../../../../support/storage/acceptor-cluster.ts';

function setUp() {
  const cluster = new AcceptorCluster();
  const { options } = cluster;
  const settings = new VolumeSettingsRegisters(options);
  const listing = new VolumeListing({
    ...options,
    nodes: () => NINE,
    records: new VolumeRecords(options).cached,
    settings: settings.cached,
    skewedPeriods: new SkewedPeriodRegisters(options).cached,
  });
  const list = new VolumeList({ listing, settings }, async () => ({ name }) => {
    const n = Number(name.slice(2));
    return {
      storageBytes: n,
      lastUsedAtMs: n === 7 ? 1 : null,
      rowsRead: n === 8 ? 2 : 0,
      rowsWritten: n === 9 ? 3 : 0,
      statements: 0,
    };
  });
  const page = async (query: string, filter: Partial<VolumeFilter> = {}) => {
    const request = readPageRequest(new URLSearchParams(query), { orders: VOLUME_ORDERS })!;
    const { volumes, total } = await list.page(request, { isReadable: () => true, ...filter });
    return [total, ...volumes.map(({ name }) => name)];
  };
  return { cluster, settings, listing, list, page };
}

it('sorts and filters many volumes without reading a register again', async () => {
  const { cluster, page } = setUp();
  cluster.addVolume('t-0');
  await page('limit=1');
  const withOne = await cluster.costOf(() => page('limit=1'));
  for (let i = 1; i < 300; i += 1) cluster.addVolume(`t-${i}`);
  expect(await page('limit=2&order=size')).toEqual([300, 't-299', 't-298']);
  expect(await page('limit=2&order=last-use')).toEqual([300, 't-7', 't-0']);
  expect(await page('limit=2&order=usage')).toEqual([300, 't-9', 't-8']);
  expect(await page('pattern=*99', { isReadable: (name) => name !== 't-199' })).toEqual([2, 't-299', 't-99']);
  expect(await cluster.costOf(() => page('order=size'))).toEqual({ ...withOne, entries: 0, others: 0 });
});

it("loads no manifests or retention values for a page of users' volumes", async () => {
  const { cluster, listing, page } = setUp();
  const { volume } = cluster.addVolume('t-0');
  expect(await page('limit=1', { purpose: 'user' })).toEqual([1, 't-0']);
  expect(listing.retention(volume)).toBeNull();
  await listing.refresh();
  expect(listing.retention(volume)).not.toBeNull();
});

const withFeatures = (features: Record<string, unknown>) => ({
  purpose: 'user' as const,
  mode: { ...DEFAULT_MODE, id: 'm', features },
});

it.each<[string, string, Partial<SettingsValue>, boolean]>([
  ['a-rehearsal-0123abcd', 'rehearsal', {}, true],
  ['a-replay-0123abcd', 'replay', {}, true],
  ['a-rehearsal-0123abcd', 'user', { purpose: 'user' }, true],
  ['a-green', 'user', {}, false],
  ['a', 'scratch', { purpose: 'scratch' }, true],
  ['a', 'user', { purpose: 'scratch' }, false],
  ['a-green', 'standby', withFeatures({ deployment: { name: 'a', role: 'draft' } }), false],
  ['a', 'user', withFeatures({ deployment: { name: 'a', role: 'standby' } }), false],
  ['a-kept-012345', 'keeper', withFeatures({ origin: { keeps: {} } }), true],
])('gives %s the purpose %s (case %#)', async (name, purpose, stored, expires) => {
  const { cluster, list, page } = setUp();
  const first = { format: 1, volume: cluster.addVolume(name).volume } as const;
  // The first version of the format has no purpose.
  const settings =
    Object.keys(stored).length === 0
      ? encodeEnvelope({ what: 'settings', tag: 0x16, version: 1 }, [first.volume, true], softCrc32)
      : encodeSettings({ ...first, foreignKeys: true, ...stored });
  cluster.put(`retention/settings-${first.volume}`, settings);
  const retention = { ...first, floor: NO_LSN, windowMs: 0, dropped: false, pins: [], expiresAtMicros: 1 };
  if (expires) cluster.put(`retention/${first.volume}`, encodeRetention(retention));
  expect(await list.all()).toMatchObject([{ purpose }]);
  expect(await page('limit=1', { purpose: 'user' })).toEqual(purpose === 'user' ? [1, name] : [0]);
});

it('stores the purpose, which a change of settings keeps', async () => {
  const { settings } = setUp();
  await settings.create('v' as VolumeId, { foreignKeys: true, purpose: 'replay' });
  expect((await settings.change('v' as VolumeId, { maxBytes: 2 ** 20 })).purpose).toBe('replay');
});
