/** Reads and changes the tenants (src/register/tenant.ts) in the names' registers. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../../../src/base/limits.ts';
import { readTenant, type Tenant, tenantFields, tenantOf } from '../../../../src/register/tenant.ts';
import type { NamedVolume, NameValue } from '../../../../src/register/values.ts';
import { TenantCache, type TenantOptions } from './tenant-cache.ts';

interface TenantsOptions extends TenantOptions {
  readonly lookup: (name: string) => Promise<NamedVolume | null>;
  /** See ../name-moves.ts. */
  readonly names: {
    change(name: string, change: (value: NameValue) => NameValue | null): Promise<NameValue>;
  };
}

export class Tenants extends TenantCache {
  readonly #options: TenantsOptions;

  constructor(options: TenantsOptions) {
    super(options);
    this.#options = options;
  }

  /** Returns the committed state, or null if no volume has the name. Rejects with NO_QUORUM. */
  async read(name: string): Promise<Tenant | null> {
    const isName = VOLUME_NAME_PATTERN.test(name) && !RESERVED_VOLUME_NAMES.has(name);
    return isName ? tenantIn(await this.#options.lookup(name)) : null;
  }

  /**
   * Runs a compare-and-set. `change` returns null to keep the state, and may see its own result after a retry. It is
   * never applied to the name's next tenant. Rejects with VOLUME_NOT_FOUND, or what `change` throws.
   */
  async change(name: string, change: (tenant: Tenant) => Tenant | null): Promise<Tenant> {
    const { names } = this.#options;
    // A change of a name that never existed would also leave a tombstone behind.
    const first = await this.read(name);
    if (first === null) throw noTenant(name);
    const errors: unknown[] = [];
    const changed = await names.change(name, (value) => {
      const current = tenantIn(value);
      if (current?.id !== first.id) return null;
      try {
        const next = change(current);
        // A value that cannot be read back would break every listing.
        return next && { ...value, tenant: readTenant(tenantFields(next), 'tenant') };
      } catch (error) {
        errors.push(error);
        return null;
      }
    });
    if (errors.length > 0) throw errors[0];
    const tenant = tenantIn(changed);
    if (tenant?.id !== first.id) throw noTenant(name);
    return tenant;
  }
}

function tenantIn(named: NameValue | null): Tenant | null {
  return named?.volume == null ? null : tenantOf({ ...named, volume: named.volume });
}

function noTenant(name: string): TidemarkError {
  return new TidemarkError('VOLUME_NOT_FOUND', `volume '${name.slice(0, 80)}' does not exist`, {
    nextStep: 'List the volumes with `tidemark volumes`.',
  });
}
