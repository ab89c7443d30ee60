/** Reads and changes a tenant's blocks and its protection against dropping. */
import { type Restrictions, TENANT_TERM_MS, type Tenant, tenantOf } from '../../../src/register/tenant.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { TenantAuthority } from '../../rights/tokens/tenant-authority.ts';
import { interruptExpiry } from '../../timelines/clone-expiry.ts';
import type { ComputeContext } from '../../timelines/context.ts';

export interface VolumeRestrictions extends Restrictions {
  readonly name: string;
}

export class TenantRestrictions {
  readonly #context: ComputeContext;
  readonly #authority: TenantAuthority;

  constructor(context: ComputeContext, authority: TenantAuthority) {
    this.#authority = authority;
    this.#context = context;
  }

  async read(name: string): Promise<VolumeRestrictions> {
    return { name, ...changed(tenantOf(await this.#context.volumes.lookup(name)), {}) };
  }

  /** Resolves when every compute node obeys. Rejects with VOLUME_NOT_FOUND or WRONG_MODE. */
  async change(name: string, change: Partial<Restrictions>): Promise<VolumeRestrictions> {
    const { directory, volumes, timers, logger } = this.#context;
    const concernsBlocks = [change.blockReads, change.blockWrites, change.blockReason].some(
      (value) => value !== undefined,
    );
    if (!concernsBlocks && change.deleteProtection === undefined) return this.read(name);
    const apply = (old: Tenant): Tenant => ({ ...old, ...changed(old, change) });
    const tenant = await (concernsBlocks
      ? this.#authority.change(name, 'change its blocks', apply)
      : directory.tenants.change(name, apply));
    if (change.deleteProtection === true) await interruptExpiry(this.#context, await volumes.lookup(name));
    const restrictions = { name, ...changed(tenant, {}) };
    logger.log('info', 'changed the restrictions of a volume', restrictions);
    // A request that changes nothing waits too, because it may repeat one that has only just been committed.
    if (concernsBlocks) await pause(timers, TENANT_TERM_MS);
    return restrictions;
  }
}

/** The reason ends with the last block, so that a later block does not show an outdated one. */
function changed(old: Restrictions, change: Partial<Restrictions>): Restrictions {
  const { blockReads = old.blockReads, blockWrites = old.blockWrites } = change;
  const isLifted = (old.blockReads || old.blockWrites) && !blockReads && !blockWrites;
  const { blockReason = isLifted ? null : old.blockReason, deleteProtection = old.deleteProtection } = change;
  return { blockReads, blockWrites, blockReason: blockReason || null, deleteProtection };
}
