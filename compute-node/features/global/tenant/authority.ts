/** Leaves the tokens and blocks of a global volume to its primary region. */
import type { TenantAuthority } from '../../../rights/tokens/tenant-authority.ts';
import type { GlobalContext } from '../link/context.ts';
import { changeSharedTenant } from './change.ts';
import { readTokensInForce } from './tokens-in-force.ts';

export function regionsAuthority(context: Pick<GlobalContext, 'directory' | 'regions'>): TenantAuthority {
  return {
    change: (name, what, change) => changeSharedTenant(context.directory, name, what, change),
    tokensInForce: (named) => readTokensInForce(context, named),
  };
}
