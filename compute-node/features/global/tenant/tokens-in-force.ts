/**
 * Finds out which bound tokens are valid for a name. For a global volume only the primary region knows that, because
 * any other may have missed a revocation. Every compute node asks and responds by itself, from the registers.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Tenant, tenantOf } from '../../../../src/register/tenant.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import { ownAuthority, storedTokens, type TokensInForce } from '../../../rights/tokens/tenant-authority.ts';
import type { GlobalContext } from '../link/context.ts';
import { MAX_REGIONS } from '../link/limits.ts';
import type { TokenReport } from '../link/messages.ts';
import { globalStateOf } from '../link/mode.ts';
import { regionOf } from '../link/roster.ts';
import { type GlobalState, isWritable } from '../link/state.ts';
import { isSameTenure } from '../link/tenures.ts';

const CALL_TIMEOUT_MS = 5_000;

type Context = Pick<GlobalContext, 'directory' | 'regions'>;

/** The result includes every revocation before the call. Rejects if a region that must be asked does not respond. */
export async function readTokensInForce(context: Context, named: NamedVolume): Promise<TokensInForce> {
  const { directory, regions } = context;
  const { id } = tenantOf(named);
  const state = globalStateOf(await directory.settings.readMode(named.volume));
  if (state === null) return ownAuthority(directory).tokensInForce(named);
  // The tokens are read after the mode, because a region updates them before it becomes writable.
  let report = reportOf(state, await storedTokens(context, named));
  for (let asked = 0; asked < MAX_REGIONS && report.phase !== 'promoting'; asked += 1) {
    if (isWritable(report.phase)) return { id, tokens: report.tokens, isGlobal: true };
    const copy = report.offeredTo ?? report.primary;
    const question = { kind: 'tokens', pair: state.pair, copy } as const;
    const request = { to: regionOf(copy), view: null, question };
    const next =
      copy === state.copy
        ? await reportTokens(context, named.name, question)
        : (await regions.call(named.name, request, CALL_TIMEOUT_MS)).tokens;
    if (next == null) break;
    // While an offer has not been accepted, no region can revoke.
    if (report.phase === 'offering' && next.phase === 'secondary' && isSameTenure(next, report))
      return { id, tokens: report.tokens, isGlobal: true };
    report = next;
  }
  throw new TidemarkError('UNAVAILABLE', `no region acts as the primary region of volume '${named.name}'`);
}

/** Returns null unless the volume is the copy that the question names. */
export async function reportTokens(
  context: Context,
  name: string,
  { pair, copy }: Pick<GlobalState, 'pair' | 'copy'>,
): Promise<TokenReport | null> {
  const named = await context.directory.lookup(name);
  const state = named && globalStateOf(await context.directory.settings.readMode(named.volume));
  if (named === null || state?.pair !== pair || state.copy !== copy) return null;
  return reportOf(state, await storedTokens(context, named));
}

function reportOf({ phase, number, primary, offeredTo }: GlobalState, tokens: Tenant['tokens']): TokenReport {
  return { phase, number, primary, offeredTo, tokens };
}
