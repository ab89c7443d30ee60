/** Blocks over tenants that a test sets directly. */
import { Blocks, type KnownTenants } from '../../../compute-node/rights/blocks.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { type Restrictions, type Tenant, tenantOf } from '../../../src/register/tenant.ts';

export class MemoryTenants implements KnownTenants {
  readonly #tenants = new Map<string, Tenant>();
  readonly #listeners = new Set<(name: string, tenant: Tenant | null) => void>();
  isFresh = (): boolean => true;
  refresh = async (): Promise<void> => {};

  known(name: string): Tenant | null {
    return this.#tenants.get(name) ?? null;
  }

  onChange(listener: (name: string, tenant: Tenant | null) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Replaces all restrictions of the name. */
  set(name: string, restrictions: Partial<Restrictions>): void {
    this.#tenants.set(name, { ...tenantOf({ volume: 'vol00000' as VolumeId }), ...restrictions });
    for (const listener of this.#listeners) listener(name, this.known(name));
  }
}

export function memoryBlocks(tenants = new MemoryTenants()): Blocks {
  return new Blocks(tenants, nodeTimers);
}
