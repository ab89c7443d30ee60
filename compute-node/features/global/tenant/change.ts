/** Changes the parts of a tenant that all regions of a global database share: its tokens and its blocks. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Tenant } from '../../../../src/register/tenant.ts';
import type { VolumeDirectory } from '../../../cluster/io/directory.ts';
import { globalStateOf } from '../link/mode.ts';
import { type GlobalState, isWritable } from '../link/state.ts';
import { isSameTenure } from '../link/tenures.ts';

/**
 * Works like `Tenants.change`, but rejects with WRONG_MODE outside the primary region. `what` continues "the volume
 * cannot". A change after which the volume is still writable precedes any switchover, whose offer then carries it.
 */
export async function changeSharedTenant(
  directory: Pick<VolumeDirectory, 'lookup' | 'settings' | 'tenants'>,
  name: string,
  what: string,
  change: (tenant: Tenant) => Tenant | null,
): Promise<Tenant> {
  const named = await directory.lookup(name);
  const readState = async (): Promise<GlobalState | null> =>
    named && globalStateOf(await directory.settings.readMode(named.volume));
  const nextStep = `Repeat the request in the primary region, which \`tidemark global status ${name}\` shows.`;
  const before = await readState();
  if (before !== null && !isWritable(before.phase))
    throw new TidemarkError('WRONG_MODE', `volume '${name}' cannot ${what} in this region`, { nextStep });
  const tenant = await directory.tenants.change(name, change);
  const after = await readState();
  if (after === null || (isWritable(after.phase) && isSameTenure(after, before ?? after))) return tenant;
  throw new TidemarkError(
    'OUTCOME_UNKNOWN',
    `the regions of volume '${name}' are changing their roles, and may lose the change`,
    { nextStep },
  );
}
