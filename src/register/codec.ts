/**
 * Encodes register values as arrays of fields, in the order of values.ts, inside the envelope of
 * base/envelope.ts. Manifests are in manifest-codec.ts.
 *
 * Invariants
 * 1. Encoding is deterministic: equal values give equal bytes. Acceptors compare bytes to distinguish a
 *    repeated accept from a conflicting one.
 * 2. Decoding checks every field. It throws only CORRUPT or WRONG_FORMAT.
 */
import { softCrc32 } from '../base/crc32.ts';
import { type Format, openEnvelope, encodeEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import { NO_LSN, type Lsn, type NodeId, type VolumeId } from '../log/lsn.ts';
import type { ReadPoint } from '../log/run.ts';
import { COPIES } from '../quorum/quorum.ts';
import {
  areDistinct,
  areMembers,
  MAX_ID_CHARS,
  MAX_NAME_CHARS,
  MAX_PAGE,
  readId,
  readPointFields,
} from './fields.ts';
import { PACKED_PINS } from './packed-rows.ts';
import { nodeFields, placeFields, readClusterNode, readPlace } from './metadata.ts';
import { MODE_KINDS, type ModeKind, type VolumeMode } from './mode.ts';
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

const CLUSTER: Format = { what: 'cluster value', tag: 0x10, version: REGISTER_FORMAT };
/** From level 10 on. It is written only with one of the optional fields. */
const CLUSTER_V2: Format = { ...CLUSTER, version: 2 };
const NAME: Format = { what: 'name value', tag: 0x11, version: REGISTER_FORMAT };
/** From level 5 on. It is written only for a name that a deployment has reserved or moved. */
const NAME_V2: Format = { ...NAME, version: 2 };
/** From level 8 on. It is written only for a name that stores its tenant. */
const NAME_V3: Format = { ...NAME, version: 3 };
const RETENTION: Format = { what: 'retention value', tag: 0x13, version: REGISTER_FORMAT };
/** From level 6 on. It is written only for a volume that has an expiry. */
const RETENTION_V2: Format = { ...RETENTION, version: 2 };
/** From level 8 on. It is written only for a clone that has a group. */
const RETENTION_V3: Format = { ...RETENTION, version: 3 };
/** From level 11 on. It is written only for a volume that has had many pins. */
const RETENTION_V4: Format = { ...RETENTION, version: 4 };
const SETTINGS: Format = { what: 'volume settings', tag: 0x16, version: REGISTER_FORMAT };
/** From level 5 on. It is written only while its third field is true. */
const SETTINGS_V2: Format = { ...SETTINGS, version: 2 };
/** From level 5 on. It is written only for a volume that has a mode. */
const SETTINGS_V3: Format = { ...SETTINGS, version: 3 };
/** From level 6 on. It is written only for a volume that has a maximum size. */
const SETTINGS_V4: Format = { ...SETTINGS, version: 4 };
/** From level 8 on. It is written for every volume that was created at that level. */
const SETTINGS_V5: Format = { ...SETTINGS, version: 5 };
const SECRET: Format = { what: 'cluster secret', tag: 0x17, version: REGISTER_FORMAT };
const SKEWED_PERIODS: Format = { what: 'skewed periods', tag: 0x19, version: REGISTER_FORMAT };
const COMPUTE_NODES: Format = { what: 'compute nodes', tag: 0x18, version: REGISTER_FORMAT };
/** This format's version must never change: every release reads it to detect that it is too old. */
const LEVEL: Format = { what: 'level', tag: 0x15, version: 1 };

const MAX_ADDRESS_CHARS = 1_024;
const MAX_MODE_CHARS = 1_000_000;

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
  if (metadata === undefined && lists.every((list) => list.length === 0))
    return encodeEnvelope(CLUSTER, fields, softCrc32);
  return encodeEnvelope(
    CLUSTER_V2,
    [...fields, metadata ? placeFields(metadata) : null, ...lists],
    softCrc32,
  );
}

export function decodeCluster(bytes: Uint8Array): ClusterValue {
  const format = bytes[0] === CLUSTER_V2.version ? CLUSTER_V2 : CLUSTER;
  const fields = new FieldReader(format.what, openEnvelope(format, bytes, softCrc32));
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
    ...(format === CLUSTER_V2 ? readNodeStates(fields) : {}),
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
  if (tenant !== undefined) {
    const moveFields = move === undefined ? null : [move.generation, move.reservedFor];
    return encodeEnvelope(NAME_V3, [...fields, moveFields, tenantFields(tenant)], softCrc32);
  }
  if (move === undefined) return encodeEnvelope(NAME, fields, softCrc32);
  return encodeEnvelope(NAME_V2, [...fields, move.generation, move.reservedFor], softCrc32);
}

/** Returns true if the encoded value of a name stores a tenant. */
export function hasTenant(bytes: Uint8Array): boolean {
  return bytes[0] === NAME_V3.version;
}

export function decodeName(bytes: Uint8Array): NameValue {
  const format = [NAME_V2, NAME_V3].find(({ version }) => version === bytes[0]) ?? NAME;
  const fields = new FieldReader(format.what, openEnvelope(format, bytes, softCrc32));
  const value: NameValue = {
    format: REGISTER_FORMAT,
    name: fields.string('name', MAX_NAME_CHARS),
    volume: fields.nullable('volume', readId) as VolumeId | null,
    registerMembers: fields.list('register member', readId) as NodeId[],
    registerGeneration: fields.int('register generation', 0),
    ...(format === NAME_V2 ? { move: readMove(fields) } : {}),
    ...(format === NAME_V3 ? readMoveAndTenant(fields) : {}),
  };
  fields.end();
  fields.check(areMembers(value.registerMembers), `expected ${COPIES} distinct register members`);
  return value;
}

export function encodeRetention(value: RetentionValue): Uint8Array {
  const pins = value.isPacked
    ? PACKED_PINS.pack(value.pins)
    : value.pins.map(({ name, point }) => [name, point.volume, point.run, point.lsn]);
  const fields = [value.volume, value.floor, value.windowMs, value.dropped, pins];
  if (value.isPacked)
    return encodeEnvelope(
      RETENTION_V4,
      [...fields, value.expiresAtMicros ?? null, value.cloneGroup ?? ''],
      softCrc32,
    );
  if (value.cloneGroup !== undefined)
    return encodeEnvelope(
      RETENTION_V3,
      [...fields, value.expiresAtMicros ?? null, value.cloneGroup],
      softCrc32,
    );
  if (value.expiresAtMicros === undefined) return encodeEnvelope(RETENTION, fields, softCrc32);
  return encodeEnvelope(RETENTION_V2, [...fields, value.expiresAtMicros], softCrc32);
}

export function decodeRetention(bytes: Uint8Array): RetentionValue {
  const format =
    [RETENTION_V2, RETENTION_V3, RETENTION_V4].find(({ version }) => version === bytes[0]) ?? RETENTION;
  const fields = new FieldReader(format.what, openEnvelope(format, bytes, softCrc32));
  const value: RetentionValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    floor: fields.int('floor', NO_LSN) as Lsn,
    windowMs: fields.int('window', 0),
    dropped: fields.bool('dropped'),
    pins: format === RETENTION_V4 ? PACKED_PINS.read(fields) : fields.list('pin', readPin),
    ...(format === RETENTION_V2 ? { expiresAtMicros: fields.int('expiry', 0) } : {}),
    ...(format === RETENTION_V3 ? readExpiryAndGroup(fields, 1) : {}),
    ...(format === RETENTION_V4 ? { ...readExpiryAndGroup(fields, 0), isPacked: true } : {}),
  };
  fields.end();
  // A packed value is long and often read, and its writer has checked the names.
  if (!value.isPacked) fields.check(areDistinct(value.pins.map((pin) => pin.name)), 'duplicate pin name');
  return value;
}

export function encodeSettings(value: SettingsValue): Uint8Array {
  const { volume, foreignKeys, concurrentTransactions = false, maxBytes = null, mode, purpose } = value;
  const first = [volume, foreignKeys, concurrentTransactions];
  if (maxBytes !== null || purpose !== undefined) {
    const fields = [...first, maxBytes, mode === undefined ? null : modeFields(mode)];
    if (purpose === undefined) return encodeEnvelope(SETTINGS_V4, fields, softCrc32);
    return encodeEnvelope(SETTINGS_V5, [...fields, purpose], softCrc32);
  }
  if (mode !== undefined) return encodeEnvelope(SETTINGS_V3, [...first, ...modeFields(mode)], softCrc32);
  if (concurrentTransactions) return encodeEnvelope(SETTINGS_V2, [volume, foreignKeys, true], softCrc32);
  return encodeEnvelope(SETTINGS, [volume, foreignKeys], softCrc32);
}

export function decodeSettings(bytes: Uint8Array): SettingsValue {
  const format =
    [SETTINGS_V2, SETTINGS_V3, SETTINGS_V4, SETTINGS_V5].find(({ version }) => version === bytes[0]) ??
    SETTINGS;
  const fields = new FieldReader(format.what, openEnvelope(format, bytes, softCrc32));
  const value: SettingsValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    foreignKeys: fields.bool('foreign keys'),
    ...(format === SETTINGS ? {} : { concurrentTransactions: fields.bool('concurrent transactions') }),
    ...(format === SETTINGS_V3 ? { mode: readMode(fields) } : {}),
    ...(format === SETTINGS_V4 ? readSizeAndMode(fields) : {}),
    ...(format === SETTINGS_V5 ? readSizeModeAndPurpose(fields) : {}),
  };
  fields.end();
  return value;
}

function modeFields({ id, kind, manager, features }: VolumeMode): unknown[] {
  return [id, kind, manager && [manager.role, manager.nextStep], JSON.stringify(features)];
}

function readSizeAndMode(fields: FieldReader): Pick<SettingsValue, 'maxBytes' | 'mode'> {
  const maxBytes = fields.int('maximum size', 1);
  const mode = fields.nullable('mode', (element, what) => readMode(new FieldReader(what, element)));
  return mode === null ? { maxBytes } : { maxBytes, mode };
}

function readSizeModeAndPurpose(fields: FieldReader): Pick<SettingsValue, 'maxBytes' | 'mode' | 'purpose'> {
  const maxBytes = fields.nullable('maximum size', (size, what) =>
    new FieldReader(what, [size]).int('bytes', 1),
  );
  const mode = fields.nullable('mode', (element, what) => readMode(new FieldReader(what, element)));
  const text = fields.string('purpose', MAX_ID_CHARS);
  const purpose = STORED_PURPOSES.find((known) => known === text);
  fields.check(purpose !== undefined, `unknown purpose '${text}'`);
  return { ...(maxBytes !== null && { maxBytes }), ...(mode !== null && { mode }), purpose };
}

function readMode(fields: FieldReader): VolumeMode {
  const id = fields.string('mode id', MAX_ID_CHARS);
  const kind = fields.string('mode', MAX_ID_CHARS) as ModeKind;
  fields.check(MODE_KINDS.includes(kind), `unknown mode '${kind}'`);
  const manager = fields.nullable('manager', (element, what) => {
    const texts = new FieldReader(what, element);
    return {
      role: texts.string('role', MAX_MODE_CHARS),
      nextStep: texts.string('next step', MAX_MODE_CHARS),
    };
  });
  const json = fields.string('features', MAX_MODE_CHARS);
  let features: unknown = null;
  try {
    features = JSON.parse(json);
  } catch {
    // The check below reports it.
  }
  fields.check(typeof features === 'object' && features !== null, 'the features are not a JSON object');
  return { id, kind, manager, features: features as VolumeMode['features'] };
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

function readMove(fields: FieldReader): NonNullable<NameValue['move']> {
  return {
    generation: fields.int('generation', 0),
    reservedFor: fields.nullable('reserved for', readId) as VolumeId | null,
  };
}

function readMoveAndTenant(fields: FieldReader): Pick<NameValue, 'move' | 'tenant'> {
  const move = fields.nullable('move', (element, what) => readMove(new FieldReader(what, element)));
  const tenant = fields.nullable('tenant', readTenant);
  return { ...(move && { move }), ...(tenant && { tenant }) };
}

function readExpiryAndGroup(
  fields: FieldReader,
  minGroupChars: number,
): Pick<RetentionValue, 'expiresAtMicros' | 'cloneGroup'> {
  const expiresAtMicros = fields.nullable('expiry', (time, what) =>
    new FieldReader(what, [time]).int('time', 0),
  );
  const cloneGroup = fields.string('clone group', MAX_ID_CHARS, minGroupChars) as VolumeId;
  return { ...(expiresAtMicros !== null && { expiresAtMicros }), ...(cloneGroup !== '' && { cloneGroup }) };
}

function readPin(element: unknown, what: string): { readonly name: string; readonly point: ReadPoint } {
  const fields = new FieldReader(what, element);
  const name = fields.string('name', MAX_NAME_CHARS);
  const point = readPointFields(fields);
  fields.end();
  return { name, point };
}
