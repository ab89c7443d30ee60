/** Says where a tenant's tokens and blocks are decided. A cluster decides alone, unless a feature shares them with others. */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { type Tenant, tenantOf } from '../../../src/register/tenant.ts';
import type { NamedVolume } from '../../../src/register/values.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';

export interface TokensInForce {
  /** The tenant's id in this region. */
  readonly id: VolumeId;
  readonly tokens: Tenant['tokens'];
  /** True if this region's cache of tenants may not show the next revocation. */
  readonly isGlobal: boolean;
}

export interface TenantAuthority {
  /** Works like `Tenants.change`, but may reject with WRONG_MODE. `what` continues "the volume cannot". */
  change(name: string, what: string, change: (tenant: Tenant) => Tenant | null): Promise<Tenant>;
  /** The result includes every revocation before the call. */
  tokensInForce(named: NamedVolume): Promise<TokensInForce>;
}

export function ownAuthority(directory: Pick<VolumeDirectory, 'tenants'>): TenantAuthority {
  return {
    change: (name, _what, change) => directory.tenants.change(name, change),
    tokensInForce: async (named) => {
      const tokens = await storedTokens({ directory }, named);
      return { id: tenantOf(named).id, tokens, isGlobal: tokens?.isGlobal === true };
    },
  };
}

export async function storedTokens(
  { directory }: { readonly directory: Pick<VolumeDirectory, 'tenants'> },
  named: NamedVolume,
): Promise<Tenant['tokens']> {
  const tenant = await directory.tenants.read(named.name);
  return tenant?.id === tenantOf(named).id ? tenant.tokens : null;
}
