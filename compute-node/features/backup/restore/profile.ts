/** Decides what a restored volume gets besides its pages and settings, and names what it does not get. */
import { type Tenant, tenantOf, withRevocationsOf } from '../../../../src/register/tenant.ts';
import type { Ancestry } from '../../../timelines/origin.ts';
import { type Holder, isSameTenant, livingHolders } from './holders.ts';
import { precedes } from '../../../../src/backup/choose-cluster.ts';

export interface VolumeProfile {
  /** Null gives the volume a tenant of its own. */
  readonly tenant: Tenant | null;
  readonly windowMs?: number | undefined;
  readonly origin: Partial<Ancestry>;
}

export interface Profiled {
  readonly profile: VolumeProfile;
  /** Sentences about what does not come back. */
  readonly losses: readonly string[];
}

const NO_TENANT =
  'the backup is from before release 0.7.0 or level 9, so it lacks bound tokens, blocks, protection, the history window, the link to a template and, after a reset or deployment, the id';

const UNKNOWN_BLOCK = 'The backup does not show whether this volume was blocked';

/** A copy is another tenant, so none of the original's tokens opens it. */
export function profileOfCopy({ label, archive }: Holder): Profiled {
  const copyOf = label?.ancestry?.first ?? archive.place.volume;
  return { profile: { tenant: null, origin: { copyOf } }, losses: [] };
}

/** Returns the backup with the newest state of the chosen one's tenant, or null if that tenant was dropped. */
export function presentOf(chosen: Holder, all: readonly Holder[]): Holder | null {
  const living = livingHolders(all).filter(
    (holder) => isSameTenant(chosen, holder) && (!chosen.isCurrent || holder.clusterId === chosen.clusterId),
  );
  return living.includes(chosen) ? chosen : (living[0] ?? null);
}

/** The tenant is always the newest one, whichever point in time is restored. */
export function profileOfRecovery(chosen: Holder, all: readonly Holder[]): Profiled {
  const present = presentOf(chosen, all);
  const label = present?.label ?? chosen.label;
  // The snapshots from before a reset are in the backup of the replaced volume.
  const own = all.filter((holder) => !holder.isDrill && isSameTenant(holder, present ?? chosen));
  const snapshots = [
    ...new Set(own.flatMap((holder) => holder.label?.snapshots ?? []).map(({ name }) => name)),
  ];
  const losses = [
    snapshots.length > 0 &&
      `snapshots stay in the backup, and can be restored as volumes: ${snapshots.join(', ')}`,
    label?.hasExpiry === true && 'the expiry is not restored',
    label?.isManaged === true && 'the deployment or the link to another region is not restored',
  ].filter((loss) => loss !== false);
  const { adoptedAtMicros: _, ...origin }: Ancestry = chosen.label?.ancestry ?? {
    first: chosen.archive.place.volume,
  };
  const withTenant = (tenant: Tenant | null, ...more: string[]): Profiled => ({
    profile: { tenant, windowMs: label?.windowMs, origin },
    losses: [...more, ...losses],
  });
  if (present === null) return withTenant(null, 'the id, bound tokens and blocks ended with the drop');
  const state = present.tenant?.state ?? tenantOf({ volume: present.tenantId });
  const withoutTokens = (why: string, isBlockUnknown = false): Profiled =>
    withTenant(
      { ...state, tokens: null, ...(isBlockUnknown && { blockReads: true, blockReason: UNKNOWN_BLOCK }) },
      `bound tokens are not restored${isBlockUnknown ? ', and the volume is blocked until you run `tidemark unblock`' : ''}, because ${why}`,
    );
  if (present.hasDamagedRecord) return withoutTokens('the newest tenant record is damaged', true);
  if (present.shared !== undefined) {
    const isDisputed = own.some(
      ({ tenant }) =>
        (tenant?.state.blockReads && !state.blockReads) || (tenant?.state.blockWrites && !state.blockWrites),
    );
    return withoutTokens(
      'a copy of the cluster has used the store too; --from-cluster chooses one',
      isDisputed,
    );
  }
  if (present.tenant === null) return withTenant(state, NO_TENANT);
  if (state.tokens?.isGlobal === true) return withoutTokens('another region may have revoked them');
  // Release 0.7.0 stored a drop without the revocations before it.
  const hasLostRevocations = ({ history, tenant }: Holder): boolean =>
    history.isDropped &&
    tenant?.state.tokens === null &&
    history.writtenAtMicros > present.history.begunAtMicros &&
    precedes(history, present.history);
  if (state.tokens !== null && own.some(hasLostRevocations))
    return withoutTokens('another cluster has dropped the volume, and may have revoked them');
  return withTenant(own.reduce((tenant, other) => withRevocationsOf(other.tenant?.state, tenant), state));
}
