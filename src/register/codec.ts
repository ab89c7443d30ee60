/**
 * Encodes register values as arrays of fields, in the order of values.ts, inside the envelope of
 * base/envelope.ts. Manifests are in manifest-codec.ts. Only the newest version of each format is written,
 * and the files old-*.ts read the others.
 *
 * Invariants
 * 1. Encoding is deterministic: equal values give equal bytes. Acceptors compare bytes to distinguish a
 *    repeated accept from a conflicting one. Another release may encode the same value differently, so a
 *    proposer that completes another's proposal repeats its bytes.
 * 2. Decoding checks every field. It throws only CORRUPT or WRONG_FORMAT.
 */
import { softCrc32 } from '../base/crc32.ts';
import { type Format, openEnvelope, encodeEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import { NO_LSN, type Lsn, type NodeId, type VolumeId } from '../log/lsn.ts';
import { COPIES } from '../quorum/quorum.ts';
import {
  areDistinct,
  areMembers,
  MAX_ID_CHARS,
  MAX_NAME_CHARS,
  MAX_PAGE,
  readId,
  readTime,
} from './fields.ts';
import { PACKED_PINS } from './packed-rows.ts';
import { nodeFields, placeFields, readClusterNode, readPlace } from './metadata.ts';
import { modeFields, readMode } from './mode-codec.ts';
import { upgradeCluster, upgradeName } from './old-fields.ts';
import { openOldValue } from './old-envelope.ts';
import { readOldRetention } from './old-retention.ts';
import { readOldSettings } from './old-settings.ts';
import { STORED_PURPOSES } from './purpose.ts';
import { readTenant, tenantFields } from './tenant.ts';
import {
  type ComputeNodeEntry,
  type ClusterValue,
  type NameValue,
  REGISTER_FORMAT,
  type RetentionValue,
  type SettingsValue,
  type SkewedPeriod,
} from './values.ts';

const CLUSTER: Format = { what: 'cluster value', tag: 0x10, version: 2 };
const NAME: Format = { what: 'name value', tag: 0x11, version: 3 };
const RETENTION: Format = { what: 'retention value', tag: 0x13, version: 4 };
const SETTINGS: Format = { what: 'volume settings', tag: 0x16, version: 5 };
const SECRET: Format = { what: 'cluster secret', tag: 0x17, version: 1 };
const SKEWED_PERIODS: Format = { what: 'skewed periods', tag: 0x19, version: 1 };
const COMPUTE_NODES: Format = { what: 'compute nodes', tag: 0x18, version: 1 };
/** This format's version must never change: every release reads it to detect that it is too old. */
const LEVEL: Format = { what: 'level', tag: 0x15, version: 1 };

const MAX_ADDRESS_CHARS = 1_024;
/** A longer list is often read, and its writer has checked that the names differ. */
const MAX_CHECKED_PINS = 64;

export function encodeCluster(value: ClusterValue): Uint8Array {
  const { clusterId, nodes, draining, constants, metadata } = value;
  const { lal, leaseTermMs, defaultPgPages } = constants;
  const fields = [clusterId, nodes.map(nodeFields), draining, lal, leaseTermMs, defaultPgPages];
  const { lost = [], returned = [], vacated = [], removed = [] } = value;
  const lists = [
    lost,
    returned.map(({ nodeId, atMicros }) => [nodeId, atMicros]),
    vacated,
    removed.map(nodeFields),
  ];
  return encodeEnvelope(CLUSTER, [...fields, metadata ? placeFields(metadata) : null, ...lists], softCrc32);
}

export function decodeCluster(bytes: Uint8Array): ClusterValue {
  const old = openOldValue(CLUSTER, bytes);
  const fields = new FieldReader(
    CLUSTER.what,
    old ? upgradeCluster(old) : openEnvelope(CLUSTER, bytes, softCrc32),
  );
  const value: ClusterValue = {
    format: REGISTER_FORMAT,
    clusterId: fields.string('cluster id', MAX_ID_CHARS),
    nodes: fields.list('node', readClusterNode),
    draining: fields.list('draining node', readId) as NodeId[],
    constants: {
      lal: fields.int('lal', 1),
      leaseTermMs: fields.int('lease term', 1),
      defaultPgPages: fields.int('default PG pages', 1, MAX_PAGE),
    },
    ...readNodeStates(fields),
  };
  fields.end();
  const nodeIds = value.nodes.map((node) => node.nodeId);
  fields.check(areDistinct(nodeIds), 'duplicate node id');
  fields.check(areDistinct(value.draining), 'duplicate draining node');
  fields.check(
    value.draining.every((node) => nodeIds.includes(node)),
    'a draining node is not in the cluster',
  );
  return value;
}

export function encodeName(value: NameValue): Uint8Array {
  const { name, volume, registerMembers, registerGeneration, move, tenant } = value;
  const fields = [name, volume, registerMembers, registerGeneration];
  const moveFields = move === undefined ? null : [move.generation, move.reservedFor];
  return encodeEnvelope(NAME, [...fields, moveFields, tenant ? tenantFields(tenant) : null], softCrc32);
}

export function decodeName(bytes: Uint8Array): NameValue {
  const old = openOldValue(NAME, bytes);
  const fields = new FieldReader(NAME.what, old ? upgradeName(old) : openEnvelope(NAME, bytes, softCrc32));
  const value: NameValue = {
    format: REGISTER_FORMAT,
    name: fields.string('name', MAX_NAME_CHARS),
    volume: fields.nullable('volume', readId) as VolumeId | null,
    registerMembers: fields.list('register member', readId) as NodeId[],
    registerGeneration: fields.int('register generation', 0),
    ...readMoveAndTenant(fields),
  };
  fields.end();
  fields.check(areMembers(value.registerMembers), `expected ${COPIES} distinct register members`);
  return value;
}

export function encodeRetention(value: RetentionValue): Uint8Array {
  const { volume, floor, windowMs, dropped, pins, expiresAtMicros = null, cloneGroup = '' } = value;
  const fields = [volume, floor, windowMs, dropped, PACKED_PINS.pack(pins), expiresAtMicros, cloneGroup];
  return encodeEnvelope(RETENTION, fields, softCrc32);
}

export function decodeRetention(bytes: Uint8Array): RetentionValue {
  const old = openOldValue(RETENTION, bytes);
  if (old !== null) return readOldRetention(old);
  const fields = new FieldReader(RETENTION.what, openEnvelope(RETENTION, bytes, softCrc32));
  const value: RetentionValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    floor: fields.int('floor', NO_LSN) as Lsn,
    windowMs: fields.int('window', 0),
    dropped: fields.bool('dropped'),
    pins: PACKED_PINS.read(fields),
    ...readExpiryAndGroup(fields),
  };
  fields.end();
  if (value.pins.length <= MAX_CHECKED_PINS)
    fields.check(areDistinct(value.pins.map((pin) => pin.name)), 'duplicate pin name');
  return value;
}

/** Settings that were stored without a purpose become those of a user's volume. */
export function encodeSettings(value: SettingsValue): Uint8Array {
  const {
    volume,
    foreignKeys,
    concurrentTransactions = false,
    maxBytes = null,
    mode,
    purpose = 'user',
  } = value;
  const storedMode = mode === undefined ? null : modeFields(mode);
  const fields = [volume, foreignKeys, concurrentTransactions, maxBytes, storedMode, purpose];
  return encodeEnvelope(SETTINGS, fields, softCrc32);
}

export function decodeSettings(bytes: Uint8Array): SettingsValue {
  const old = openOldValue(SETTINGS, bytes);
  if (old !== null) return readOldSettings(old);
  const fields = new FieldReader(SETTINGS.what, openEnvelope(SETTINGS, bytes, softCrc32));
  const value: SettingsValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    foreignKeys: fields.bool('foreign keys'),
    concurrentTransactions: fields.bool('concurrent transactions'),
    ...readSizeModeAndPurpose(fields),
  };
  fields.end();
  return value;
}

function readSizeModeAndPurpose(fields: FieldReader): Pick<SettingsValue, 'maxBytes' | 'mode' | 'purpose'> {
  const maxBytes = fields.nullable('maximum size', (size, what) =>
    new FieldReader(what, [size]).int('bytes', 1),
  );
  const mode = fields.nullable('mode', readMode);
  const text = fields.string('purpose', MAX_ID_CHARS);
  const purpose = STORED_PURPOSES.find((known) => known === text);
  fields.check(purpose !== undefined, `unknown purpose '${text}'`);
  return { ...(maxBytes !== null && { maxBytes }), ...(mode !== null && { mode }), purpose };
}

export function encodeSkewedPeriods(periods: readonly SkewedPeriod[]): Uint8Array {
  const entries = periods.map(({ afterMicros, beforeMicros }) => [afterMicros, beforeMicros]);
  return encodeEnvelope(SKEWED_PERIODS, [entries], softCrc32);
}

export function decodeSkewedPeriods(bytes: Uint8Array): readonly SkewedPeriod[] {
  const fields = new FieldReader(SKEWED_PERIODS.what, openEnvelope(SKEWED_PERIODS, bytes, softCrc32));
  const periods = fields.list('period', (element, what) => {
    const ends = new FieldReader(what, element);
    const period = { afterMicros: ends.int('start', 0), beforeMicros: ends.int('end', 0) };
    ends.end();
    return period;
  });
  fields.end();
  return periods;
}

/** Encodes the secret that the cluster's compute nodes share. */
export function encodeSecret(secret: string): Uint8Array {
  return encodeEnvelope(SECRET, [secret], softCrc32);
}

export function decodeSecret(bytes: Uint8Array): string {
  const fields = new FieldReader(SECRET.what, openEnvelope(SECRET, bytes, softCrc32));
  const secret = fields.string('secret', MAX_ID_CHARS);
  fields.end();
  return secret;
}

export function encodeComputeNodes(nodes: readonly ComputeNodeEntry[]): Uint8Array {
  const entries = nodes.map(({ incarnation, url, label, seenAtMicros }) => [
    incarnation,
    url,
    label,
    seenAtMicros,
  ]);
  return encodeEnvelope(COMPUTE_NODES, [entries], softCrc32);
}

export function decodeComputeNodes(bytes: Uint8Array): readonly ComputeNodeEntry[] {
  const fields = new FieldReader(COMPUTE_NODES.what, openEnvelope(COMPUTE_NODES, bytes, softCrc32));
  const nodes = fields.list('compute node', readComputeNode);
  fields.end();
  return nodes;
}

function readComputeNode(element: unknown, what: string): ComputeNodeEntry {
  const fields = new FieldReader(what, element);
  const node: ComputeNodeEntry = {
    incarnation: fields.string('life', MAX_ADDRESS_CHARS),
    url: fields.string('URL', MAX_ADDRESS_CHARS, 0),
    label: fields.nullable('label', readId),
    seenAtMicros: fields.int('time', 0),
  };
  fields.end();
  return node;
}

/** Encodes the cluster's compatibility level. */
export function encodeLevel(level: number): Uint8Array {
  return encodeEnvelope(LEVEL, [level], softCrc32);
}

export function decodeLevel(bytes: Uint8Array): number {
  const fields = new FieldReader(LEVEL.what, openEnvelope(LEVEL, bytes, softCrc32));
  const level = fields.int('level', 1);
  fields.end();
  return level;
}

function readNodeStates(fields: FieldReader): Partial<ClusterValue> {
  const metadata = fields.nullable('metadata', readPlace);
  const lost = fields.list('lost node', readId) as NodeId[];
  const returned = fields.list('returned node', (element, what) => {
    const entry = new FieldReader(what, element);
    return { nodeId: entry.string('id', MAX_ID_CHARS) as NodeId, atMicros: entry.int('time', 0) };
  });
  const vacated = fields.list('vacated node', readId) as NodeId[];
  const removed = fields.list('removed node', readClusterNode);
  const lists = Object.entries({ lost, returned, vacated, removed }).filter(([, list]) => list.length > 0);
  return { ...(metadata && { metadata }), ...Object.fromEntries(lists) };
}

function readMove(element: unknown, what: string): NonNullable<NameValue['move']> {
  const fields = new FieldReader(what, element);
  return {
    generation: fields.int('generation', 0),
    reservedFor: fields.nullable('reserved for', readId) as VolumeId | null,
  };
}

function readMoveAndTenant(fields: FieldReader): Pick<NameValue, 'move' | 'tenant'> {
  const move = fields.nullable('move', readMove);
  const tenant = fields.nullable('tenant', readTenant);
  return { ...(move && { move }), ...(tenant && { tenant }) };
}

function readExpiryAndGroup(fields: FieldReader): Pick<RetentionValue, 'expiresAtMicros' | 'cloneGroup'> {
  const expiresAtMicros = fields.nullable('expiry', readTime);
  const cloneGroup = fields.string('clone group', MAX_ID_CHARS, 0) as VolumeId;
  return { ...(expiresAtMicros !== null && { expiresAtMicros }), ...(cloneGroup !== '' && { cloneGroup }) };
}
