/** Golden cases for register values and an acceptor's state. */
import { bulkLoadedManifest, bulkLoadedRetention } from '../../compute-node/bulk-load/first-values.ts';
import { NO_EPOCH } from '../../src/log/epoch.ts';
import { NO_LSN, type NodeId, type PgIndex, type RunId, toLsn, type VolumeId } from '../../src/log/lsn.ts';
import { decodeAcceptor, encodeAcceptor } from '../../src/register/acceptor.ts';
import { decodeCloneGroup, encodeCloneGroup } from '../../src/register/clone-group.ts';
import {
  decodeCluster,
  decodeComputeNodes,
  decodeLevel,
  decodeName,
  decodeRetention,
  decodeSecret,
  decodeSettings,
  decodeSkewedPeriods,
  encodeSkewedPeriods,
  encodeComputeNodes,
  encodeLevel,
  encodeName,
  encodeRetention,
  encodeSecret,
  encodeSettings,
} from '../../src/register/codec.ts';
import { decodeManifest, encodeManifest } from '../../src/register/manifest-codec.ts';
import type { LiveMember } from '../../src/register/deployment.ts';
import { decodeMoved, encodeMoved } from '../../src/register/place.ts';
import {
  type ManifestValue,
  type NameValue,
  REGISTER_FORMAT,
  type RetentionValue,
  type SettingsValue,
} from '../../src/register/values.ts';
import { PAGE_BYTES, VOLUME, OTHER_VOLUME, EPOCH, LSN, STAMP, MEMBERS, NEXT_MEMBERS } from './fixed.ts';
import type { Run } from '../../src/log/run.ts';
import { tenantOf } from '../../src/register/tenant.ts';
import type { GoldenCase } from './golden-case.ts';

const MANIFEST: ManifestValue = {
  format: REGISTER_FORMAT,
  volume: VOLUME,
  epoch: EPOCH,
  pageSizeBytes: PAGE_BYTES,
  pgPages: 2_621_440,
  inheritedPgs: 2,
  pgs: [
    { pg: 0 as PgIndex, configVersion: 1, members: MEMBERS, proposed: null },
    { pg: 1 as PgIndex, configVersion: 4, members: MEMBERS, proposed: NEXT_MEMBERS },
  ],
  runs: [
    {
      id: 0 as RunId,
      epoch: { number: 2, writerId: 'fedcba9876543210' },
      firstLsn: toLsn(1),
      lastLsn: toLsn(980),
      parent: { volume: OTHER_VOLUME, run: 4 as RunId, lsn: toLsn(77) },
      closingTails: [toLsn(980), NO_LSN],
      lastCommitTimeMicros: STAMP - 5_000_000,
      openedAtMicros: STAMP - 9_000_000,
    },
    {
      id: 1 as RunId,
      epoch: EPOCH,
      firstLsn: toLsn(10_000_981),
      lastLsn: null,
      parent: { volume: VOLUME, run: 0 as RunId, lsn: toLsn(980) },
      closingTails: null,
      lastCommitTimeMicros: STAMP - 5_000_000,
      openedAtMicros: STAMP - 4_000_000,
    },
  ],
};

/** This uses the layout of level 1. The meaning of NO_EPOCH is new, and tails may now be omitted. */
const SEALED: ManifestValue = {
  ...MANIFEST,
  runs: [
    {
      id: 12 as RunId,
      epoch: NO_EPOCH,
      firstLsn: toLsn(1),
      lastLsn: toLsn(90_000_980),
      parent: { volume: OTHER_VOLUME, run: 4 as RunId, lsn: toLsn(77) },
      closingTails: [],
      lastCommitTimeMicros: STAMP - 8_000_000,
      openedAtMicros: STAMP - 9_000_000,
    },
    {
      id: 13 as RunId,
      epoch: NO_EPOCH,
      firstLsn: toLsn(100_000_981),
      lastLsn: toLsn(100_000_990),
      parent: { volume: VOLUME, run: 12 as RunId, lsn: toLsn(980) },
      closingTails: [toLsn(100_000_990), toLsn(500)],
      lastCommitTimeMicros: STAMP - 6_000_000,
      openedAtMicros: STAMP - 7_000_000,
    },
    {
      id: 14 as RunId,
      epoch: EPOCH,
      firstLsn: toLsn(110_000_991),
      lastLsn: null,
      parent: { volume: VOLUME, run: 13 as RunId, lsn: toLsn(100_000_990) },
      closingTails: null,
      lastCommitTimeMicros: STAMP - 5_000_000,
      openedAtMicros: STAMP - 4_000_000,
    },
  ],
};

const COMPUTE_NODES = [
  { incarnation: 'compute-1~4k2h9vd0', url: 'http://10.0.0.1:8080', label: null, seenAtMicros: STAMP },
  {
    incarnation: 'compute-2~09q8s7t1',
    url: 'https://db-2.example.com',
    label: 'reports',
    seenAtMicros: STAMP + 1,
  },
];
const SKEWED_PERIODS = [{ afterMicros: 1_790_000_000_000_000, beforeMicros: 1_790_007_200_000_000 }];
const SETTINGS: SettingsValue = { format: REGISTER_FORMAT, volume: VOLUME, foreignKeys: true };
const WITH_MODE: SettingsValue = {
  ...SETTINGS,
  concurrentTransactions: false,
  mode: {
    id: 'm1',
    kind: 'frozen',
    manager: { role: 'is being switched', nextStep: 'Retry.' },
    features: { a: [1] },
  },
};
const RESERVED_NAME: NameValue = {
  format: REGISTER_FORMAT,
  name: 'main-old',
  volume: null,
  registerMembers: MEMBERS,
  registerGeneration: 0,
  move: { generation: 2, reservedFor: VOLUME },
};

/**
 * Every cluster above level 1 stores its level, and every release must read it. Volume settings are also
 * written at level 1: the first release stores them but never reads them.
 */
export const LEVEL_2_CASES: readonly GoldenCase[] = [
  { name: 'register-level', encode: () => encodeLevel(2), decode: decodeLevel, value: 2 },
  {
    name: 'register-settings',
    decode: decodeSettings,
    value: SETTINGS,
  },
  {
    name: 'register-secret',
    encode: () => encodeSecret('0123456789abcdefghijklmnopqrstuv'),
    decode: decodeSecret,
    value: '0123456789abcdefghijklmnopqrstuv',
  },
  {
    name: 'register-compute-nodes',
    encode: () => encodeComputeNodes(COMPUTE_NODES),
    decode: decodeComputeNodes,
    value: COMPUTE_NODES,
  },
  {
    name: 'register-manifest-sealed',
    decode: decodeManifest,
    value: SEALED,
  },
];

const [CLOSED_RUN, OPEN_RUN] = MANIFEST.runs as [Run, Run];
const WITH_SPAN: ManifestValue = {
  ...MANIFEST,
  runs: [
    { ...CLOSED_RUN, lastCommitLsn: toLsn(900) },
    { ...OPEN_RUN, parent: { volume: VOLUME, run: 0 as RunId, lsn: toLsn(900) } },
  ],
  span: { afterLsn: toLsn(10_001_000), lastLsn: toLsn(10_300_000), afterMicros: STAMP },
};

const BULK_LOADED = bulkLoadedManifest({
  volume: VOLUME,
  epoch: EPOCH,
  pgPages: 2_621_440,
  members: [MEMBERS, NEXT_MEMBERS],
  committedAtMicros: STAMP - 1_000_000,
  madeAtMicros: STAMP,
});
const BULK_LOADED_RETENTION = bulkLoadedRetention(VOLUME, 86_400_000);

/** The registers of a bulk-loaded volume. Level 3 moved keys to a second store, and has no new value. */
export const LEVEL_4_CASES: readonly GoldenCase[] = [
  { name: 'register-level', encode: () => encodeLevel(4), decode: decodeLevel, value: 4 },
  {
    name: 'register-manifest-filled',
    decode: decodeManifest,
    value: BULK_LOADED,
  },
  {
    name: 'register-retention-filled',
    decode: decodeRetention,
    value: BULK_LOADED_RETENTION,
  },
];

export function registerCases(): GoldenCase[] {
  const cluster = {
    format: REGISTER_FORMAT,
    clusterId: 'abcdefghijklmnop',
    nodes: [...NEXT_MEMBERS, 'az3-b' as NodeId].map((nodeId) => ({
      nodeId,
      az: nodeId.slice(0, 3),
      address: `${nodeId}:7100`,
    })),
    draining: ['az3-b' as NodeId],
    constants: { lal: 10_000_000, leaseTermMs: 500, defaultPgPages: 2_621_440 },
  } as const;
  const name = {
    format: REGISTER_FORMAT,
    name: 'main',
    volume: VOLUME,
    registerMembers: MEMBERS,
    registerGeneration: 2,
  } as const;
  const moved = { value: Uint8Array.of(7, 8, 9), place: { members: MEMBERS, generation: 3 } };
  const retention = {
    format: REGISTER_FORMAT,
    volume: VOLUME,
    floor: toLsn(LSN),
    windowMs: 86_400_000,
    dropped: false,
    pins: [{ name: 'clone/p5n1c6d2e8f3g9h4', point: { volume: VOLUME, run: 0 as RunId, lsn: toLsn(77) } }],
  } as const;
  const acceptor = {
    promised: { number: 9, writerId: 'later' },
    acceptedBallot: EPOCH,
    acceptedVersion: 3,
    value: Uint8Array.of(4, 5, 6),
  };
  return [
    { name: 'register-cluster', decode: decodeCluster, value: cluster },
    { name: 'register-name', decode: decodeName, value: name },
    {
      name: 'register-name-given-up',
      decode: decodeName,
      value: { ...name, volume: null },
    },
    { name: 'register-moved', encode: () => encodeMoved(moved), decode: decodeMoved, value: moved },
    {
      name: 'register-manifest',
      decode: decodeManifest,
      value: MANIFEST,
    },
    {
      name: 'register-retention',
      decode: decodeRetention,
      value: retention,
    },
    {
      name: 'acceptor-state',
      encode: () => encodeAcceptor(acceptor),
      decode: decodeAcceptor,
      value: acceptor,
    },
  ];
}

export const LEVEL_5_CASES: readonly GoldenCase[] = [
  {
    name: 'register-skewed-spans',
    encode: () => encodeSkewedPeriods(SKEWED_PERIODS),
    decode: decodeSkewedPeriods,
    value: SKEWED_PERIODS,
  },
  {
    name: 'register-settings-concurrent',
    decode: decodeSettings,
    value: { ...SETTINGS, concurrentTransactions: true },
  },
  {
    name: 'register-settings-mode',
    decode: decodeSettings,
    value: WITH_MODE,
  },
  {
    name: 'register-name-reserved',
    decode: decodeName,
    value: RESERVED_NAME,
  },
];

const EXPIRING = { ...BULK_LOADED_RETENTION, expiresAtMicros: 1_800_000_000_000_000 };

export const LEVEL_6_CASES: readonly GoldenCase[] = [
  {
    name: 'register-manifest-span',
    decode: decodeManifest,
    value: WITH_SPAN,
  },
  {
    name: 'register-retention-expiry',
    decode: decodeRetention,
    value: EXPIRING,
  },
  ...Object.entries({
    'max-size': { ...SETTINGS, concurrentTransactions: false },
    'max-size-mode': WITH_MODE,
  }).map(([name, settings]) => {
    const value = { ...settings, maxBytes: 10 * 2 ** 30 };
    return {
      name: `register-settings-${name}`,
      decode: decodeSettings,
      value,
    };
  }),
];

const CLONES = ['clone00000000001', 'clone00000000002'] as VolumeId[];

export const CLONE_GROUP_CASES: readonly GoldenCase[] = [
  {
    name: 'register-clone-group',
    encode: () => encodeCloneGroup(CLONES),
    decode: decodeCloneGroup,
    value: CLONES,
  },
  ...Object.entries({ group: BULK_LOADED_RETENTION, 'group-expiry': EXPIRING }).map(([name, retention]) => {
    const value = { ...retention, cloneGroup: 'group00000000001' as VolumeId };
    return {
      name: `register-retention-${name}`,
      decode: decodeRetention,
      value,
    };
  }),
];

const TENANT = tenantOf({ volume: CLONES[0]! });
const { move: _, ...UNMOVED_NAME } = RESERVED_NAME;

export const TENANT_CASES: readonly GoldenCase[] = Object.entries({
  'register-name-tenant-moved': { ...RESERVED_NAME, tenant: TENANT },
  'register-name-tenant-global': {
    ...UNMOVED_NAME,
    tenant: { ...TENANT, tokens: { identity: 'identity00000001', generation: 1, isGlobal: true as const } },
  },
  'register-name-tenant': {
    ...UNMOVED_NAME,
    tenant: {
      ...TENANT,
      tokens: { identity: 'identity00000001', generation: 3 },
      blockWrites: true,
      blockReason: 'unpaid',
    },
  },
}).map(([name, value]) => ({ name, encode: () => encodeName(value), decode: decodeName, value }));

const GROUPED_NAME = { ...UNMOVED_NAME, tenant: { ...TENANT, organization: 'shop', group: 'staging' } };

export const GROUP_CASES: readonly GoldenCase[] = [
  {
    name: 'register-name-group',
    encode: () => encodeName(GROUPED_NAME),
    decode: decodeName,
    value: GROUPED_NAME,
  },
];

export const PURPOSE_CASES: readonly GoldenCase[] = Object.entries({
  purpose: { ...SETTINGS, concurrentTransactions: false, purpose: 'user' as const },
  'purpose-size-mode': { ...WITH_MODE, maxBytes: 2 ** 30, purpose: 'rehearsal' as const },
}).map(([name, value]) => ({
  name: `register-settings-${name}`,
  encode: () => encodeSettings(value),
  decode: decodeSettings,
  value,
}));

const DEPLOYMENT = {
  name: 'shop',
  spareNames: { green: 'shop-k3v0h8m2-green', blue: 'shop-p5n1c6d2-old' },
} satisfies Partial<LiveMember>;
const WITH_SPARE_NAMES: SettingsValue = {
  ...WITH_MODE,
  mode: { ...WITH_MODE.mode!, features: { deployment: DEPLOYMENT } },
};
const DROPPING_NAME: NameValue = {
  ...RESERVED_NAME,
  move: { generation: 2 ** 31 - 1, reservedFor: VOLUME },
  tenant: TENANT,
};

export const LEVEL_9_CASES: readonly GoldenCase[] = [
  {
    name: 'register-settings-spare-names',
    decode: decodeSettings,
    value: WITH_SPARE_NAMES,
  },
  {
    name: 'register-name-dropping',
    encode: () => encodeName(DROPPING_NAME),
    decode: decodeName,
    value: DROPPING_NAME,
  },
];

const SEALED_RUNS = [1, 2, 3].map(
  (id): Run => ({
    id: id as RunId,
    epoch: NO_EPOCH,
    firstLsn: toLsn(id * 1_000),
    lastLsn: toLsn(id * 1_000 + 9),
    ...(id === 2 && { lastCommitLsn: toLsn(2_004) }),
    parent: { volume: VOLUME, run: 0 as RunId, lsn: toLsn(id === 1 ? 900 : 500) },
    closingTails: id === 3 ? [toLsn(3_009), NO_LSN] : [],
    openedAtMicros: STAMP + id * 100,
    lastCommitTimeMicros: STAMP + id * 100 + 7,
  }),
);
const PACKED_MANIFEST: ManifestValue = {
  ...MANIFEST,
  runs: [{ ...(MANIFEST.runs[0] as Run), epoch: NO_EPOCH, closingTails: [] }, ...SEALED_RUNS],
};
const PACKED_RETENTION: RetentionValue = {
  ...EXPIRING,
  pins: [9, 10, 2].map((lsn) => ({
    name: `snapshot:s${lsn}`,
    point: { volume: VOLUME, run: 1 as RunId, lsn: toLsn(lsn) },
  })),
};

export const PACKED_CASES: readonly GoldenCase[] = [
  {
    name: 'register-manifest-packed',
    encode: () => encodeManifest(PACKED_MANIFEST),
    decode: decodeManifest,
    value: PACKED_MANIFEST,
  },
  {
    name: 'register-retention-packed',
    encode: () => encodeRetention(PACKED_RETENTION),
    decode: decodeRetention,
    value: PACKED_RETENTION,
  },
];
