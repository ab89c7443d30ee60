/** What the status shows of the cluster's protections. */
import type { Protections, RecordedBackup } from '../../../src/register/protections.ts';

export interface ProtectionsReport {
  readonly requiresTokens: boolean;
  readonly backup: Pick<RecordedBackup, 'url' | 'keepMs' | 'volumes'> | null;
  readonly isEncrypted: boolean;
}

export function protectionsReport({ tokens, backup, isEncrypted }: Protections): ProtectionsReport {
  const shown = backup && { url: backup.url, keepMs: backup.keepMs, volumes: backup.volumes };
  return { requiresTokens: tokens !== null, backup: shown, isEncrypted };
}
