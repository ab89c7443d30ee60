/**
 * Decides what the start of a compute node makes of the cluster's protections (src/register/protections.ts).
 *
 * Invariants
 * 1. The record gets weaker only in what the operator has overridden.
 * 2. A node that lacks a recorded protection takes it from the record, or does not start.
 * 3. A cluster that may be a copy uses the recorded store only if the operator says so.
 */
import { isDeepStrictEqual } from 'node:util';
import { matchesVolume } from '../../../src/access/roles.ts';
import { DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../src/backup/limits.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type {
  Home,
  ProtectionName,
  Protections,
  RecordedBackup,
  RequiredTokens,
} from '../../../src/register/protections.ts';

/** What the cluster is to the one that wrote the record. A cluster that is `elsewhere` was either moved or copied. */
export type Kinship = 'same' | 'copy' | 'elsewhere';

export interface OwnTokens extends RequiredTokens {
  /** False if the node has only the administrator token, which has no claims. */
  readonly areSigned: boolean;
}

export interface OwnSettings {
  /** Null if the node checks no tokens, and undefined if it serves no clients. */
  readonly tokens: OwnTokens | null | undefined;
  /** What is undefined comes from the record. */
  readonly backup: Partial<Pick<RecordedBackup, 'url' | 'keepMs' | 'volumes'>>;
  readonly hasMasterKey: boolean;
  readonly overridden: readonly ProtectionName[];
  readonly home: Home;
  readonly kinshipTo: (recorded: Home) => Kinship;
}

export interface Decision {
  readonly record: Protections;
  /** The backup that the node uploads to. A copy has none, although its record has one. */
  readonly backup: RecordedBackup | null;
}

export const TO_END_BACKUP = 'start once with --override-protection backup and without --backup';

/** Throws BAD_REQUEST or WRONG_KEY if the node must not start. */
export function decide(recorded: Protections, own: OwnSettings): Decision {
  const tokens = tokensOf(own.overridden.includes('tokens') ? null : recorded.tokens, own.tokens);
  const isEncrypted = recorded.isEncrypted && !own.overridden.includes('encryption');
  const isLeftToOriginal =
    recorded.backup !== null &&
    own.backup.url === undefined &&
    !own.overridden.includes('backup') &&
    own.kinshipTo(recorded.backup.home) === 'copy';
  if (isLeftToOriginal) return { record: { tokens, backup: recorded.backup, isEncrypted }, backup: null };
  const backup = backupOf(recorded.backup, own);
  if (backup !== null && isEncrypted && !own.hasMasterKey) throw noMasterKey();
  return { record: { tokens, backup, isEncrypted }, backup };
}

/** Returns what the record requires of a node with these settings. Throws BAD_REQUEST if the node falls short. */
export function tokensOf(recorded: RequiredTokens | null, own: OwnSettings['tokens']): RequiredTokens | null {
  if (own === undefined || (own === null && recorded === null)) return recorded;
  if (own === null) {
    throw refused(
      'the cluster requires tokens, but this compute node has no setting with which to check them',
      'Set --auth-token, --auth-keys or --token-signing-key; a new key will do. To open the cluster to everyone, start once with --override-protection tokens.',
    );
  }
  if (!own.areSigned) return recorded ?? { audience: '', issuer: '' };
  for (const claim of ['audience', 'issuer'] as const) {
    if (own[claim] !== '' || !recorded?.[claim]) continue;
    throw refused(
      `the cluster checks the ${claim} of tokens, but this compute node has no --auth-${claim}`,
      `Set --auth-${claim} ${recorded[claim]}. To end that check, start once with --override-protection tokens.`,
    );
  }
  return { audience: own.audience, issuer: own.issuer };
}

/** Decides as for a node that has no settings for the backup, and leaves the record as it is. */
export function follow(record: Protections, own: OwnSettings): Decision {
  const tokens = own.tokens === null ? null : undefined;
  return { record, backup: decide(record, { ...own, tokens, backup: {}, overridden: [] }).backup };
}

export function isSameBackup(a: RecordedBackup | null, b: RecordedBackup | null): boolean {
  return a?.url === b?.url && a?.keepMs === b?.keepMs && isDeepStrictEqual(a?.volumes, b?.volumes);
}

/** Says what the operator of a copy must do, or returns null. */
export function copyText({ record, backup }: Decision): string | null {
  if (record.backup === null || backup !== null) return null;
  const { url } = record.backup;
  return `this cluster has no backup, because it is a copy of the one that backs up to ${url}. Give it another --backup, or ${TO_END_BACKUP}. If it replaces that cluster, start once with --override-protection backup --backup ${url}.`;
}

export function noMasterKey(): TidemarkError {
  return new TidemarkError(
    'WRONG_KEY',
    'the cluster or its backup is encrypted, but this compute node has no master key for the backup',
    {
      nextStep: `Provide it with --encryption-key-file or TIDEMARK_ENCRYPTION_KEY_FILE. To end the backup, ${TO_END_BACKUP}.`,
    },
  );
}

function backupOf(recorded: RecordedBackup | null, own: OwnSettings): RecordedBackup | null {
  const isOverridden = own.overridden.includes('backup');
  const { url = isOverridden ? undefined : recorded?.url, keepMs, volumes } = own.backup;
  if (url === undefined) {
    if (recorded === null || (keepMs === undefined && volumes === undefined)) return null;
    throw refused(
      'the days or the volumes of the backup are set, but --override-protection backup without --backup would end it',
      `To change them, add --backup ${recorded.url}. To end the backup, unset --backup-days and --backup-volumes.`,
    );
  }
  const backup: RecordedBackup = {
    url,
    keepMs: keepMs ?? recorded?.keepMs ?? DEFAULT_BACKUP_LIMITS.keepMs,
    volumes: volumes ?? recorded?.volumes ?? ['*'],
    isEncrypted: own.hasMasterKey,
    isUsed: false,
    home: own.home,
  };
  if (recorded === null || isOverridden) return backup;
  const isAtHome = own.kinshipTo(recorded.home) === 'same';
  // A copy may have a store of its own, and a store that never worked may be corrected.
  if (url !== recorded.url && !(isAtHome && recorded.isUsed)) return backup;
  if (!isAtHome) throw movedOrCopied(recorded);
  refuseIfWeaker(backup, recorded);
  return { ...backup, isUsed: recorded.isUsed };
}

function refuseIfWeaker(
  { url, keepMs, volumes, isEncrypted }: RecordedBackup,
  recorded: RecordedBackup,
): void {
  const weaker = (what: string, flag: string): TidemarkError =>
    refused(
      what,
      `Omit ${flag} to use the cluster's. To change it for the whole cluster, start once with --override-protection backup and --backup ${url}.`,
    );
  if (url !== recorded.url)
    throw weaker(`the cluster backs up to ${recorded.url}, and not to ${url}`, '--backup');
  if (keepMs < recorded.keepMs) {
    const what = `the cluster keeps its backup for ${recorded.keepMs / DAY_MS} days, and ${keepMs / DAY_MS} days would delete the older part`;
    throw weaker(what, '--backup-days');
  }
  const leftOut = recorded.volumes.filter((each) => !volumes.some((pattern) => matchesVolume(pattern, each)));
  if (leftOut.length > 0) {
    const what = `the cluster backs up the volumes ${leftOut.join()}, which ${volumes.join()} does not cover`;
    throw weaker(what, '--backup-volumes');
  }
  if (recorded.isEncrypted && !isEncrypted) throw noMasterKey();
}

function movedOrCopied({ url, home }: RecordedBackup): TidemarkError {
  const former = [home.clusterName, ...home.addresses.slice(0, 1)].filter((text) => text !== '').join(' at ');
  return refused(
    `this cluster was moved, renamed or copied since it ran as ${former}, and only the original may back up to ${url}`,
    `If it is the original, start once with --override-protection backup --backup ${url}. If it is a copy, give it another --backup, or ${TO_END_BACKUP}.`,
  );
}

function refused(message: string, nextStep: string): TidemarkError {
  return badRequest(message, { nextStep });
}
