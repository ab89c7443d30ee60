/**
 * A tenant record says that a volume has its backup's name, and for which tenant. Any compute node may store one, so a
 * revocation, a block or a drop waits neither for a primary nor for an upload. Labels carry a second copy.
 */
import { sortable } from '../../../../src/backup/piece.ts';
import type { Tenant } from '../../../../src/register/tenant.ts';

export interface VersionedTenant {
  /** The version of the name's register, which orders a tenant's states within one cluster. */
  readonly version: number;
  readonly state: Tenant;
}

export interface TenantRecord extends VersionedTenant {
  readonly clusterId: string;
  readonly atMicros: number;
  readonly isDropped: boolean;
  /** Present for a masked volume, whose predecessor must not stand in for it before its first upload. */
  readonly isMasked?: true;
  /** When the volume got the tenant. It is present once the rest of the backup has expired. */
  readonly begunAtMicros?: number;
}

export const RECORD_NAME = /^[01]_\d{16}_[0-9a-f]+$/;

/** Sorts a drop after all other records. */
export function recordStem({ isDropped, version }: Pick<TenantRecord, 'isDropped' | 'version'>): string {
  return `${Number(isDropped)}_${sortable(version)}`;
}
