/** Checks which volumes a salvage takes for dropped, from disks that each know only a part of the story. */
import { expect, it } from 'vitest';
import type { Disk } from '../../../../../cli/features/salvage/disk.ts';
import { findVolumes } from '../../../../../cli/features/salvage/names.ts';
import { Survey } from '../../../../../cli/features/salvage/survey.ts';
import { originManifest } from '../../../../../compute-node/cluster/manifests.ts';
import { NO_LSN, toLsn, toPgIndex, type VolumeId } from '../../../../../src/log/lsn.ts';
import { EMPTY_SALVAGE_REPLY, type ListedSegment } from '../../../../../src/messages/salvage.ts';
import { encodeCluster, encodeName, encodeRetention } from '../../../../../src/register/codec.ts';
import { encodeRound, NO_ROUND } from '../../../../../src/register/forgetting.ts';
import { encodeManifest } from '../../../../../src/register/manifest-codec.ts';
import { encodeMoved } from '../../../../../src/register/place.ts';
import { tenantOf } from '../../../../../src/register/tenant.ts';
import { type NameValue, REGISTER_FORMAT as format } from '../../../../../src/register/values.ts';
import { TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';

const volume = 'a'.repeat(16) as VolumeId;
const members = TEST_NODES.map(({ nodeId }) => nodeId);
const epoch = { number: 1, writerId: 'w' };
const name = (more: Partial<NameValue> = {}): Uint8Array =>
  encodeName({ format, name: 'shop', volume, registerMembers: members, registerGeneration: 0, ...more });
const retention = (dropped: boolean): Uint8Array =>
  encodeRetention({ format, volume, floor: NO_LSN, windowMs: 0, dropped, pins: [] });
const SEGMENT: ListedSegment = {
  ...{ volume, pg: toPgIndex(0), isDropped: false, isReadable: true, isIntact: true },
  ...{ scl: toLsn(5), vdl: NO_LSN, tail: NO_LSN, coalesced: NO_LSN, retention: new Uint8Array(0) },
  manifest: encodeManifest(originManifest({ volume, epoch, pgPages: 16, members })),
};
const CLUSTER = encodeCluster({
  ...{ format, clusterId: TEST_CLUSTER, nodes: TEST_NODES, draining: [] },
  constants: { lal: 1_000, leaseTermMs: 500, defaultPgPages: 16 },
});

interface Contents {
  readonly registers?: Readonly<Record<string, Uint8Array>>;
  readonly segments?: readonly ListedSegment[];
  readonly round?: Partial<typeof NO_ROUND>;
  readonly clusterId?: string;
}

/** A later disk has later versions of the registers. */
async function found(...all: readonly Contents[]) {
  const disks = all.map(({ registers = {}, segments = [], round, clusterId = TEST_CLUSTER }, at): Disk => {
    const listing = {
      ...{ nodeId: members[at] as string, clusterId, hasAllRegisters: true, segments, next: null },
      round: encodeRound({ ...NO_ROUND, members, ...round }),
      registers: Object.entries({ cluster: CLUSTER, ...registers }).map(([key, value]) => ({
        key,
        value,
        ballot: epoch,
        version: at + 1,
      })),
    };
    return { name: listing.nodeId, ask: async () => ({ ...EMPTY_SALVAGE_REPLY, listing }) };
  });
  return findVolumes(await Survey.of(disks, () => {}));
}

const RECORD = { [`volume/${volume}`]: name() };
const OLD: Contents = {
  registers: { 'name/shop': name(), ...RECORD, [`retention/${volume}`]: retention(false) },
  segments: [SEGMENT],
};
const FORGETFUL: Contents = { round: { number: 2 } };

it.each<[string, Contents]>([
  ['a dropped segment', { segments: [{ ...SEGMENT, isDropped: true }] }],
  ['the drop flag', { registers: { [`retention/${volume}`]: retention(true) } }],
  [
    'the flag in a moved register',
    {
      registers: {
        [`retention/${volume}-1`]: encodeMoved({ value: retention(true), place: { members, generation: 2 } }),
      },
    },
  ],
  ['a retired record', { registers: { [`volume/${volume}`]: name({ volume: null }) } }],
  [
    'a reserved name',
    {
      registers: {
        'name/shop': name({ volume: null, move: { generation: 2 ** 31 - 1, reservedFor: volume } }),
      },
    },
  ],
  ['a freed name', { registers: { 'name/shop': name({ volume: null }) } }],
  ['a round that lists it', { round: { number: 1, volumes: [{ volume, generation: 0 }] } }],
])('leaves a volume out if one disk has %s', async (_, newer) => {
  expect(await found(OLD)).toMatchObject([{ name: 'shop', standing: 'living' }]);
  expect(await found(OLD, newer)).toMatchObject([{ name: 'shop', standing: 'dropped' }]);
});

it('leaves out a volume that three disks have forgotten, and doubts it if fewer have', async () => {
  expect(await found(OLD, FORGETFUL, FORGETFUL, FORGETFUL)).toMatchObject([{ standing: 'dropped' }]);
  expect(await found(OLD, FORGETFUL)).toMatchObject([{ standing: 'doubtful' }]);
  expect(await found({ ...OLD, ...FORGETFUL }, FORGETFUL, FORGETFUL, FORGETFUL)).toMatchObject([
    { standing: 'living' },
  ]);
});

it('doubts a volume without a name, unless the disks may have missed that name', async () => {
  const nameless = { registers: RECORD, segments: [SEGMENT] };
  expect(await found(nameless)).toMatchObject([{ name: 'shop', standing: 'living' }]);
  expect(await found({ segments: [SEGMENT] })).toMatchObject([
    { name: `unnamed-${volume}`, standing: 'living' },
  ]);
  expect(await found(nameless, {}, {})).toMatchObject([{ standing: 'doubtful' }]);
  expect(await found(nameless, { registers: { 'name/shop': name({ volume: null }) } })).toMatchObject([
    { standing: 'doubtful' },
  ]);
  expect(await found({ registers: RECORD }, {}, {})).toEqual([]);
});

it('takes the newest tokens and blocks', async () => {
  const tenant = {
    ...tenantOf({ volume }),
    blockWrites: true,
    tokens: { identity: 'identity', generation: 3 },
  };
  expect(await found(OLD, { registers: { 'name/shop': name({ tenant }) } })).toMatchObject([
    { tenant: { state: tenant } },
  ]);
});

it('refuses the disks of two clusters', async () => {
  await expect(found(OLD, { clusterId: 'another' })).rejects.toThrow(/different clusters/);
});
