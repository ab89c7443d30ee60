/**
 * The register in which a cluster records what protects it: tokens, a backup and encryption. It holds no secret.
 * compute-node/features/protections has the rules by which it changes.
 */
import { softCrc32 } from '../base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../base/envelope.ts';
import { badRequest } from '../base/errors.ts';
import { FieldReader } from '../base/field-reader.ts';

export const PROTECTIONS_KEY = 'retention/protections';
const FORMAT: Format = { what: 'protections', tag: 0x1c, version: 1 };
/** The number of the last override of tokens. Earlier releases never read it. */
export const LAST_OVERRIDE_KEY = 'retention/token-override';
const LAST_OVERRIDE: Format = { what: 'last override', tag: 0x32, version: 1 };
const MAX_TEXT_CHARS = 65_536;

const PROTECTION_NAMES = ['tokens', 'backup', 'encryption'] as const;
export type ProtectionName = (typeof PROTECTION_NAMES)[number];
/** Overrides of tokens are numbered, so that each acts once. The bare name is the first. */
export type Override = ProtectionName | `tokens:${number}`;
const NUMBERED = /^tokens:([1-9]\d{0,8})$/;

/** The claims that signed tokens must have. An empty one is not checked. */
export interface RequiredTokens {
  readonly audience: string;
  readonly issuer: string;
}

/** Where a cluster's disks are in use. A copy has the same record, but another home. */
export interface Home {
  /** Empty if the cluster has no name. */
  readonly clusterName: string;
  /** The machine of a local cluster, and otherwise empty. */
  readonly hostName: string;
  /** The addresses of the storage nodes. A local cluster has none, because its ports pass to other directories. */
  readonly addresses: readonly string[];
}

export interface RecordedBackup {
  readonly url: string;
  readonly keepMs: number;
  /** Names and patterns. */
  readonly volumes: readonly string[];
  readonly isEncrypted: boolean;
  /** True once the store has been seen with objects. */
  readonly isUsed: boolean;
  /** Only the cluster that is here may write to the store. */
  readonly home: Home;
}

export interface Protections {
  readonly tokens: RequiredTokens | null;
  readonly backup: RecordedBackup | null;
  /** True once all storage nodes have encrypted their data. */
  readonly isEncrypted: boolean;
}

export const UNPROTECTED: Protections = { tokens: null, backup: null, isEncrypted: false };

/** Parses the value of `--override-protection`. Throws BAD_REQUEST. */
export function parseOverrides(list: string): readonly Override[] {
  return list.split(',').map((given) => {
    const text = given.trim();
    if (NUMBERED.test(text) || PROTECTION_NAMES.some((known) => known === text)) return text as Override;
    throw badRequest(`"${given}" is not a protection`, {
      nextStep: `Use one or more of ${PROTECTION_NAMES.join(', ')}, separated by commas.`,
    });
  });
}

export function protectionOf(override: Override): ProtectionName {
  return NUMBERED.test(override) ? 'tokens' : (override as ProtectionName);
}

/** Returns 0 if none of them overrides tokens. */
export function tokenOverrideIn(overrides: readonly Override[]): number {
  const numbers = overrides.map((one) => (one === 'tokens' ? 1 : Number(NUMBERED.exec(one)?.[1] ?? 0)));
  return Math.max(0, ...numbers);
}

export function encodeLastOverride(number: number): Uint8Array {
  return encodeEnvelope(LAST_OVERRIDE, [number], softCrc32);
}

/** Throws CORRUPT or WRONG_FORMAT. */
export function decodeLastOverride(bytes: Uint8Array | null): number {
  if (bytes === null) return 0;
  const fields = new FieldReader(LAST_OVERRIDE.what, openEnvelope(LAST_OVERRIDE, bytes, softCrc32));
  const number = fields.int('number', 1);
  fields.end();
  return number;
}

export function encodeProtections({ tokens, backup, isEncrypted }: Protections): Uint8Array {
  const tokenFields = tokens && [tokens.audience, tokens.issuer];
  const backupFields = backup && [
    ...[backup.url, backup.keepMs, backup.volumes.join(), backup.isEncrypted, backup.isUsed],
    ...[backup.home.clusterName, backup.home.hostName, backup.home.addresses.join()],
  ];
  return encodeEnvelope(FORMAT, [tokenFields, backupFields, isEncrypted], softCrc32);
}

/** Throws CORRUPT or WRONG_FORMAT. */
export function decodeProtections(bytes: Uint8Array | null): Protections {
  if (bytes === null) return UNPROTECTED;
  const fields = new FieldReader(FORMAT.what, openEnvelope(FORMAT, bytes, softCrc32));
  const protections = {
    tokens: fields.nullable('tokens', readTokens),
    backup: fields.nullable('backup', readBackup),
    isEncrypted: fields.bool('encryption'),
  };
  fields.end();
  return protections;
}

function readTokens(value: unknown, what: string): RequiredTokens {
  const fields = new FieldReader(what, value);
  const tokens = { audience: readText(fields, 'audience'), issuer: readText(fields, 'issuer') };
  fields.end();
  return tokens;
}

function readBackup(value: unknown, what: string): RecordedBackup {
  const fields = new FieldReader(what, value);
  const backup = {
    url: readText(fields, 'store'),
    keepMs: fields.int('retention period', 1),
    volumes: readList(fields, 'volumes'),
    isEncrypted: fields.bool('encryption'),
    isUsed: fields.bool('use'),
    home: {
      clusterName: readText(fields, 'cluster name'),
      hostName: readText(fields, 'host name'),
      addresses: readList(fields, 'addresses'),
    },
  };
  fields.end();
  return backup;
}

function readText(fields: FieldReader, name: string): string {
  return fields.string(name, MAX_TEXT_CHARS, 0);
}

function readList(fields: FieldReader, name: string): readonly string[] {
  const text = readText(fields, name);
  return text === '' ? [] : text.split(',');
}
